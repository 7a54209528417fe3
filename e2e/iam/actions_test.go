package iam

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
)

// who asks a verb: the account's root, a user who may do all in IAM, one who may do nothing,
// the root of another account, a key that a policy limits though it allows all, and a role's
// session that may do all.
type verbRow struct {
	query string // parameters
	// The answers: "" is success. others are those of another account's root, on its own account.
	root, admin, plain, others, limited, session string
}

const (
	noEntity = "NoSuchEntity"
	noAccess = "AccessDenied"
)

// reads and changes are done by who may; a limited key changes nothing, since what it
// makes could do more.
func reads(query string, others string) verbRow {
	return verbRow{query: query, plain: noAccess, others: others}
}

func changes(query string, others string) verbRow {
	return verbRow{query: query, plain: noAccess, others: others, limited: noAccess}
}

func operator(query, root string) verbRow {
	return verbRow{query, root, noAccess, noAccess, noAccess, noAccess, noAccess}
}

const (
	anyPolicy = `%7B%22Version%22:%222012-10-17%22,%22Statement%22:%7B%22Effect%22:%22Allow%22,%22Action%22:%22s3:*%22,%22Resource%22:%22*%22%7D%7D`
	anyTrust  = `%7B%22Version%22:%222012-10-17%22,%22Statement%22:%7B%22Effect%22:%22Allow%22,%22Action%22:%22sts:AssumeRole%22,%22Principal%22:%22*%22%7D%7D`
	policyARN = "PolicyArn=arn:aws:iam::111111111111:policy/p"
	provider  = "OpenIDConnectProviderArn=arn:aws:iam::111111111111:oidc-provider/issuer.test"
	wrongARN  = "InvalidInput"
)

