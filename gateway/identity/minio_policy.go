package identity

import (
	"encoding/json"
	"slices"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

type minioPolicyRequest struct {
	Name   string
	Policy json.RawMessage
	V      string // with "2", the response includes the policy's name and dates
}

// minioPolicy finds a policy by the name that MinIO's clients use.
func (d *Draft) minioPolicy(name string) (*metapb.IdentityRow, error) {
	if strings.HasPrefix(name, "arn:") || name == "" {
		return nil, fail(noMinIOPolicy, "There is no policy %q.", name)
	}
	arn, err := d.minioPolicyARN(name)
	if err != nil {
		return nil, err
	}
	row, err := d.findAnyPolicy(arn)
	if row.GetName() == replacementPrefix+name {
		row.Name = name
	}
	return row, mapNotFound(err, noMinIOPolicy)
}

// minioChange is a request to attach policies to a user or group, or to detach them.
type minioChange struct {
	Policies    []string
	User, Group string
}

// minioHolder finds the user or group that q names, and authorizes the action on it.
func (d *Draft) minioHolder(q *minioChange) (kind, *metapb.IdentityRow, error) {
	d.attachmentARN = policy.Settled
	switch {
	case (q.User == "") == (q.Group == ""):
		return kind{}, nil, fail(ValidationError, "Specify either a user or a group.")
	case q.User != "":
		name, err := d.aliasIfDN(users, q.User)
		if err != nil {
			return users, nil, err
		}
		row, err := d.minioUser(name)
		return users, row, err
	}
	name, err := d.aliasIfDN(groups, q.Group)
	if err != nil {
		return groups, nil, err
	}
	row, err := d.minioGroup(name)
	return groups, row, err
}

// minioAttach attaches or detaches the policies in q, and returns the names of those that were not
// already in the requested state.
func (d *Draft) minioAttach(q *minioChange, detach bool) (changed []string, err error) {
	d.authorizeAs(opAttach)
	if detach {
		d.authorizeAs(opDetach)
	}
	k, who, err := d.minioHolder(q)
	if err != nil {
		return nil, err
	}
	for _, name := range q.Policies {
		before := len(who.Attached)
		if detach {
			err = d.detachByMinIOName(who, name)
		} else {
			err = d.attachByMinIOName(k, who, name)
		}
		if err != nil {
			return nil, mapNotFound(err, noMinIOPolicy)
		}
		if len(who.Attached) != before {
			changed = append(changed, name)
		}
	}
	return changed, nil
}

func (d *Draft) attachByMinIOName(k kind, who *metapb.IdentityRow, name string) error {
	p, id, err := d.findMinIOAttachable(who, name)
	if err != nil || slices.Contains(who.Attached, id) {
		return err
	}
	return d.attach(k, who, p, id)
}

// detachByMinIOName also detaches the built-in policy that the named one hides, because that may
// have been attached by the same name.
func (d *Draft) detachByMinIOName(who *metapb.IdentityRow, name string) error {
	arn, err := d.minioPolicyARN(name)
	if err != nil {
		return err
	}
	p, id, err := d.findAttachable(arn)
	if err != nil {
		return err
	}
	if slices.Contains(who.Attached, id) {
		if err := d.detach(who, p, id); err != nil {
			return err
		}
	}
	if hidden := builtinARN(name); !isCaseVariant(name) && slices.Contains(who.Attached, hidden) {
		return d.detach(who, nil, hidden)
	}
	return nil
}

func minioAddPolicy(d *Draft, q *minioPolicyRequest) (any, error) {
	d.authorizeAs(opPutPolicy)
	name, err := d.storedName(q.Name)
	if err != nil {
		return nil, err
	}
	text := string(minioadmin.NormalizeUserPolicy(q.Policy))
	old, err := d.Named(object.KindPolicy, name)
	if err != nil {
		return nil, err
	}
	if err := d.checkForMinIO(q.Policy, documentsOf(old)...); err != nil {
		return nil, d.blockName(q.Name, name, text, err)
	}
	row, err := d.putMinIOPolicy(name, text)
	if err != nil {
		return nil, d.blockName(q.Name, name, text, err)
	}
	if row.Name != name {
		return nil, fail(EntityAlreadyExists, "The policy %s exists, and names must differ in more than case: choose another name.", row.Name)
	}
	markIfReplacement(row, q.Name)
	return nil, nil
}

type minioChanged struct {
	Attached  []string `json:"policiesAttached,omitempty"`
	Detached  []string `json:"policiesDetached,omitempty"`
	UpdatedAt Time     `json:"updatedAt"`
}

func errPolicyAlreadyApplied() error {
	return fail(policyAlreadyApplied, "The policy change has no effect: it is already applied.")
}

func minioAttachPolicies(d *Draft, q *minioChange) (any, error) {
	names, err := d.minioAttach(q, false)
	if err == nil && len(names) == 0 {
		err = errPolicyAlreadyApplied()
	}
	return &minioChanged{Attached: names, UpdatedAt: Time(now())}, err
}

func minioDetachPolicies(d *Draft, q *minioChange) (any, error) {
	names, err := d.minioAttach(q, true)
	if err == nil && len(names) == 0 {
		err = errPolicyAlreadyApplied()
	}
	return &minioChanged{Detached: names, UpdatedAt: Time(now())}, err
}

var minioPolicyActions = []Verb{
	newAction("add-canned-policy", minioAddPolicy),
	newAction("remove-canned-policy", func(d *Draft, q *minioPolicyRequest) (any, error) {
		d.authorizeAs(opRemovePolicy)
		arn, err := d.minioPolicyARN(q.Name)
		if err != nil {
			return nil, err
		}
		row, err := d.findOwnPolicy(arn)
		if err != nil {
			return nil, mapNotFound(err, noMinIOPolicy)
		}
		if row.Name != q.Name && isMinIOReadonly(q.Name, minioText(row)) {
			return nil, fail(AccessDenied, "Policy %s is a built-in policy and cannot be removed.", q.Name)
		}
		if err := d.readMembers(1, row); err != nil {
			return nil, mapNotFound(err, noMinIOPolicy)
		}
		if len(row.Members) > 0 {
			return nil, fail(DeleteConflict, "The policy %s is in use: detach it first.", row.Name)
		}
		d.Delete(row.Id)
		return nil, nil
	}),
	newAction("info-canned-policy", func(d *Draft, q *minioPolicyRequest) (any, error) {
		d.authorizeAs(opGetPolicy)
		row, err := d.minioPolicy(q.Name)
		if err != nil {
			return nil, err
		}
		v := credcache.DefaultVersion(row)
		if q.V != "2" {
			return json.RawMessage(minioText(row)), nil
		}
		return struct {
			PolicyName string
			Policy     json.RawMessage
			CreateDate Time `json:",omitzero"`
			UpdateDate Time `json:",omitzero"`
		}{minioName(row), json.RawMessage(minioText(row)), Time(row.CreatedMs), Time(v.GetCreatedMs())}, nil
	}),
	newListing("list-canned-policies", func(d *Draft, _ *struct{}) (any, error) {
		d.authorizeAs(opListPolicies)
		rows, err := d.minioPolicies()
		if err != nil {
			return nil, err
		}
		if err := d.May(d.ARN("policy", "", "")); err != nil {
			return nil, err
		}
		all := make(map[string]json.RawMessage, len(rows))
		for _, row := range rows {
			if row.shown != row.Id && !d.denial("iam:GetPolicyVersion", row.IdentityRow).Denied {
				all[row.shown] = json.RawMessage(minioText(row.IdentityRow))
			}
		}
		return all, nil
	}),
	newAction("idp/builtin/policy/attach", minioAttachPolicies),
	newAction("idp/builtin/policy/detach", minioDetachPolicies),
	// Older clients use this call, which replaces all attached policies with the named ones.
	newAction("set-user-or-group-policy", func(d *Draft, q *struct {
		PolicyName, UserOrGroup string
		IsGroup                 bool
	}) (any, error) {
		d.authorizeAs(opSetPolicies)
		to := &minioChange{User: q.UserOrGroup}
		if q.IsGroup {
			to = &minioChange{Group: q.UserOrGroup}
		}
		k, who, err := d.minioHolder(to)
		if err != nil {
			return nil, err
		}
		return nil, d.setPolicies(k, who, strings.FieldsFunc(q.PolicyName, func(r rune) bool { return r == ',' }))
	}),
}

// setPolicies attaches and detaches managed policies so that a user or group has exactly the named
// ones.
func (d *Draft) setPolicies(k kind, who *metapb.IdentityRow, names []string) error {
	want := map[string]*metapb.IdentityRow{}
	for _, name := range names {
		p, id, err := d.findMinIOAttachable(who, strings.TrimSpace(name))
		if err != nil {
			return mapNotFound(err, noMinIOPolicy)
		}
		want[id] = p
	}
	for _, id := range who.Attached {
		if _, keep := want[id]; keep {
			delete(want, id)
			continue
		}
		rows, err := d.ByID(id)
		if err != nil {
			return err
		}
		var p *metapb.IdentityRow
		if len(rows) == 1 && rows[0].Kind == object.KindPolicy {
			p = rows[0]
		}
		if err := d.detach(who, p, id); err != nil {
			return err
		}
	}
	for id, p := range want {
		if err := d.attach(k, who, p, id); err != nil {
			return err
		}
	}
	return nil
}
