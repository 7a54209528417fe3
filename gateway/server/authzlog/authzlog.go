// Package authzlog records the authorization decisions of one request for the logs: which rule
// allowed or denied the request, and each key of a bulk request.
//
// A [Trail] collects the decisions while the request runs, and [Trail.Records] turns them into
// audit records.
package authzlog

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/server/audit"
	"minikv/internal/object"
)

// Trail holds the authorization decisions of one request. The zero value is ready to use. It is not
// safe for concurrent use.
type Trail struct {
	// Names is true for a bulk request, such as DeleteObjects or a REST batch, which names several
	// keys that are authorized separately.
	Names bool

	decision actionDecision // the decision for the request as a whole
	resource string         // the ARN of the resource of an IAM or admin action
	keys     keyDecisions   // the decisions for the keys of a bulk request
	outcomes []Key
}

// actionDecision is an authorization decision together with the action that it is about.
type actionDecision struct {
	action iam.Action
	iam.Decision
}

type keyVersion struct {
	key     object.Key
	version string
}

// Key is the outcome for one key of a bulk request.
type Key struct {
	Name    object.Key
	Version string     // the version ID as the client sent it
	Source  object.Key // the source key of a move
	Code    string     // the error code; empty on success
}

// Object records an authorization decision about a bucket or an object. It is meant for
// objects.Ask.Heard. If a request needs several actions, the decision on the first action is the
// one that is logged.
func (t *Trail) Object(a objects.Ask, d iam.Decision) {
	action := a.Action
	if a.Version != "" {
		action = action.OnVersion()
	}
	if t.Names && a.Key != "" {
		t.keys.record(keyVersion{a.Key, a.Version}, actionDecision{action, d})
		return
	}
	if t.decision.action == "" || t.decision.action == action {
		t.decision = actionDecision{action, d}
	}
}

// Identity records an authorization decision about a user, group, role or policy. resource is its
// ARN.
func (t *Trail) Identity(action iam.Action, resource string, d iam.Decision) {
	t.decision, t.resource = actionDecision{action, d}, resource
}

// Grow makes room for the decisions and outcomes of n more keys.
func (t *Trail) Grow(n int) {
	t.outcomes = slices.Grow(t.outcomes, n)
	t.keys.alike = slices.Grow(t.keys.alike, n)
}

// Done records the outcomes for keys of a bulk request. Each key gets its own audit record.
func (t *Trail) Done(keys ...Key) { t.outcomes = append(t.outcomes, keys...) }

// Refused returns the decision that denied a request that failed with err. The second result is
// false unless a specific rule denied the request, so it is false for a request that merely had no
// rule to allow it.
func (t *Trail) Refused(err error) (iam.Decision, bool) {
	d := t.decision.Decision
	if denied := (*objects.Denied)(nil); errors.As(err, &denied) {
		d = denied.Decision
	}
	return d, err != nil && !d.Allowed && d.By != iam.ByNobody
}

// Refusal returns a denied action and its decision. It prefers a denial for one of the keys of a
// bulk request. Otherwise, if forbidden is true, it returns the denial of the request as a whole.
// ok is false if there is neither.
func (t *Trail) Refusal(forbidden bool) (_ iam.Action, _ iam.Decision, ok bool) {
	if s, found := t.keys.anyRefusal(); found {
		return s.action, s.Decision, true
	}
	return t.decision.action, t.decision.Decision, forbidden && t.decision.action != "" && !t.decision.Allowed
}

// RefusedKey returns the decision for one key of a bulk request, and reports whether a specific
// rule denied the key.
func (t *Trail) RefusedKey(key object.Key, version string) (iam.Decision, bool) {
	d := t.keys.get(keyVersion{key, version}).Decision
	return d, !d.Allowed && d.By != iam.ByNobody
}

// DeniedIn names the source of a decision for the log: "policy" for the bucket policy, "session",
// or "identity" followed by the name of the policy.
func DeniedIn(d iam.Decision) string { return strings.TrimSpace(string(d.By) + " " + d.Policy) }

// Records returns the audit records of a request that ended with err, which is nil on success: one
// for the request, and one for each key passed to Done. r holds the fields that the port has
// already filled in.
func (t *Trail) Records(r audit.Record, from *condkeys.Request, err error) []audit.Record {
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
		one.Key, one.Version = string(k.Name), k.Version
		one.Code = k.Code
		one.BytesIn, one.BytesOut = 0, 0 // the request's own record has them
		if k.Source != "" {
			one.Source = r.Bucket + "/" + string(k.Source)
		}
		setDecision(&one, t.keys.get(keyVersion{k.Name, k.Version}), false)
		all = append(all, one)
	}
	return all
}

func setDecision(r *audit.Record, s actionDecision, succeeded bool) {
	if s.action != "" {
		r.Action = string(s.action)
	}
	r.Allowed = s.Allowed || succeeded
	r.By = string(s.By)
	r.Policy, r.Sid = s.Policy, s.Sid
}
