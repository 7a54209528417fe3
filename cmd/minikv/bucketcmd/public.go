package bucketcmd

import (
	"cmp"
	"fmt"
	"slices"

	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/publicaccess"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
)

// accessRules parses the bucket's access configuration as the server does.
func (s *Settings) accessRules() (*iam.Rules, error) {
	set := bucketconfig.Set{}
	for _, name := range []string{policyName, aclName, blockName, ownershipName, paymentName} {
		if len(s.texts[name]) == 0 {
			continue
		}
		d, err := parseDocument(name, s.texts[name])
		if err != nil {
			return nil, fmt.Errorf("reading the bucket's %s: %w", name, err)
		}
		set[name] = d
	}
	return cmp.Or(bucketconfig.RulesOf(set), new(iam.Rules)), nil
}

func parseDocument(name string, text []byte) (bucketconfig.Document, error) {
	if name != aclName {
		return bucketconfig.TypeOf(name).Parse(text)
	}
	// Unlike the stored form of an ACL, the response names the owner.
	var head struct{ Owner struct{ ID string } }
	if err := decodeXML(text, &head); err != nil {
		return nil, err
	}
	acl, err := s3.ParseACL(text, head.Owner.ID, nil)
	return &bucketconfig.ACL{ACL: acl}, err
}

func (s *Settings) describePublic() error {
	rules, err := s.accessRules()
	if err != nil {
		return err
	}
	grants, err := publicaccess.Parse(s.Bucket, "", string(s.texts[policyName]))
	if err != nil {
		return err
	}
	if rules.RequesterPays {
		s.blockedBy = "Requester Pays"
	}
	if rules.Restricted || rules.NotPublic {
		s.blockedBy = "the public access block"
	}
	s.ignoresPublicACLs = rules.Enforced || rules.IgnorePublic
	s.Public = []publicaccess.Access{}
	if rules.Restricted && rules.Public() {
		s.Notes = append(s.Notes, "the policy or ACL grants public access, but the public access block withholds it")
		return nil
	}
	s.Public = append(s.Public, grants.Describe()...)
	s.Public = append(s.Public, describeACL(rules.Counting(rules.ACL))...)
	s.notePublicLimits(rules, grants)
	return nil
}

func (s *Settings) notePublicLimits(rules *iam.Rules, grants *publicaccess.Grants) {
	if len(s.Public) > 0 && grants.Denies() {
		s.Notes = append(s.Notes, "Deny statements in the policy may limit the public access")
	}
	if len(s.Public) > 0 && rules.RequesterPays {
		s.Notes = append(s.Notes, "Requester Pays limits the public access to signed requests")
	}
	if !s.ignoresPublicACLs {
		s.Notes = append(s.Notes, "an object can also be public by its own ACL, which is not shown")
	}
}

// aclActions names what the permissions of a bucket's ACL allow.
var aclActions = map[iam.Permission][]string{
	iam.Read: {publicaccess.List}, iam.Write: {publicaccess.Upload, publicaccess.Delete},
	iam.ReadACP: {"s3:GetBucketAcl"}, iam.WriteACP: {"s3:PutBucketAcl"},
}

func describeACL(acl *iam.ACL) (all []publicaccess.Access) {
	if acl == nil {
		return nil
	}
	for _, grant := range acl.Grants {
		a := publicaccess.Access{Keys: "*", Source: "bucket ACL"}
		if grant.Group == iam.AuthenticatedUsers {
			a.Limit = "for all accounts"
		} else if grant.Group != iam.AllUsers {
			continue
		}
		for permission, actions := range aclActions {
			if grant.Permission&permission != 0 {
				a.Actions = append(a.Actions, actions...)
			}
		}
		slices.Sort(a.Actions)
		all = append(all, a)
	}
	return all
}
