//go:build e2e

package accessdiff

import (
	crand "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// These are the kinds of callers.
const (
	visitor = "visitor"
	user    = "user"
	member  = "member"  // has only the policy of a group
	key     = "key"     // an access key of the user, with a policy of its own
	session = "session" // of the user, with a policy of its own
)

var callers = []string{visitor, user, member, key, session}

const secret = "a-secret-of-the-test"

// scenario is a bucket with its own callers, each of which has a drawn policy. The visitor's is the
// bucket policy.
type scenario struct {
	number   int
	policies map[string]document
}

func (sc *scenario) name(kind string) string { return fmt.Sprintf("%s-%03d", kind, sc.number) }

func (sc *scenario) expand(text string) string {
	return strings.NewReplacer("$B", sc.name("bucket"), "$U", sc.name(user)).Replace(text)
}

// policiesOf returns the policies that bind a signed caller.
func (sc *scenario) policiesOf(caller string) document {
	if caller == key || caller == session {
		return slices.Concat(sc.policies[user], sc.policies[caller])
	}
	return sc.policies[caller]
}

// suitsNewStore reports whether all restrictions of the scenario have an effect. A new store
// refuses others, but a takeover and the job that has made them go ahead.
func (sc *scenario) suitsNewStore() bool { return sc.number%3 != 2 }

// tryPolicy stores a caller's policy in a place without an earlier one.
func (sc *scenario) tryPolicy(s *store, caller string, d document) error {
	if caller == visitor {
		s.send(root, sigv4.ServiceS3, request{method: "DELETE", target: sc.expand("/$B?policy")})
		return s.putAsRoot(sc.expand("/$B?policy"), string(d.text()))
	}
	return s.call("PUT", "add-canned-policy", d.text(), "name", "trial-"+crand.Text())
}

// drawScenario draws each policy until MinIO accepts it, and if need be the trial store too. The
// scenario's bucket must exist in both.
func drawScenario(sc *scenario, seed uint64, minio, trial *store) {
	g := grammar{rand.New(rand.NewPCG(seed, uint64(sc.number))), sc.name("bucket")}
	accepts := func(caller string, d document) bool {
		if (caller == key || caller == session) && d.has("", "NotAction") { // MinIO fails to store that.
			return false
		}
		if sc.tryPolicy(minio, caller, d) != nil {
			return false
		}
		if caller != session && !sc.suitsNewStore() {
			return true
		}
		err := sc.tryPolicy(trial, caller, d)
		if err != nil {
			require.Regexp(trial.t, "is not denied|nobody is denied|restricts nothing", err.Error(), "%s", d.text())
		}
		return err == nil
	}
	sc.policies = map[string]document{}
	for _, caller := range callers {
		for sc.policies[caller] == nil {
			if d := g.policy(caller == visitor); accepts(caller, d) {
				sc.policies[caller] = d
			}
		}
	}
}

func (sc *scenario) createBucket(s *store) {
	require.NoError(s.t, s.putAsRoot(sc.expand("/$B"), ""))
	for _, k := range existingKeys {
		require.NoError(s.t, s.putAsRoot(sc.expand("/$B/"+k), "data"))
	}
	require.NoError(s.t, s.putAsRoot(sc.expand("/$B?versioning"), versioning))
}

// runSetupJob creates or updates the callers and their policies, as a job does at every start.
func (sc *scenario) runSetupJob(s *store, again bool) {
	must := func(caller string, err error) { require.NoError(s.t, err, "%s", sc.policies[caller].text()) }
	for _, caller := range []string{user, member} {
		name := sc.name(caller)
		must(caller, s.call("PUT", "add-user", s.sealed(map[string]string{"secretKey": secret, "status": "enabled"}), "accessKey", name))
		must(caller, s.call("PUT", "add-canned-policy", sc.policies[caller].text(), "name", name))
		holder := name
		if caller == member {
			holder = sc.name("group")
			must(caller, s.call("PUT", "update-group-members", map[string]any{"group": holder, "members": []string{name}}))
		}
		must(caller, s.call("PUT", "set-user-or-group-policy", nil, "policyName", name, "userOrGroup", holder, "isGroup", fmt.Sprint(caller == member)))
	}
	policy := json.RawMessage(sc.policies[key].text())
	if again {
		must(key, s.call("POST", "update-service-account", s.sealed(map[string]any{"newPolicy": policy}), "accessKey", sc.name(key)))
	} else {
		body := map[string]any{"targetUser": sc.name(user), "accessKey": sc.name(key), "secretKey": secret, "policy": policy}
		must(key, s.call("PUT", "add-service-account", s.sealed(body)))
	}
	must(visitor, s.putAsRoot(sc.expand("/$B?policy"), string(sc.policies[visitor].text())))
}

// decision identifies a request of a caller.
type decision struct{ caller, request string }

// sessionRefused is true among the decisions if the user got no session.
var sessionRefused = decision{session, "refused"}

// decide sends all requests as all callers, and returns which were not refused.
func (sc *scenario) decide(s *store) map[decision]bool {
	who := map[string]credentials{}
	for _, caller := range []string{user, member, key} {
		who[caller] = credentials{AccessKeyId: sc.name(caller), SecretAccessKey: secret}
	}
	who[session] = s.assumeRole(who[user], sc.policies[session])
	allowed := map[decision]bool{sessionRefused: who[session] == credentials{}}
	for _, caller := range callers {
		if caller == session && allowed[sessionRefused] {
			continue
		}
		for _, r := range requests {
			r.target, r.header = sc.expand(r.target), slices.Clone(r.header)
			for i, value := range r.header {
				r.header[i] = sc.expand(value)
			}
			status, body := s.send(who[caller], sigv4.ServiceS3, r)
			require.Less(s.t, status, http.StatusInternalServerError, "%s as %s: %s", r.name, caller, body)
			require.NotRegexp(s.t, "SignatureDoesNotMatch|InvalidAccessKeyId|InvalidToken", body, "%s as %s", r.name, caller)
			allowed[decision{caller, r.name}] = status != http.StatusForbidden && strings.Contains(body, sc.expand(r.shows))
		}
	}
	return allowed
}
