package identity

import (
	"slices"
	"strconv"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These constants limit the versions of a managed policy and the managed policies that are attached
// to one identity.
const (
	versionsMax = 5
	attachedMax = 20
)

// Policy describes a managed policy in API responses.
type Policy struct {
	PolicyName, PolicyId, Arn, Path, DefaultVersionId string
	AttachmentCount                                   int
	PermissionsBoundaryUsageCount                     int
	IsAttachable                                      bool
	Description                                       string `json:",omitempty"`
	CreateDate, UpdateDate                            Time
	Tags                                              []Tag `json:",omitempty"`
}

// PolicyVersion describes a version of a managed policy in API responses.
type PolicyVersion struct {
	Document         Document `json:",omitempty"`
	VersionId        string
	IsDefaultVersion bool
	CreateDate       Time
}

func versionID(n uint32) string { return "v" + strconv.FormatUint(uint64(n), 10) }

func (d *Draft) policyOf(row *metapb.IdentityRow) *Policy {
	p := &Policy{
		PolicyName: row.Name, PolicyId: row.Id, Arn: d.ARN("policy", row.Path, row.Name), Path: row.Path,
		DefaultVersionId: versionID(row.DefaultVersion), AttachmentCount: len(row.Members), IsAttachable: true,
		Description: row.Description, CreateDate: Time(row.CreatedMs), Tags: tagsOf(row),
	}
	for _, v := range row.Versions {
		p.UpdateDate = max(p.UpdateDate, Time(v.CreatedMs))
	}
	return p
}

// policyARN resolves a policy's name to its ARN. A policy of the account takes precedence over a
// built-in policy of the same name. An ARN or an unknown name is returned unchanged.
func (d *Draft) policyARN(name string) (string, error) {
	if strings.HasPrefix(name, "arn:") {
		return name, nil
	}
	row, err := d.Named(object.KindPolicy, name)
	if row == nil || err != nil {
		return builtinARN(name), err
	}
	return d.ARN("policy", row.Path, row.Name), nil
}

func noPolicy(arn string) error {
	return fail(NoSuchEntity, "Policy %s does not exist or is not attachable.", arn)
}

// findOwnPolicy finds one of the account's managed policies and authorizes the action on it. Unlike
// findAnyPolicy, it rejects built-in policies, which cannot be changed.
func (d *Draft) findOwnPolicy(arn string) (*metapb.IdentityRow, error) {
	row, err := d.policyNamed(arn)
	if row != nil {
		arn = d.ARN("policy", row.Path, row.Name)
	}
	if denied := d.authorizeRow(row, arn); denied != nil {
		return nil, denied
	}
	return row, err
}

// policyNamed finds one of the account's managed policies by its ARN or name, without authorizing
// the action.
func (d *Draft) policyNamed(arn string) (*metapb.IdentityRow, error) {
	if !strings.HasPrefix(arn, "arn:") {
		row, err := d.Named(object.KindPolicy, arn)
		if row != nil || err != nil {
			return row, err
		}
		if arn = builtinARN(arn); !strings.HasPrefix(arn, builtinPrefix) {
			return nil, noPolicy(arn)
		}
	}
	below, ok := strings.CutPrefix(arn, "arn:aws:iam::"+d.ask.Who.AccountID+":policy/")
	if !ok {
		if strings.HasPrefix(arn, builtinPrefix) {
			return nil, fail(AccessDenied, "Policy %s is a built-in policy and cannot be changed.", arn)
		}
		return nil, fail(InvalidInput, "ARN %s is not valid.", arn)
	}
	row, err := d.Named(object.KindPolicy, below[strings.LastIndexByte(below, '/')+1:])
	if err != nil {
		return nil, err
	}
	if row == nil || !strings.EqualFold(d.ARN("policy", row.Path, row.Name), arn) {
		return nil, noPolicy(arn)
	}
	return row, nil
}

func versionOf(row *metapb.IdentityRow, id string) (int, error) {
	i := slices.IndexFunc(row.Versions, func(v *metapb.PolicyVersion) bool { return versionID(v.Number) == id })
	if i < 0 {
		return 0, fail(NoSuchEntity, "Policy %s version %s does not exist or is not attachable.", row.Name, id)
	}
	return i, nil
}

type policyRequest struct {
	PolicyArn, VersionId string
	Force                bool // also deletes all versions of the policy; a minikv extension
}

var policyActions = []Verb{
	newAction("CreatePolicy", func(d *Draft, q *struct {
		PolicyName, Path, PolicyDocument string
		Description                      string `size:"label"`
		Tags                             []Tag
	}) (any, error) {
		row, err := d.create(kind{object.KindPolicy, "Policy", "ANPA", longNameMax}, q.PolicyName, q.Path, "", q.Tags)
		if err != nil {
			return nil, err
		}
		if err := d.checkNewPolicy(q.PolicyDocument); err != nil {
			return nil, err
		}
		if err := d.checkRestrictions(q.PolicyDocument); err != nil {
			return nil, err
		}
		row.Description, row.DefaultVersion = q.Description, 1
		row.Versions = []*metapb.PolicyVersion{{Number: 1, Document: q.PolicyDocument, CreatedMs: row.CreatedMs}}
		d.Put(row)
		return struct{ Policy *Policy }{d.policyOf(row)}, nil
	}),
	// PutPolicy is a minikv extension. It creates a policy, or adds a new default version to an
	// existing one and drops the oldest version if there are too many.
	newAction("PutPolicy", func(d *Draft, q *struct{ PolicyName, PolicyDocument string }) (any, error) {
		d.rule.alternatives = []iam.Action{"iam:CreatePolicy", "iam:CreatePolicyVersion", "iam:SetDefaultPolicyVersion"}
		old, err := d.Named(object.KindPolicy, q.PolicyName)
		if err != nil {
			return nil, err
		}
		earlier := documentsOf(old)
		row, err := d.putPolicy(q.PolicyName, q.PolicyDocument)
		if err != nil {
			return nil, err
		}
		if err := d.checkRestrictions(q.PolicyDocument, earlier...); err != nil {
			return nil, err
		}
		if err := d.readMembers(allMembers, row); err != nil {
			return nil, err
		}
		return struct{ Policy *Policy }{d.policyOf(row)}, nil
	}),
	newAction("GetPolicy", func(d *Draft, q *policyRequest) (any, error) {
		row, err := d.findAnyPolicy(q.PolicyArn)
		if err != nil {
			return nil, err
		}
		if err := d.fillBuiltinMembers(row); err != nil {
			return nil, err
		}
		if err := d.readMembers(allMembers, row); err != nil {
			return nil, err
		}
		return struct{ Policy *Policy }{d.anyPolicyOf(row)}, nil
	}),
	newAction("DeletePolicy", func(d *Draft, q *policyRequest) (any, error) {
		row, err := d.findOwnPolicy(q.PolicyArn)
		if err != nil {
			return nil, err
		}
		if err := d.readMembers(1, row); err != nil {
			return nil, err
		}
		switch {
		case len(row.Members) > 0:
			return nil, d.errPolicyAttached(row)
		case len(row.Versions) > 1 && !q.Force:
			return nil, fail(DeleteConflict, "This policy has more than one version. Before you delete a policy, you must delete the policy's versions. The default version is deleted with the policy.")
		}
		d.Delete(row.Id)
		return nil, nil
	}),
	newAction("CreatePolicyVersion", func(d *Draft, q *struct {
		PolicyArn, PolicyDocument string
		SetAsDefault              bool
	}) (any, error) {
		row, err := d.findOwnPolicy(q.PolicyArn)
		if err != nil {
			return nil, err
		}
		if err := d.checkNewPolicy(q.PolicyDocument); err != nil {
			return nil, err
		}
		if err := d.checkRestrictions(q.PolicyDocument, documentsOf(row)...); err != nil {
			return nil, err
		}
		if len(row.Versions) >= versionsMax {
			return nil, fail(LimitExceeded, "A managed policy can have up to %d versions. Before you create a new version, you must delete an existing version.", versionsMax)
		}
		v := &metapb.PolicyVersion{Number: row.Versions[len(row.Versions)-1].Number + 1, Document: q.PolicyDocument, CreatedMs: now()}
		row.Versions = append(row.Versions, v)
		if q.SetAsDefault {
			row.DefaultVersion = v.Number
		}
		d.Put(row)
		return struct{ PolicyVersion *PolicyVersion }{versionAnswer(row, v, false)}, nil
	}),
	newAction("GetPolicyVersion", func(d *Draft, q *policyRequest) (any, error) {
		row, err := d.findAnyPolicy(q.PolicyArn)
		if err != nil {
			return nil, err
		}
		i, err := versionOf(row, q.VersionId)
		if err != nil {
			return nil, err
		}
		return struct{ PolicyVersion *PolicyVersion }{versionAnswer(row, row.Versions[i], true)}, nil
	}),
	newListing("ListPolicyVersions", func(d *Draft, q *policyRequest) (any, error) {
		row, err := d.findAnyPolicy(q.PolicyArn)
		if err != nil {
			return nil, err
		}
		all := each(row.Versions, func(v *metapb.PolicyVersion) *PolicyVersion { return versionAnswer(row, v, false) })
		slices.Reverse(all)
		return struct {
			Versions []*PolicyVersion
			Page
		}{Versions: all}, nil
	}),
	newAction("SetDefaultPolicyVersion", func(d *Draft, q *policyRequest) (any, error) {
		row, i, err := d.findPolicyVersion(q)
		if err != nil {
			return nil, err
		}
		row.DefaultVersion = row.Versions[i].Number
		d.Put(row)
		return nil, nil
	}),
	newAction("DeletePolicyVersion", func(d *Draft, q *policyRequest) (any, error) {
		row, i, err := d.findPolicyVersion(q)
		if err != nil {
			return nil, err
		}
		if row.Versions[i].Number == row.DefaultVersion {
			return nil, fail(DeleteConflict, "Cannot delete the default version of a policy.")
		}
		row.Versions = slices.Delete(row.Versions, i, i+1)
		d.Put(row)
		return nil, nil
	}),
}

// errPolicyAttached returns the error for deleting a policy that is still attached. The message
// names one identity that has the policy.
func (d *Draft) errPolicyAttached(row *metapb.IdentityRow) error {
	such := ""
	who, err := d.ByID(row.Members[0])
	if err != nil {
		return err
	}
	for _, k := range holders {
		if len(who) == 1 && who[0].Kind == k.number {
			such = ", such as the " + k.arnKind() + " " + who[0].Name
		}
	}
	return fail(DeleteConflict, "Cannot delete a policy attached to entities%s.", such)
}

// putPolicy creates a managed policy, or makes document the new default version of an existing one.
func (d *Draft) putPolicy(name, document string) (*metapb.IdentityRow, error) {
	if err := d.checkNewName("PolicyName", name, longNameMax); err != nil {
		return nil, err
	}
	if err := d.checkNewPolicy(document); err != nil {
		return nil, err
	}
	row, err := d.Named(object.KindPolicy, name)
	if err != nil {
		return nil, err
	}
	if row == nil {
		row = &metapb.IdentityRow{Id: newID("ANPA"), Kind: object.KindPolicy, Name: name, Path: "/", CreatedMs: now()}
	}
	if err := d.authorizeRow(row, d.ARN("policy", row.Path, row.Name)); err != nil {
		return nil, err
	}
	addVersion(row, document)
	d.Put(row)
	return row, nil
}

// addVersion makes document the policy's new default version. If the policy then has more than
// versionsMax versions, it drops the oldest.
func addVersion(row *metapb.IdentityRow, document string) {
	v := &metapb.PolicyVersion{Number: 1, Document: document, CreatedMs: now()}
	if n := len(row.Versions); n > 0 {
		v.Number = row.Versions[n-1].Number + 1
	}
	if row.Versions = append(row.Versions, v); len(row.Versions) > versionsMax {
		row.Versions = slices.Delete(row.Versions, 0, 1)
	}
	row.DefaultVersion = v.Number
}

func (d *Draft) findPolicyVersion(q *policyRequest) (*metapb.IdentityRow, int, error) {
	row, err := d.findOwnPolicy(q.PolicyArn)
	if err != nil {
		return nil, 0, err
	}
	i, err := versionOf(row, q.VersionId)
	return row, i, err
}

func versionAnswer(row *metapb.IdentityRow, v *metapb.PolicyVersion, text bool) *PolicyVersion {
	a := &PolicyVersion{VersionId: versionID(v.Number), IsDefaultVersion: v == credcache.DefaultVersion(row), CreateDate: Time(v.CreatedMs)}
	if text {
		a.Document = Document(v.Document)
	}
	return a
}
