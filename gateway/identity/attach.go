package identity

import (
	"slices"
	"strings"

	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// attachActions returns the actions that attach, detach and list the managed policies of one kind
// of identity.
func attachActions(k kind) []Verb {
	type request struct {
		Holder
		PolicyArn string
	}
	// both finds the identity and the policy that a request names. The first authorization ignores
	// conditions on iam:PolicyARN; authorizeAttachment checks them once the policy is known.
	both := func(d *Draft, q *request) (who, p *metapb.IdentityRow, id string, err error) {
		d.attachmentARN = policy.Settled
		if who, err = d.find(k, q.name(k)); err != nil {
			return nil, nil, "", err
		}
		p, id, err = d.findAttachable(q.PolicyArn)
		return who, p, id, err
	}
	return []Verb{
		newAction("Attach"+k.noun+"Policy", func(d *Draft, q *request) (any, error) {
			who, p, id, err := both(d, q)
			if err != nil || slices.Contains(who.Attached, id) {
				return nil, err
			}
			return nil, d.attach(k, who, p, id)
		}),
		newAction("Detach"+k.noun+"Policy", func(d *Draft, q *request) (any, error) {
			who, p, id, err := both(d, q)
			if err != nil {
				return nil, err
			}
			if !slices.Contains(who.Attached, id) {
				return nil, fail(NoSuchEntity, "Policy %s was not found.", builtinARN(q.PolicyArn))
			}
			return nil, d.detach(who, p, id)
		}),
		newListing("ListAttached"+k.noun+"Policies", func(d *Draft, q *struct {
			Holder
			Paging
		}) (any, error) {
			who, err := d.find(k, q.name(k))
			if err != nil {
				return nil, err
			}
			all, err := d.attachedPolicies(who)
			if err != nil {
				return nil, err
			}
			all = slices.DeleteFunc(all, func(p attachedPolicy) bool {
				_, path, _ := strings.Cut(p.PolicyArn, ":policy")
				return !strings.HasPrefix(path, q.PathPrefix)
			})
			all, page, err := paginate(all, func(p attachedPolicy) string { return p.PolicyArn }, &q.Paging)
			return struct {
				AttachedPolicies []attachedPolicy
				Page
			}{all, page}, err
		}),
	}
}

// findAttachable finds a managed policy by its ARN or name. For a built-in policy, p is nil and id
// is the ARN.
func (d *Draft) findAttachable(arn string) (p *metapb.IdentityRow, id string, err error) {
	if arn, err = d.policyARN(arn); err != nil {
		return nil, "", err
	}
	if !strings.HasPrefix(arn, builtinPrefix) {
		if p, err = d.policyNamed(arn); err != nil {
			return nil, "", err
		}
		return p, p.Id, nil
	}
	if !slices.ContainsFunc(builtinPolicies(), func(row *metapb.IdentityRow) bool { return row.Id == arn }) {
		return nil, "", noPolicy(arn)
	}
	return nil, arn, nil
}

// attach attaches a managed policy to who, which must not have it yet. p is nil for a built-in
// policy.
func (d *Draft) attach(k kind, who, p *metapb.IdentityRow, id string) error {
	if len(who.Attached) >= attachedMax {
		return fail(LimitExceeded, "Cannot exceed quota for PoliciesPer%s: %d", k.noun, attachedMax)
	}
	if err := d.authorizeAttachment(who, p, id); err != nil {
		return err
	}
	if isPlaceholder(p) {
		return fail(InvalidInput, "The text of the policy %s was refused. Create it again, or remove it to use the built-in policy.", p.Name)
	}
	who.Attached = append(who.Attached, id)
	d.Put(who)
	return nil
}

// authorizeAttachment authorizes attaching or detaching a policy again, this time with a value for
// the iam:PolicyARN condition key. The first authorization has no such value, because the policy is
// looked up only after it.
func (d *Draft) authorizeAttachment(who, p *metapb.IdentityRow, id string) error {
	d.attachmentARN = []string{id}
	if p != nil {
		d.attachmentARN[0] = d.ARN("policy", p.Path, p.Name)
	}
	return d.authorizeRow(who, d.arnOf(who))
}

func (d *Draft) detach(who, p *metapb.IdentityRow, id string) error {
	if err := d.authorizeAttachment(who, p, id); err != nil {
		return err
	}
	who.Attached = without(who.Attached, id)
	d.Put(who)
	return nil
}

type attachedPolicy struct{ PolicyName, PolicyArn string }

// attachedPolicies returns the managed policies that are attached to who, sorted by ARN.
func (d *Draft) attachedPolicies(who *metapb.IdentityRow) ([]attachedPolicy, error) {
	all := []attachedPolicy{}
	var own []string
	for _, id := range who.Attached {
		if name, ok := strings.CutPrefix(id, builtinPrefix); ok {
			all = append(all, attachedPolicy{name, id})
		} else {
			own = append(own, id)
		}
	}
	rows, err := d.ByID(own...)
	for _, row := range rows {
		all = append(all, attachedPolicy{row.Name, d.ARN("policy", row.Path, row.Name)})
	}
	slices.SortFunc(all, func(a, b attachedPolicy) int { return strings.Compare(a.PolicyArn, b.PolicyArn) })
	return all, err
}
