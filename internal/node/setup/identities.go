package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/internal/errs"
)

// The kinds and properties of the items of identities.
const (
	kindPolicy = "policy"
	kindGroup  = "group"
	kindUser   = "user"

	propertyPolicy = "policy"
	propertyGroup  = "group"
	propertyKey    = "access key"
)

// present is the value of an item that can only exist or not.
const present = "yes"

// nouns maps the kinds of identities to their spelling in the actions of IAM.
var nouns = map[string]string{kindUser: "User", kindGroup: "Group"}

func (w *Worker) identities() (all []*resource) {
	for _, p := range w.plan.Policies {
		all = append(all, &resource{source: sourceSetup, items: []*item{w.policy(p)}})
	}
	for _, g := range w.plan.Groups {
		all = append(all, w.holder(kindGroup, g.Name, g.Policies, nil))
	}
	for _, u := range w.plan.Users {
		// The key comes last, so that it cannot be used before all the user's policies apply.
		res := w.holder(kindUser, u.Name, u.Policies, u.Groups)
		res.items = append(res.items, w.key(u))
		all = append(all, res)
	}
	return all
}

// stateOf returns equal or absent for the result of a lookup.
func stateOf(has bool, err error) (state, error) {
	if has {
		return equal, err
	}
	return absent, ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if hasCode(err, identity.NoSuchEntity) || errs.Is(err, errs.NoSuchBucket) {
		return nil
	}
	return err
}

// call runs an action of IAM that has no result.
func (w *Worker) call(ctx context.Context, verb string, q request) error {
	_, err := callIdentity[none](ctx, w, identity.IAM, verb, q)
	return err
}

func (w *Worker) policy(p Policy) *item {
	it := &item{itemID: itemID{Kind: kindPolicy, Name: strings.ToLower(p.Name)}, value: policyDigest([]byte(p.Document))}
	it.compare = func(ctx context.Context) (state, error) {
		has, err := w.findPolicy(ctx, p.Name)
		if err != nil || strings.HasPrefix(has.Arn, "arn:aws:iam::aws:") {
			return absent, ignoreMissing(err)
		}
		type version struct{ PolicyVersion struct{ Document string } }
		q := request{"PolicyArn": p.Name, "VersionId": has.DefaultVersionId}
		v, err := callIdentity[version](ctx, w, identity.IAM, "GetPolicyVersion", q)
		if err != nil || policyDigest([]byte(v.PolicyVersion.Document)) != it.value {
			return different, err
		}
		return equal, nil
	}
	it.apply = func(ctx context.Context, _ *entry) error {
		found, err := it.compare(ctx)
		if err != nil || found == equal {
			return err
		}
		if err := w.call(ctx, "PutPolicy", request{"PolicyName": p.Name, "PolicyDocument": p.Document}); err != nil {
			return err
		}
		if found == absent {
			w.recordChange(kindPolicy, p.Name, "policy created", "iam:CreatePolicy")
		} else {
			w.recordChange(kindPolicy, p.Name, "policy changed", "iam:CreatePolicyVersion")
		}
		return nil
	}
	return it
}

func (w *Worker) findPolicy(ctx context.Context, name string) (identity.Policy, error) {
	a, err := callIdentity[struct{ Policy identity.Policy }](ctx, w, identity.IAM, "GetPolicy", request{"PolicyArn": name})
	return a.Policy, err
}

// holder returns a user or a group.
func (w *Worker) holder(kind, name string, policies, groups []string) *resource {
	id, noun := itemID{Kind: kind, Name: strings.ToLower(name)}, nouns[kind]
	existence := &item{itemID: id, value: present}
	existence.compare = func(ctx context.Context) (state, error) {
		err := w.call(ctx, "Get"+noun, request{noun + "Name": name})
		return stateOf(err == nil, err)
	}
	existence.apply = func(ctx context.Context, _ *entry) error {
		made, err := w.create(ctx, identity.IAM, "Create"+noun, request{noun + "Name": name})
		if made {
			w.recordChange(kind, name, kind+" created", iam.Action("iam:Create"+noun))
		}
		return err
	}
	res := &resource{source: sourceSetup, items: []*item{existence}}
	for _, p := range policies {
		res.items = append(res.items, w.link(itemID{id.Kind, id.Name, propertyPolicy, p}, name))
	}
	for _, g := range groups {
		res.items = append(res.items, w.link(itemID{id.Kind, id.Name, propertyGroup, g}, name))
	}
	res.grants = func(ctx context.Context) ([]itemID, error) {
		all, err := w.undeclaredLinks(ctx, id, propertyPolicy)
		if err != nil || kind == kindGroup {
			return all, err
		}
		memberships, err := w.undeclaredLinks(ctx, id, propertyGroup)
		return append(all, memberships...), err
	}
	return res
}