// iamRows has a row for each verb of IAM.
var iamRows = map[string]verbRow{
	"AddClientIDToOpenIDConnectProvider":      changes(provider+"&ClientID=x", wrongARN),
	"AddUserToGroup":                          changes("GroupName=g&UserName=u2", noEntity),
	"AttachGroupPolicy":                       changes("GroupName=g2&"+policyARN, noEntity),
	"AttachRolePolicy":                        changes("RoleName=r2&"+policyARN, noEntity),
	"AttachUserPolicy":                        changes("UserName=u2&"+policyARN, noEntity),
	"CreateAccessKey":                         changes("UserName=u", noEntity),
	"CreateAccount":                           operator("AccountName=NEW", ""),
	"CreateAccountAccessKey":                  operator("AccountName=acme", ""),
	"CreateGroup":                             changes("GroupName=NEW", ""),
	"CreateOpenIDConnectProvider":             changes("Url=https://NEW.test", ""),
	"CreatePolicy":                            changes("PolicyName=NEW&PolicyDocument="+anyPolicy, ""),
	"CreatePolicyVersion":                     changes(policyARN+"&PolicyDocument="+anyPolicy, wrongARN),
	"CreateRole":                              changes("RoleName=NEW&AssumeRolePolicyDocument="+anyTrust, ""),
	"CreateUser":                              changes("UserName=NEW", ""),
	"DeleteAccessKey":                         changes("UserName=u&AccessKeyId=KEY", noEntity),
	"DeleteAccount":                           operator("AccountName=acme", ""),
	"DeleteGroup":                             changes("GroupName=g2&Force=true", noEntity),
	"DeleteGroupPolicy":                       changes("GroupName=g&PolicyName=own", noEntity),
	"DeleteOpenIDConnectProvider":             changes(provider, wrongARN),
	"DeletePolicy":                            changes("PolicyArn=arn:aws:iam::111111111111:policy/p2", wrongARN),
	"DeletePolicyVersion":                     changes("PolicyArn=arn:aws:iam::111111111111:policy/p3&VersionId=v2", wrongARN),
	"DeleteRole":                              changes("RoleName=r2&Force=true", noEntity),
	"DeleteRolePolicy":                        changes("RoleName=r&PolicyName=own", noEntity),
	"DeleteUser":                              changes("UserName=u2&Force=true", noEntity),
	"DeleteUserPolicy":                        changes("UserName=u&PolicyName=own", noEntity),
	"DetachGroupPolicy":                       changes("GroupName=g&"+policyARN, noEntity),
	"DetachRolePolicy":                        changes("RoleName=r&"+policyARN, noEntity),
	"DetachUserPolicy":                        changes("UserName=u&"+policyARN, noEntity),
	"GetAccessKeyLastUsed":                    reads("AccessKeyId=KEY", noEntity),
	"GetAccountSummary":                       reads("", ""),
	"GetGroup":                                reads("GroupName=g", noEntity),
	"GetGroupPolicy":                          reads("GroupName=g&PolicyName=own", noEntity),
	"DeleteLoginProfile":                      {"UserName=u", noEntity, noEntity, noAccess, noEntity, noEntity, noEntity},
	"GetLoginProfile":                         {"UserName=u", noEntity, noEntity, noAccess, noEntity, noEntity, noEntity},
	"ListAccountAliases":                      reads("", ""),
	"ListMFADevices":                          reads("UserName=u", noEntity),
	"ListSSHPublicKeys":                       reads("UserName=u", noEntity),
	"ListServiceSpecificCredentials":          reads("UserName=u", noEntity),
	"ListSigningCertificates":                 reads("UserName=u", noEntity),
	"ListVirtualMFADevices":                   reads("", ""),
	"UpdateRoleDescription":                   changes("RoleName=r&Description=x", noEntity),
	"GetOpenIDConnectProvider":                reads(provider, wrongARN),
	"GetPolicy":                               reads(policyARN, wrongARN),
	"GetPolicyVersion":                        reads(policyARN+"&VersionId=v1", wrongARN),
	"GetRole":                                 reads("RoleName=r", noEntity),
	"GetRolePolicy":                           reads("RoleName=r&PolicyName=own", noEntity),
	"GetUser":                                 reads("UserName=u", noEntity),
	"GetUserPolicy":                           reads("UserName=u&PolicyName=own", noEntity),
	"ListAccessKeys":                          reads("UserName=u", noEntity),
	"ListAccounts":                            operator("", ""),
	"ListAttachedGroupPolicies":               reads("GroupName=g", noEntity),
	"ListAttachedRolePolicies":                reads("RoleName=r", noEntity),
	"ListAttachedUserPolicies":                reads("UserName=u", noEntity),
	"ListEntitiesForPolicy":                   reads(policyARN, wrongARN),
	"ListGroupPolicies":                       reads("GroupName=g", noEntity),
	"ListGroups":                              reads("", ""),
	"ListGroupsForUser":                       reads("UserName=u", noEntity),
	"ListInstanceProfilesForRole":             reads("RoleName=r", noEntity),
	"ListOpenIDConnectProviderTags":           reads(provider, wrongARN),
	"ListOpenIDConnectProviders":              reads("", ""),
	"ListPolicies":                            reads("", ""),
	"ListPolicyTags":                          reads(policyARN, wrongARN),
	"ListPolicyVersions":                      reads(policyARN, wrongARN),
	"ListRolePolicies":                        reads("RoleName=r", noEntity),
	"ListRoleTags":                            reads("RoleName=r", noEntity),
	"ListRoles":                               reads("", ""),
	"ListUserPolicies":                        reads("UserName=u", noEntity),
	"ListUserTags":                            reads("UserName=u", noEntity),
	"ListUsers":                               reads("", ""),
	"PutGroupPolicy":                          changes("GroupName=g&PolicyName=q&PolicyDocument="+anyPolicy, noEntity),
	"PutPolicy":                               changes("PolicyName=p&PolicyDocument="+anyPolicy, ""),
	"PutRolePolicy":                           changes("RoleName=r&PolicyName=q&PolicyDocument="+anyPolicy, noEntity),
	"PutUserPolicy":                           changes("UserName=u&PolicyName=q&PolicyDocument="+anyPolicy, noEntity),
	"RemoveClientIDFromOpenIDConnectProvider": changes(provider+"&ClientID=c", wrongARN),
	"RemoveUserFromGroup":                     changes("GroupName=g&UserName=u", noEntity),
	"SetDefaultPolicyVersion":                 changes("PolicyArn=arn:aws:iam::111111111111:policy/p3&VersionId=v2", wrongARN),
	"CheckPermissions":                        {query: "Checks.member.1.Action=s3:GetObject"},
	"CheckPolicy":                             {query: "Vocabulary=true"},
	"ListAccessibleBuckets":                   {},
	"SimulatePrincipalPolicy":                 reads("PolicySourceArn=arn:aws:iam::111111111111:user/u&ActionNames.member.1=s3:GetObject", wrongARN),
	"TagOpenIDConnectProvider":                changes(provider+"&Tags.member.1.Key=k&Tags.member.1.Value=v", wrongARN),
	"TagPolicy":                               changes(policyARN+"&Tags.member.1.Key=k&Tags.member.1.Value=v", wrongARN),
	"TagRole":                                 changes("RoleName=r&Tags.member.1.Key=k&Tags.member.1.Value=v", noEntity),
	"TagUser":                                 changes("UserName=u&Tags.member.1.Key=k&Tags.member.1.Value=v", noEntity),
	"UntagOpenIDConnectProvider":              changes(provider+"&TagKeys.member.1=k", wrongARN),
	"UntagPolicy":                             changes(policyARN+"&TagKeys.member.1=k", wrongARN),
	"UntagRole":                               changes("RoleName=r&TagKeys.member.1=k", noEntity),
	"UntagUser":                               changes("UserName=u&TagKeys.member.1=k", noEntity),
	"UpdateAccessKey":                         changes("UserName=u&AccessKeyId=KEY&Status=Inactive", noEntity),
	"UpdateAssumeRolePolicy":                  changes("RoleName=r&PolicyDocument="+anyTrust, noEntity),
	"UpdateGroup":                             changes("GroupName=g&NewGroupName=G", noEntity),
	"UpdateOpenIDConnectProviderThumbprint":   changes(provider+"&ThumbprintList.member.1=x", wrongARN),
	"UpdateRole":                              changes("RoleName=r&MaxSessionDuration=7200", noEntity),
	"UpdateUser":                              changes("UserName=u&NewUserName=U", noEntity),
	"UpdateUserStatus":                        changes("UserName=u&Status=Inactive", noEntity),
}

