package identity

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/internal/policy"
)

// PolicyProblem is an error or a warning about a position in a policy document.
type PolicyProblem struct {
	Severity string // either error, if the policy would be refused, or warning
	Message  string
	Line     int // line number, starting at 1
	Column   int // column in characters, starting at 1
	Offset   int // offset from the start of the document, in UTF-16 code units
	Length   int // length of the affected text, in UTF-16 code units
}

// PolicyReport is the response of the CheckPolicy action.
type PolicyReport struct {
	Valid    bool // whether the policy would be accepted
	Problems []PolicyProblem
	Public   bool          `json:",omitempty"` // whether a bucket policy grants public access
	Results  []CheckResult `json:",omitempty"` // one result for each entry of Checks; absent if the policy is invalid

	Actions            []string `json:",omitempty"` // all known actions; returned if Vocabulary is set
	ConditionKeys      []string `json:",omitempty"` // all known condition keys; returned if Vocabulary is set
	ConditionOperators []string `json:",omitempty"` // all known condition operators; returned if Vocabulary is set
}

type checkPolicyRequest struct {
	PolicyDocument, Kind, Bucket, Principal, PolicySourceArn string
	Checks                                                   []Check
	Vocabulary                                               bool
}

// These are the values of checkPolicyRequest.Kind.
const (
	identityPolicy = "identity"
	bucketPolicy   = "bucket"
	trustPolicy    = "trust"
)

var checkPolicyAction = newAction("CheckPolicy", func(d *Draft, q *checkPolicyRequest) (any, error) {
	if err := checkCount(q.Checks, 0); err != nil {
		return nil, err
	}
	report := &PolicyReport{Valid: true, Problems: []PolicyProblem{}}
	if q.Vocabulary {
		report.Actions, report.ConditionKeys, report.ConditionOperators = policy.Vocabulary()
		permissionsOnly := []string{"kms:Decrypt", "kms:GenerateDataKey", "sts:TagSession"}
		report.Actions = slices.Concat(report.Actions, allActionNames, storeWideActions, permissionsOnly)
	}
	var err error
	switch {
	case q.PolicySourceArn != "" && q.PolicyDocument+q.Kind+q.Bucket+q.Principal != "":
		err = fail(ValidationError, "PolicySourceArn cannot be combined with PolicyDocument, Kind, Bucket or Principal.")
	case q.PolicySourceArn != "":
		report.Results, err = d.checkStored(q)
	case q.PolicyDocument != "" || !q.Vocabulary || len(q.Checks) > 0:
		err = d.checkDraft(q, report)
	}
	if err != nil {
		return nil, err
	}
	return report, nil
})

// checkStored evaluates q.Checks as the existing user, group or role that q.PolicySourceArn names.
func (d *Draft) checkStored(q *checkPolicyRequest) (results []CheckResult, err error) {
	if d.dir.decider == nil || d.dir.objects == nil {
		return nil, fail(NotImplemented, "PolicySourceArn is not implemented here.")
	}
	d.action = "iam:SimulatePrincipalPolicy"
	d.rule = simulatedRule(iam.Action(d.action))
	who, err := d.findPolicySource(q.PolicySourceArn)
	if err != nil {
		return nil, err
	}
	buckets := bucketCache{}
	for i := range q.Checks {
		c := &q.Checks[i]
		r, err := d.requestOf(c, who)
		if err == nil && onS3(&r) {
			r.Bucket, err = buckets.get(d, r.Name)
		}
		if err != nil {
			return nil, err
		}
		r.Bucket = cmp.Or(r.Bucket, placeholderBucket(r.Name, who))
		has := &condkeys.Simulation{Who: who}
		if owner := d.dir.settings.ByID(r.Bucket.Owner); owner != nil {
			has.Owner = owner.AccountID
		}
		decision := c.simulate(&r, has)
		// Do not reveal the statements of another account's bucket policy.
		if r.Bucket != nil && r.Bucket.Owner != who.CanonicalID {
			decision.Sid = ""
			results = append(results, c.result(decision))
			continue
		}
		res := c.result(decision)
		res.MissingContextValues = has.Missing
		res.locate(r.Statement(decision))
		if res, err = d.withKeyRefusal(res, &r); err != nil {
			return nil, err
		}
		results = append(results, res)
	}
	return results, nil
}

