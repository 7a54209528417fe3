// Package trail records the authorization decisions of one request for the logs: which rule allowed
// or denied it, and each key that it names.
package trail

import (
	"errors"
	"net/http"
	"strings"

	"minikv/gateway/audit"
	"minikv/gateway/facts"
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
)

// Trail is that of one request. The zero value is ready. Not for concurrent use.
type Trail struct {
	// Names: the request names keys of its own, each of which is decided.
	Names bool

	decision actionDecision
	resource string // ARN
	keys     map[keyVersion]actionDecision
	outcomes []Key
}

// actionDecision is a decision and what it was about.
type actionDecision struct {
	action iam.Action
	iam.Decision
}

type keyVersion struct {
	key     object.Key
	version string
}

// Key is what became of a key that the request names.
type Key struct {
	Name    object.Key
	Version string // as the client wrote it
	Source  object.Key
	Code    string // of the error; "": none
}

// Object is told of a decision about a bucket or an object; see objects.Ask.
func (t *Trail) Object(a objects.Ask, d iam.Decision) {
	action := a.Action
	if a.Version != "" {
		action = action.OnVersion()
	}
	if t.Names && a.Key != "" {
		n := keyVersion{a.Key, a.Version}
		if was, asked := t.keys[n]; asked && was.action != action && d.Allowed {
			return // what it takes besides
		}
		if t.keys == nil {
			t.keys = make(map[keyVersion]actionDecision)
		}
		t.keys[n] = actionDecision{action, d}
		return
	}
	if t.decision.action == "" || t.decision.action == action {
		t.decision = actionDecision{action, d}
	}
}

// Identity is told of a decision about a user, group, role or policy, by its ARN.
func (t *Trail) Identity(action iam.Action, resource string, d iam.Decision) {
	t.decision, t.resource = actionDecision{action, d}, resource
}

// Done says what became of the keys that the request names.
func (t *Trail) Done(keys ...Key) { t.outcomes = append(t.outcomes, keys...) }

// Refused is the rule that refused a request which failed with err. false: no rule
// did, or none allows it.
func (t *Trail) Refused(err error) (iam.Decision, bool) {
	d := t.decision.Decision
	if denied := (*objects.Denied)(nil); errors.As(err, &denied) {
		d = denied.Decision
	}
	return d, err != nil && !d.Allowed && d.By != iam.ByNobody
}

// Refusal returns a decision that refused one of the keys that the request names, or else, if the
// request was forbidden, the one that refused it.
func (t *Trail) Refusal(forbidden bool) (_ iam.Action, _ iam.Decision, ok bool) {
	for _, s := range t.keys {
		if !s.Allowed {
			return s.action, s.Decision, true
		}
	}
	return t.decision.action, t.decision.Decision, forbidden && t.decision.action != "" && !t.decision.Allowed
}

// RefusedKey is the rule that refused one of the keys that the request names.
func (t *Trail) RefusedKey(key object.Key, version string) (iam.Decision, bool) {
	d := t.keys[keyVersion{key, version}].Decision
	return d, !d.Allowed && d.By != iam.ByNobody
}

// DeniedIn names the rules of a decision: policy (the bucket's), session, or identity with
// the name of the policy.
func DeniedIn(d iam.Decision) string { return strings.TrimSpace(string(d.By) + " " + d.Policy) }

// Records are the lines of a request that ended with err (nil: well). r has what its port knows.
func (t *Trail) Records(r audit.Record, from *facts.Request, err error) []audit.Record {
	r.Address, r.Agent = from.Address(), from.UserAgent()
	switch who := from.Who; {
	case who == iam.Anonymous:
		r.Caller = "anonymous"
	case who != nil:
		r.Caller, r.AccessKey = who.ARN(), who.AccessKey
		if rights := who.Rights(); rights != nil {
			r.Session, r.Subject = rights.Session, rights.Subject()
		}
	}
	s := t.decision
	if denied := (*objects.Denied)(nil); errors.As(err, &denied) {
		s.Decision = denied.Decision
	}
	setDecision(&r, s, r.Status < http.StatusBadRequest)
	r.Resource = t.resource
	all := []audit.Record{r}
	for _, k := range t.outcomes {
		one := r
		one.Key, one.Version, one.Code, one.BytesIn, one.BytesOut = string(k.Name), k.Version, k.Code, 0, 0
		if k.Source != "" {
			one.Source = r.Bucket + "/" + string(k.Source)
		}
		setDecision(&one, t.keys[keyVersion{k.Name, k.Version}], false)
		all = append(all, one)
	}
	return all
}

func setDecision(r *audit.Record, s actionDecision, succeeded bool) {
	if s.action != "" {
		r.Action = string(s.action)
	}
	r.Allowed = s.Allowed || succeeded
	r.By, r.Policy, r.Sid = string(s.By), s.Policy, s.Sid
}