// TestVerbs asks each verb of IAM as each kind of caller. A verb without a row fails
// it: say there who may.
func TestVerbs(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	x := &verbs{Store: p, root: root}
	all := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`
	admin, plain := p.CreateUser(root, "admin", all), p.CreateUser(root, "plain", "")
	var key struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	require.Empty(t, p.IAM(root, &key, "CreateAccessKey", "PolicyDocument", all))
	limited := inproc.Caller{Name: "limited", Key: key.Key.AccessKeyId, Secret: key.Key.SecretAccessKey}
	x.must("CreateRole", "RoleName=admins&AssumeRolePolicyDocument="+anyTrust)
	x.must("PutRolePolicy", "RoleName=admins&PolicyName=all&PolicyDocument="+url.QueryEscape(all))
	session, _, code := p.STS(admin, "AssumeRole", "RoleArn", "arn:aws:iam::111111111111:role/admins", "RoleSessionName", "s1")
	require.Empty(t, code)

	x.make()
	for _, name := range identity.Names(identity.IAM) {
		row, known := iamRows[name]
		if !assert.True(t, known, "%s has no row", name) {
			continue
		}
		for _, c := range []struct {
			who  inproc.Caller
			want string
		}{
			{plain, row.plain}, {limited, row.limited}, {inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}, row.others},
			{admin, row.admin}, {session, row.session}, {root, row.root},
		} {
			got := x.ask(c.who, name, row.query)
			assert.Equal(t, c.want, got, "%s as %s", name, c.who.Name)
			if again := remade[name]; got == "" && again != nil && c.who.Name != "other" {
				x.must(again[0], again[1])
			}
		}
	}
}

// remade puts back what a verb has removed.
var remade = map[string][]string{
	"DeleteAccessKey":                         {"CreateAccessKey", "UserName=u"},
	"DeleteAccount":                           {"CreateAccount", "AccountName=acme"},
	"DeleteGroup":                             {"CreateGroup", "GroupName=g2"},
	"DeleteGroupPolicy":                       {"PutGroupPolicy", "GroupName=g&PolicyName=own&PolicyDocument=" + anyPolicy},
	"DeleteOpenIDConnectProvider":             {"CreateOpenIDConnectProvider", "Url=https://issuer.test"},
	"DeletePolicy":                            {"CreatePolicy", "PolicyName=p2&PolicyDocument=" + anyPolicy},
	"DeletePolicyVersion":                     {"CreatePolicyVersion", "PolicyArn=p3&PolicyDocument=" + anyPolicy},
	"DeleteRole":                              {"CreateRole", "RoleName=r2&AssumeRolePolicyDocument=" + anyTrust},
	"DeleteRolePolicy":                        {"PutRolePolicy", "RoleName=r&PolicyName=own&PolicyDocument=" + anyPolicy},
	"DeleteUser":                              {"CreateUser", "UserName=u2"},
	"DeleteUserPolicy":                        {"PutUserPolicy", "UserName=u&PolicyName=own&PolicyDocument=" + anyPolicy},
	"DetachGroupPolicy":                       {"AttachGroupPolicy", "GroupName=g&PolicyArn=p"},
	"DetachRolePolicy":                        {"AttachRolePolicy", "RoleName=r&PolicyArn=p"},
	"DetachUserPolicy":                        {"AttachUserPolicy", "UserName=u&PolicyArn=p"},
	"RemoveClientIDFromOpenIDConnectProvider": {"AddClientIDToOpenIDConnectProvider", provider + "&ClientID=c"},
	"RemoveUserFromGroup":                     {"AddUserToGroup", "GroupName=g&UserName=u"},
}

// verbs is an account with one of everything.
type verbs struct {
	*inproc.Store
	root inproc.Caller
	key  string // that was made last
	made int
}

func (x *verbs) ask(who inproc.Caller, verb, query string) string {
	q, err := url.ParseQuery(query)
	require.NoError(x.T, err)
	var params []string
	for name := range q {
		x.made++
		value := strings.NewReplacer("KEY", x.key, "NEW", "new"+strconv.Itoa(x.made)).Replace(q.Get(name))
		params = append(params, name, value)
	}
	var made struct {
		Key struct{ AccessKeyId string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	code := x.IAM(who, &made, verb, params...)
	x.key = cmp.Or(made.Key.AccessKeyId, x.key)
	return code
}

func (x *verbs) must(verb, query string) {
	x.T.Helper()
	require.Empty(x.T, x.ask(x.root, verb, query), "%s %s", verb, query)
}

// make makes what the rows name.
func (x *verbs) make() {
	for _, made := range [][2]string{
		{"CreateAccount", "AccountName=acme"},
		{"CreatePolicy", "PolicyName=p&PolicyDocument=" + anyPolicy}, {"CreatePolicy", "PolicyName=p2&PolicyDocument=" + anyPolicy},
		{"CreatePolicyVersion", "PolicyArn=p&PolicyDocument=" + anyPolicy},
		{"CreatePolicy", "PolicyName=p3&PolicyDocument=" + anyPolicy}, {"CreatePolicyVersion", "PolicyArn=p3&PolicyDocument=" + anyPolicy},
		{"CreateUser", "UserName=u"}, {"CreateUser", "UserName=u2"},
		{"CreateGroup", "GroupName=g"}, {"CreateGroup", "GroupName=g2"},
		{"CreateRole", "RoleName=r&AssumeRolePolicyDocument=" + anyTrust}, {"CreateRole", "RoleName=r2&AssumeRolePolicyDocument=" + anyTrust},
		{"AddUserToGroup", "GroupName=g&UserName=u"}, {"CreateOpenIDConnectProvider", "Url=https://issuer.test&ClientIDList.member.1=c"},
	} {
		x.must(made[0], made[1])
	}
	for _, noun := range []string{"User", "Group", "Role"} {
		who := noun + "Name=" + map[string]string{"User": "u", "Group": "g", "Role": "r"}[noun]
		x.must("Attach"+noun+"Policy", who+"&PolicyArn=p")
		x.must("Put"+noun+"Policy", who+"&PolicyName=own&PolicyDocument="+anyPolicy)
	}
	x.must("CreateAccessKey", "UserName=u")
}