// withKeyRefusal returns res, or a denial if a KMS key would refuse the request that it allows.
func (d *Draft) withKeyRefusal(res CheckResult, r *iam.Request) (CheckResult, error) {
	if !res.Allowed || r.Bucket == nil {
		return res, nil
	}
	refusal, err := d.dir.objects.KeyRefusal(d.ctx, r)
	if err != nil || refusal == "" {
		return res, err
	}
	reason := "The policies allow the request, but the object's KMS key does not. " + refusal
	return CheckResult{Action: res.Action, Resource: res.Resource, Decision: "implicitDeny", Reason: reason}, nil
}

// simulate evaluates r using only the condition keys from the check's Context and from has.
func (c *Check) simulate(r *iam.Request, has *condkeys.Simulation) iam.Decision {
	r.Facts, r.Missing = c.facts(r, has.Value), has.Miss
	defer func() { r.Missing = nil }()
	switch {
	case !onS3(r):
		r.Bucket = nil
		return simulatedRule(r.Action).decide(*r)
	case r.Action == iam.CreateBucket || r.Action == iam.ListAllMyBuckets:
		r.Bucket = nil
	case policy.OnObjects(c.Action):
		r.Key = cmp.Or(r.Key, anyKey)
	}
	return iam.Decide(r)
}

// locate adds the index and line numbers of the deciding statement to the result. p is nil if no
// statement decided.
func (res *CheckResult) locate(p *policy.Policy, index int, at policy.Span) {
	if p == nil || index < 0 {
		return
	}
	text := string(p.Text())
	res.Statement = &index
	res.Line = 1 + strings.Count(text[:at.From], "\n")
	res.EndLine = 1 + strings.Count(text[:at.To], "\n")
	if res.Sid == "" {
		res.Reason = strings.Replace(res.Reason, " by ", fmt.Sprintf(" by statement %d of ", index+1), 1)
	}
}

// checkDraft validates a policy document that is not stored, evaluates q.Checks against that
// document alone, and fills in report.
func (d *Draft) checkDraft(q *checkPolicyRequest, report *PolicyReport) error {
	kind, text := cmp.Or(q.Kind, identityPolicy), q.PolicyDocument
	switch {
	case kind != identityPolicy && kind != bucketPolicy && kind != trustPolicy:
		return fail(ValidationError, "Kind is %q; allowed: identity, bucket or trust.", kind)
	case kind != bucketPolicy && q.Bucket != "":
		return fail(ValidationError, "Bucket requires the Kind bucket.")
	}
	p, err := d.parseDraft(kind, text, q.Bucket)
	if err != nil {
		message, at := err.Error(), policy.Span{}
		if e, ok := errors.AsType[*policy.Error](err); ok {
			at = e.Span
		} else if e, ok := errors.AsType[*Error](err); ok {
			message = e.Message
		}
		report.Valid, report.Problems = false, append(report.Problems, problemAt(text, at, "error", message))
	}
	if len(text) <= policy.BytesMax {
		for _, x := range LintPolicy(text) {
			report.Problems = append(report.Problems, problemAt(text, x.Span, "warning", x.Message))
		}
	}
	if !report.Valid {
		return nil
	}
	report.Public = kind == bucketPolicy && p.Public()
	for i := range q.Checks {
		res, err := d.tryDraft(p, kind, q.Principal, &q.Checks[i])
		if err != nil {
			return err
		}
		report.Results = append(report.Results, res)
	}
	return nil
}

