package identity

import (
	"context"
	"slices"
	"strings"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
)

// Decider provides the lookups that policy simulation needs.
type Decider struct {
	// Principal returns the user, group, role or account root with the given ID, together with its
	// policies. It returns nil if the identity does not exist or is disabled.
	Principal func(ctx context.Context, id string) (*iam.Account, error)
	// Bucket returns a bucket with its policy and ACL, or errs.NoSuchBucket.
	Bucket func(ctx context.Context, name string) (*iam.Bucket, error)
}

// Evaluation is the result of simulating one action on one resource.
type Evaluation struct {
	EvalActionName, EvalResourceName string
	EvalDecision                     string // one of allowed, explicitDeny or implicitDeny
	MatchedStatements                []Matched
	// The condition keys that a policy tested but that had no value.
	MissingContextValues []string `json:",omitempty"`
}

// Matched identifies the rule that decided a simulated request.
type Matched struct {
	SourcePolicyType string // the kind of rule that decided, such as identity, policy or acl
	SourcePolicyId   string `json:",omitempty"` // the policy's name
	Sid              string `json:",omitempty"` // the statement's ID
}

type simulateRequest struct {
	PolicySourceArn           string
	ActionNames, ResourceArns []string
	ContextEntries            []struct {
		ContextKeyName   string
		ContextKeyValues []string
	}

	PolicyInputList, PermissionsBoundaryPolicyInputList []string   `here:"no"`
	PolicyExclusionList                                 []struct{} `here:"no"`
	CallerArn, ResourceOwner, ResourcePolicy            string     `here:"no"`
}

// simulateMax is the maximum number of decisions that one simulation or permission check may
// request.
const simulateMax = 1000

var simulateActions = []Verb{
	// Unlike on AWS, the simulation includes the bucket's policy, ACL and owner, so its result is the
	// decision that a real request would get.
	newAction("SimulatePrincipalPolicy", func(d *Draft, q *simulateRequest) (any, error) {
		if d.dir.decider == nil {
			return nil, fail(NotImplemented, "SimulatePrincipalPolicy is not implemented here.")
		}
		who, err := d.findPolicySource(q.PolicySourceArn)
		if err != nil {
			return nil, err
		}
		if len(q.ResourceArns) == 0 {
			q.ResourceArns = []string{"*"}
		}
		if len(q.ActionNames) == 0 || len(q.ActionNames)*len(q.ResourceArns) > simulateMax {
			return nil, fail(ValidationError, "ActionNames and ResourceArns must make 1 to %d combinations.", simulateMax)
		}
		has := condkeys.Simulation{Who: who, Owner: who.AccountID}
		for _, e := range q.ContextEntries {
			has.Give(e.ContextKeyName, e.ContextKeyValues...)
		}
		a := struct {
			EvaluationResults []Evaluation
			Page
		}{}
		for _, action := range q.ActionNames {
			for _, arn := range q.ResourceArns {
				e, err := d.simulate(who, action, arn, has)
				if err != nil {
					return nil, err
				}
				a.EvaluationResults = append(a.EvaluationResults, e)
			}
		}
		return a, nil
	}),
}

// findPolicySource returns the principal to simulate, and authorizes the action on it. arn must
// name a user, group or role of the caller's account, or the account's root.
func (d *Draft) findPolicySource(arn string) (*iam.Account, error) {
	id, kinds := d.change.Account, holders
	if i := slices.IndexFunc(kinds, func(k kind) bool { return strings.HasPrefix(arn, d.ARN(k.arnKind(), "/", "")) }); i >= 0 {
		row, err := d.find(kinds[i], arn[strings.LastIndexByte(arn, '/')+1:])
		if err != nil {
			return nil, err
		}
		id = row.Id
	} else if err := d.May(arn); err != nil {
		return nil, err
	} else if arn != "arn:aws:iam::"+d.ask.Who.AccountID+":root" {
		return nil, fail(InvalidInput, "ARN %s is not that of a user or role of the account.", arn)
	}
	who, err := d.dir.decider.Principal(d.ctx, id)
	if err == nil && who == nil {
		err = fail(NoSuchEntity, "%s has no permissions: it is disabled or deleted.", arn)
	}
	return who, err
}

func (d *Draft) simulate(who *iam.Account, action, arn string, has condkeys.Simulation) (Evaluation, error) {
	e := Evaluation{EvalActionName: action, EvalResourceName: arn, EvalDecision: "implicitDeny", MatchedStatements: []Matched{}}
	if _, isURI := object.CutScheme(arn); isURI {
		arn = object.ResourceARN(arn)
	}
	r := iam.Request{Who: who, Action: iam.Action(action), Name: arn, Facts: has.Value, Missing: has.Miss}
	var decision iam.Decision
	if name, ok := strings.CutPrefix(arn, "arn:aws:s3:::"); ok {
		if !policy.Known(action) && !policy.IsUndo(action) {
			return e, fail(InvalidInput, "Invalid Action: %s", action)
		}
		r.Name, r.Key, _ = strings.Cut(name, "/")
		b, err := d.dir.decider.Bucket(d.ctx, r.Name)
		if err != nil && !errs.Is(err, errs.NoSuchBucket) {
			return e, err
		}
		r.Bucket = b
		foreign := b != nil && b.Owner != who.CanonicalID
		if foreign {
			has.Owner = ""
			if owner := d.dir.settings.ByID(b.Owner); owner != nil {
				has.Owner = owner.AccountID
			}
		}
		// Only identity policies can allow the soft delete (undo:) actions, and only on buckets of the
		// principal's own account.
		if policy.IsUndo(action) {
			if !foreign {
				decision = iam.DecideIdentity(&r)
			}
		} else {
			decision = iam.Decide(&r)
			if foreign { // do not reveal details of another account's bucket policy
				decision.Sid = ""
				has.Missing = nil
				r.Bucket = &iam.Bucket{Name: b.Name, Owner: b.Owner}
				// Evaluate again without the bucket policy, to collect only the missing keys of the principal's
				// own policies.
				iam.Decide(&r)
			}
		}
	} else {
		decision = simulatedRule(r.Action).decide(r)
	}
	e.MissingContextValues = has.Missing
	switch {
	case decision.Allowed:
		e.EvalDecision = "allowed"
	case decision.Denied:
		e.EvalDecision = "explicitDeny"
	}
	if decision.By != iam.ByNobody {
		e.MatchedStatements = append(e.MatchedStatements, Matched{string(decision.By), decision.Policy, decision.Sid})
	}
	return e, nil
}
