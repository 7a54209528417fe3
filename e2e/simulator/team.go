package simulator

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"
)

// team is the model of an account that the operator suspends and enables during storms.
type team struct {
	root      credentials
	unusedKey string
	suspended bool
	inDoubt   bool // the last change got no answer
}

func (s *sim) createTeam() {
	var made struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	s.home.mustParse(&made, "account", "add", "team")
	s.team.root = credentials{made.AccessKey.AccessKeyId, made.AccessKey.SecretAccessKey}
	s.home.mustParse(&made, "account", "key", "team")
	s.team.unusedKey = made.AccessKey.AccessKeyId
}

func (s *sim) changeSuspension(rng *rand.Rand) {
	t := &s.team
	t.suspended = rng.IntN(2) == 0
	t.inDoubt = s.home.minikv("account", t.command(), "team").failure() != nil
}

func (t *team) command() string {
	if t.suspended {
		return "disable"
	}
	return "enable"
}

// auditTeam checks that the team's key works unless it is suspended, and that no use of a key is
// invented.
func (s *sim) auditTeam() {
	t := &s.team
	if e := &s.excused; t.inDoubt || e.metadata || e.restored || e.homeRolledBack || !s.plan.syncs() {
		s.home.mustRun("account", t.command(), "team")
		t.inDoubt = false
	}
	s.eventually(2*time.Minute, func() error {
		if r := s.home.send(request{method: http.MethodGet, creds: t.root}); r.failed() || r.ok() == t.suspended {
			return fmt.Errorf("after account %s, its key gets %s", t.command(), r)
		}
		return nil
	})
	var keys []struct{ AccessKeyId, LastUsedDate, NotUsedSince string }
	s.home.mustParse(&keys, "key", "list", "--all")
	for _, k := range keys {
		if k.AccessKeyId == t.unusedKey && k.LastUsedDate == "" && k.NotUsedSince != "" {
			return
		}
	}
	s.failf("the key %s is not listed as unused: %v", t.unusedKey, keys)
}