// parseDraft parses a policy and applies the checks that storing it would, as far as they depend
// only on its text.
func (d *Draft) parseDraft(kind, text, bucket string) (*policy.Policy, error) {
	if len(text) > policy.BytesMax {
		return nil, fail(LimitExceeded, "A policy has at most %d bytes; this one has %d.", policy.BytesMax, len(text))
	}
	parse := map[string]func([]byte) (*policy.Policy, error){
		identityPolicy: policy.ParseIdentity,
		bucketPolicy:   policy.Parse,
		trustPolicy:    policy.ParseTrust,
	}
	p, err := parse[kind]([]byte(text))
	switch {
	case err != nil || kind == trustPolicy:
	case kind == identityPolicy:
		err = d.checkNewPolicy(text)
	case p.Unanswered() != "":
		err = fail(NotImplemented, "The condition key %s is not implemented.", p.Unanswered())
	case bucket != "":
		err = p.Check(bucket)
	}
	return p, err
}

// problemAt builds a PolicyProblem, converting the byte range at to a line, a column and UTF-16
// offsets.
func problemAt(text string, at policy.Span, severity, message string) PolicyProblem {
	for at.From > 0 && at.From < len(text) && !utf8.RuneStart(text[at.From]) {
		at.From--
	}
	before := text[:at.From]
	units := func(s string) int { return len(utf16.Encode([]rune(s))) }
	return PolicyProblem{
		Severity: severity, Message: message, Offset: units(before), Length: units(text[at.From:at.To]),
		Line: 1 + strings.Count(before, "\n"), Column: 1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]),
	}
}

// draftName is the name under which decisions refer to the policy that is being checked.
const draftName = "under test"

// tryDraft evaluates a check as if p were the only policy of a user, bucket or role in the caller's
// account.
func (d *Draft) tryDraft(p *policy.Policy, kind, principal string, c *Check) (CheckResult, error) {
	owner := &iam.Account{CanonicalID: d.ask.Who.CanonicalID, AccountID: d.ask.Who.AccountID}
	if kind == identityPolicy {
		principal = cmp.Or(principal, d.ARN("user", "/", "example"))
	}
	federated := kind == trustPolicy && strings.Contains(principal, ":oidc-provider/")
	who := iam.Anonymous
	if kind == bucketPolicy && principal == iam.LogService.Principal().Service {
		who = iam.LogService
	} else if !federated {
		who = iam.Simulated(cmp.Or(principal, "anonymous"), owner)
	}
	// An identity policy needs a principal that can hold policies.
	if who == nil || (kind == identityPolicy && who.Rights() == nil) {
		return CheckResult{}, fail(InvalidInput, "Principal is %q; allowed: the ARN of a user or role, and for a bucket or "+
			"trust policy also anonymous, owner or a 12-digit account ID.", principal)
	}
	r, err := c.request(who)
	if err != nil {
		return CheckResult{}, err
	}
	has := &condkeys.Simulation{Who: who, Owner: owner.AccountID}
	var res CheckResult
	if kind == trustPolicy {
		q := &policy.Request{Who: who.Principal(), Action: c.Action, Values: c.facts(&r, has.Value), Missing: has.Miss}
		if federated {
			q.Who = &policy.Principal{Provider: principal}
		}
		v := p.Decide(q)
		// A provider must be named itself, and any other principal needs credentials.
		canAssume := who != iam.Anonymous
		if federated {
			canAssume = v.Named == policy.Itself
		}
		allowed := v.Effect == policy.Allow && canAssume
		res = c.result(iam.Decision{Allowed: allowed, Denied: v.Effect == policy.Deny, By: iam.ByIdentity, Policy: draftName, Sid: v.Sid})
		index, at := p.Deciding(q)
		if allowed || v.Effect == policy.Deny {
			res.locate(p, index, at)
		}
	} else {
		r.Bucket = placeholderBucket(r.Name, owner)
		if kind == bucketPolicy {
			r.Bucket.Rules = &iam.Rules{Policy: p}
		} else {
			// The bucket is in the principal's own account and has no rules, so p alone decides.
			r.Bucket.Owner = who.CanonicalID
			who.Rights().Policies = []iam.Held{{Name: draftName, Policy: p}}
		}
		decision := c.simulate(&r, has)
		res = c.result(decision)
		if decision.By == iam.ByPolicy || kind == identityPolicy {
			res.locate(r.Statement(decision))
		}
	}
	res.Policy, res.MissingContextValues = "", has.Missing
	return res, nil
}