// link returns the attachment of a policy, or the membership in a group.
func (w *Worker) link(id itemID, name string) *item {
	it := &item{itemID: id, value: present, grants: true, remedy: linkCommand(id, "attach", "join")}
	it.compare = func(ctx context.Context) (state, error) { return stateOf(w.isLinked(ctx, id)) }
	it.apply = func(ctx context.Context, _ *entry) error {
		if has, err := w.isLinked(ctx, id); err != nil || has {
			return err
		}
		if id.Property == propertyGroup {
			return w.changeLink(ctx, id, name, "AddUserToGroup", "joined the group "+id.Argument)
		}
		return w.changeLink(ctx, id, name, "Attach"+nouns[id.Kind]+"Policy", "policy "+id.Argument+" attached")
	}
	return it
}

func (w *Worker) changeLink(ctx context.Context, id itemID, name, verb, line string) error {
	q := request{nouns[id.Kind] + "Name": name, "PolicyArn": id.Argument}
	if id.Property == propertyGroup {
		q = request{"UserName": name, "GroupName": id.Argument}
	}
	if err := w.call(ctx, verb, q); err != nil {
		return err
	}
	w.recordChange(id.Kind, name, line, iam.Action("iam:"+verb))
	return nil
}

func linkCommand(id itemID, ofPolicy, ofGroup string) string {
	name, other := errs.ShellWord(id.Name), errs.ShellWord(id.Argument)
	if id.Property == propertyGroup {
		return fmt.Sprintf("minikv group %s %s %s", ofGroup, other, name)
	}
	return fmt.Sprintf("minikv policy %s %s --%s %s", ofPolicy, other, id.Kind, name)
}

// linked returns the ARNs of an identity's managed policies, or the names of a user's groups in
// lower case. One page has them all.
func (w *Worker) linked(ctx context.Context, holder itemID, property string) (all []string, _ error) {
	type answer struct {
		AttachedPolicies []struct{ PolicyArn string }
		Groups           []struct{ GroupName string }
	}
	noun := nouns[holder.Kind]
	verb := "ListAttached" + noun + "Policies"
	if property == propertyGroup {
		verb = "ListGroupsForUser"
	}
	a, err := callIdentity[answer](ctx, w, identity.IAM, verb, request{noun + "Name": holder.Name})
	for _, p := range a.AttachedPolicies {
		all = append(all, p.PolicyArn)
	}
	for _, g := range a.Groups {
		all = append(all, strings.ToLower(g.GroupName))
	}
	return all, err
}

// linkTarget returns the argument of a link as linked spells it.
func (w *Worker) linkTarget(ctx context.Context, id itemID) (string, error) {
	if id.Property == propertyGroup {
		return strings.ToLower(id.Argument), nil
	}
	p, err := w.findPolicy(ctx, id.Argument)
	return p.Arn, ignoreMissing(err)
}

func (w *Worker) isLinked(ctx context.Context, id itemID) (bool, error) {
	target, err := w.linkTarget(ctx, id)
	if err != nil {
		return false, err
	}
	all, err := w.linked(ctx, id, id.Property)
	return slices.Contains(all, target), err
}

// undeclaredLinks returns the policies or groups of an identity that the plan lacks, in any
// spelling.
func (w *Worker) undeclaredLinks(ctx context.Context, holder itemID, property string) (all []itemID, _ error) {
	targets, err := w.linked(ctx, holder, property)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	for _, res := range w.resources {
		for _, it := range res.items {
			if it.resource() != holder || it.Property != property {
				continue
			}
			declared, err := w.linkTarget(ctx, it.itemID)
			if err != nil {
				return nil, err
			}
			targets = slices.DeleteFunc(targets, func(target string) bool { return target == declared })
		}
	}
	for _, target := range targets {
		all = append(all, itemID{holder.Kind, holder.Name, property, target})
	}
	return all, nil
}

// identityHas is hasGrant for a user or a group. A link that is declared in another spelling does
// not count.
func (w *Worker) identityHas(ctx context.Context, id itemID) (has bool, remedy string, _ error) {
	if id.Property == propertyKey {
		key, err := w.Identities.FindKey(ctx, id.Argument)
		return key != nil, "minikv key remove " + errs.ShellWord(id.Argument), err
	}
	target, err := w.linkTarget(ctx, id)
	if err != nil {
		return false, "", err
	}
	all, err := w.undeclaredLinks(ctx, id.resource(), id.Property)
	return slices.ContainsFunc(all, func(other itemID) bool { return other.Argument == target }), linkCommand(id, "detach", "leave"), err
}

func (w *Worker) withdrawFromIdentity(ctx context.Context, e *entry) error {
	if !e.Granted {
		return nil
	}
	if e.Property == propertyKey {
		return w.withdrawKey(ctx, e)
	}
	if has, _, err := w.identityHas(ctx, e.itemID); err != nil || !has {
		return err
	}
	if e.Property == propertyGroup {
		return ignoreMissing(w.changeLink(ctx, e.itemID, e.Name, "RemoveUserFromGroup", "left the group "+e.Argument))
	}
	return ignoreMissing(w.changeLink(ctx, e.itemID, e.Name, "Detach"+nouns[e.Kind]+"Policy", "policy "+e.Argument+" detached"))
}
