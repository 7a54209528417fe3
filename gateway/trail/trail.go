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

	said     said
	resource string // ARN
	keys     map[name]said
	lines    []Key
}

// said is a decision and what it was about.
type said struct {
	action iam.Action
	iam.Decision
}

type name struct {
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
		n := name{a.Key, a.Version}
		if was, asked := t.keys[n]; asked && was.action != action && d.Allowed {
			return // what it takes besides
		}
		if t.keys == nil {
			t.keys = make(map[name]said)
		}
		t.keys[n] = said{action, d}
		return
	}
	if t.said.action == "" || t.said.action == action {
		t.said = said{action, d}
	}
}

// Identity is told of a decision about a user, group, role or policy, by its ARN.
func (t *Trail) Identity(action iam.Action, resource string, d iam.Decision) {
	t.said, t.resource = said{action, d}, resource
}

// Done says what became of the keys that the request names.
func (t *Trail) Done(keys ...Key) { t.lines = append(t.lines, keys...) }

// Refused is the rule that refused a request which failed with err. false: no rule
// did, or none allows it.
func (t *Trail) Refused(err error) (iam.Decision, bool) {
	d := t.said.Decision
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
	return t.said.action, t.said.Decision, forbidden && t.said.action != "" && !t.said.Allowed
}

// RefusedKey is the rule that refused one of the keys that the request names.
func (t *Trail) RefusedKey(key object.Key, version string) (iam.Decision, bool) {
	d := t.keys[name{key, version}].Decision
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
	s := t.said
	if denied := (*objects.Denied)(nil); errors.As(err, &denied) {
		s.Decision = denied.Decision
	}
	decide(&r, s, r.Status < http.StatusBadRequest)
	r.Resource = t.resource
	all := []audit.Record{r}
	for _, k := range t.lines {
		one := r
		one.Key, one.Version, one.Code, one.BytesIn, one.BytesOut = string(k.Name), k.Version, k.Code, 0, 0
		if k.Source != "" {
			one.Source = r.Bucket + "/" + string(k.Source)
		}
		decide(&one, t.keys[name{k.Name, k.Version}], false)
		all = append(all, one)
	}
	return all
}

func decide(r *audit.Record, s said, done bool) {
	if s.action != "" {
		r.Action = string(s.action)
	}
	r.Allowed = s.Allowed || done
	r.By, r.Policy, r.Sid = string(s.By), s.Policy, s.Sid
}
