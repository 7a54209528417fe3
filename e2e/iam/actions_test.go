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

// iamActionRow is a request for an IAM action, and the result that each kind of caller should get.
// The callers are:
//   - root: the account's root
//   - admin: a user with all rights
//   - plain: a user without rights
//   - others: the root of another account, acting on its own account
//   - limited: an access key of root that has a policy, although the policy allows everything
//   - session: a session of a role with all rights
type iamActionRow struct {
	query string // the URL-encoded parameters
	// These fields are the expected error codes. An empty string means success.
	root, admin, plain, others, limited, session string
}

const (
	noEntity = "NoSuchEntity"
	noAccess = "AccessDenied"
)

// readRow returns the row of a read-only action, which every caller with the permission may use.
func readRow(query string, others string) iamActionRow {
	return iamActionRow{query: query, plain: noAccess, others: others}
}

// writeRow returns the row of an action that changes something. An access key with a policy is
// refused, because it could create an identity with more rights than its own.
func writeRow(query string, others string) iamActionRow {
	return iamActionRow{query: query, plain: noAccess, others: others, limited: noAccess}
}

// operatorRow returns the row of an action that only the store's root may use.
func operatorRow(query, root string) iamActionRow {
	return iamActionRow{query, root, noAccess, noAccess, noAccess, noAccess, noAccess}
}

const (
	anyPolicy = `%7B%22Version%22:%222012-10-17%22,%22Statement%22:%7B%22Effect%22:%22Allow%22,%22Action%22:%22s3:*%22,%22Resource%22:%22*%22%7D%7D`
	anyTrust  = `%7B%22Version%22:%222012-10-17%22,%22Statement%22:%7B%22Effect%22:%22Allow%22,%22Action%22:%22sts:AssumeRole%22,%22Principal%22:%22*%22%7D%7D`
	policyARN = "PolicyArn=arn:aws:iam::111111111111:policy/p"
	provider  = "OpenIDConnectProviderArn=arn:aws:iam::111111111111:oidc-provider/issuer.test"
	wrongARN  = "InvalidInput"
)

// iamRows has a row for each IAM action.
var iamRows = map[string]iamActionRow{
	"AddClientIDToOpenIDConnectProvider":      writeRow(provider+"&ClientID=x", wrongARN),
	"AddUserToGroup":                          writeRow("GroupName=g&UserName=u2", noEntity),
	"AttachGroupPolicy":                       writeRow("GroupName=g2&"+policyARN, noEntity),
	"AttachRolePolicy":                        writeRow("RoleName=r2&"+policyARN, noEntity),
	"AttachUserPolicy":                        writeRow("UserName=u2&"+policyARN, noEntity),
	"CreateAccessKey":                         writeRow("UserName=u", noEntity),
	"CreateAccount":                           operatorRow("AccountName=NEW", ""),
	"CreateAccountAccessKey":                  operatorRow("AccountName=acme", ""),
	"CreateGroup":                             writeRow("GroupName=NEW", ""),
	"CreateOpenIDConnectProvider":             writeRow("Url=https://NEW.test", ""),
	"CreatePolicy":                            writeRow("PolicyName=NEW&PolicyDocument="+anyPolicy, ""),
	"CreatePolicyVersion":                     writeRow(policyARN+"&PolicyDocument="+anyPolicy, wrongARN),
	"CreateRole":                              writeRow("RoleName=NEW&AssumeRolePolicyDocument="+anyTrust, ""),
	"CreateUser":                              writeRow("UserName=NEW", ""),
	"DeleteAccessKey":                         writeRow("UserName=u&AccessKeyId=KEY", noEntity),
	"DeleteAccount":                           operatorRow("AccountName=acme", ""),
	"DeleteGroup":                             writeRow("GroupName=g2&Force=true", noEntity),
	"DeleteGroupPolicy":                       writeRow("GroupName=g&PolicyName=own", noEntity),
	"DeleteOpenIDConnectProvider":             writeRow(provider, wrongARN),
	"DeletePolicy":                            writeRow("PolicyArn=arn:aws:iam::111111111111:policy/p2", wrongARN),
	"DeletePolicyVersion":                     writeRow("PolicyArn=arn:aws:iam::111111111111:policy/p3&VersionId=v2", wrongARN),
	"DeleteRole":                              writeRow("RoleName=r2&Force=true", noEntity),
	"DeleteRolePolicy":                        writeRow("RoleName=r&PolicyName=own", noEntity),
	"DeleteUser":                              writeRow("UserName=u2&Force=true", noEntity),
	"DeleteUserPolicy":                        writeRow("UserName=u&PolicyName=own", noEntity),
	"DetachGroupPolicy":                       writeRow("GroupName=g&"+policyARN, noEntity),
	"DetachRolePolicy":                        writeRow("RoleName=r&"+policyARN, noEntity),
	"DetachUserPolicy":                        writeRow("UserName=u&"+policyARN, noEntity),
	"GetAccessKeyLastUsed":                    readRow("AccessKeyId=KEY", noEntity),
	"GetAccountSummary":                       readRow("", ""),
	"GetGroup":                                readRow("GroupName=g", noEntity),
	"GetGroupPolicy":                          readRow("GroupName=g&PolicyName=own", noEntity),
	"ChangePassword":                          {"OldPassword=old-password&NewPassword=new-password", "InvalidUserType", noEntity, noAccess, "InvalidUserType", noAccess, "ValidationError"},
	"CreateLoginProfile":                      writeRow("UserName=u2&Password=long-password", noEntity),
	"DeleteLoginProfile":                      writeRow("UserName=u", noEntity),
	"GetLoginProfile":                         readRow("UserName=u", noEntity),
	"UpdateLoginProfile":                      writeRow("UserName=u&Password=long-password", noEntity),
	"ListAccountAliases":                      readRow("", ""),
	"ListMFADevices":                          readRow("UserName=u", noEntity),
	"ListSSHPublicKeys":                       readRow("UserName=u", noEntity),
	"ListServiceSpecificCredentials":          readRow("UserName=u", noEntity),
	"ListSigningCertificates":                 readRow("UserName=u", noEntity),
	"ListVirtualMFADevices":                   readRow("", ""),
	"UpdateRoleDescription":                   writeRow("RoleName=r&Description=x", noEntity),
	"GetOpenIDConnectProvider":                readRow(provider, wrongARN),
	"GetPolicy":                               readRow(policyARN, wrongARN),
	"GetPolicyVersion":                        readRow(policyARN+"&VersionId=v1", wrongARN),
	"GetRole":                                 readRow("RoleName=r", noEntity),
	"GetRolePolicy":                           readRow("RoleName=r&PolicyName=own", noEntity),
	"GetUser":                                 readRow("UserName=u", noEntity),
	"GetUserPolicy":                           readRow("UserName=u&PolicyName=own", noEntity),
	"ListAllAccessKeys":                       readRow("", ""),
	"ListAccessKeys":                          readRow("UserName=u", noEntity),
	"ListAccounts":                            operatorRow("", ""),
	"ListAttachedGroupPolicies":               readRow("GroupName=g", noEntity),
	"ListAttachedRolePolicies":                readRow("RoleName=r", noEntity),
	"ListAttachedUserPolicies":                readRow("UserName=u", noEntity),
	"ListEntitiesForPolicy":                   readRow(policyARN, wrongARN),
	"ListGroupPolicies":                       readRow("GroupName=g", noEntity),
	"ListGroups":                              readRow("", ""),
	"ListGroupsForUser":                       readRow("UserName=u", noEntity),
	"ListInstanceProfilesForRole":             readRow("RoleName=r", noEntity),
	"ListOpenIDConnectProviderTags":           readRow(provider, wrongARN),
	"ListOpenIDConnectProviders":              readRow("", ""),
	"ListPolicies":                            readRow("", ""),
	"ListPolicyTags":                          readRow(policyARN, wrongARN),
	"ListPolicyVersions":                      readRow(policyARN, wrongARN),
	"ListRolePolicies":                        readRow("RoleName=r", noEntity),
	"ListRoleTags":                            readRow("RoleName=r", noEntity),
	"ListRoles":                               readRow("", ""),
	"ListUserPolicies":                        readRow("UserName=u", noEntity),
	"ListUserTags":                            readRow("UserName=u", noEntity),
	"ListUsers":                               readRow("", ""),
	"PutGroupPolicy":                          writeRow("GroupName=g&PolicyName=q&PolicyDocument="+anyPolicy, noEntity),
	"PutPolicy":                               writeRow("PolicyName=p&PolicyDocument="+anyPolicy, ""),
	"PutRolePolicy":                           writeRow("RoleName=r&PolicyName=q&PolicyDocument="+anyPolicy, noEntity),
	"PutUserPolicy":                           writeRow("UserName=u&PolicyName=q&PolicyDocument="+anyPolicy, noEntity),
	"RemoveClientIDFromOpenIDConnectProvider": writeRow(provider+"&ClientID=c", wrongARN),
	"RemoveUserFromGroup":                     writeRow("GroupName=g&UserName=u", noEntity),
	"SetDefaultPolicyVersion":                 writeRow("PolicyArn=arn:aws:iam::111111111111:policy/p3&VersionId=v2", wrongARN),
	"CheckPermissions":                        {query: "Checks.member.1.Action=s3:GetObject"},
	"CheckPolicy":                             {query: "Vocabulary=true"},
	"ListAccessibleBuckets":                   {},
	"SimulatePrincipalPolicy":                 readRow("PolicySourceArn=arn:aws:iam::111111111111:user/u&ActionNames.member.1=s3:GetObject", wrongARN),
	"TagOpenIDConnectProvider":                writeRow(provider+"&Tags.member.1.Key=k&Tags.member.1.Value=v", wrongARN),
	"TagPolicy":                               writeRow(policyARN+"&Tags.member.1.Key=k&Tags.member.1.Value=v", wrongARN),
	"TagRole":                                 writeRow("RoleName=r&Tags.member.1.Key=k&Tags.member.1.Value=v", noEntity),
	"TagUser":                                 writeRow("UserName=u&Tags.member.1.Key=k&Tags.member.1.Value=v", noEntity),
	"UntagOpenIDConnectProvider":              writeRow(provider+"&TagKeys.member.1=k", wrongARN),
	"UntagPolicy":                             writeRow(policyARN+"&TagKeys.member.1=k", wrongARN),
	"UntagRole":                               writeRow("RoleName=r&TagKeys.member.1=k", noEntity),
	"UntagUser":                               writeRow("UserName=u&TagKeys.member.1=k", noEntity),
	"UpdateAccessKey":                         writeRow("UserName=u&AccessKeyId=KEY&Status=Inactive", noEntity),
	"UpdateAccountStatus":                     operatorRow("AccountName=acme&Status=Active", ""),
	"UpdateAssumeRolePolicy":                  writeRow("RoleName=r&PolicyDocument="+anyTrust, noEntity),
	"UpdateGroup":                             writeRow("GroupName=g&NewGroupName=G", noEntity),
	"UpdateOpenIDConnectProviderThumbprint":   writeRow(provider+"&ThumbprintList.member.1=x", wrongARN),
	"UpdateRole":                              writeRow("RoleName=r&MaxSessionDuration=7200", noEntity),
	"UpdateUser":                              writeRow("UserName=u&NewUserName=U", noEntity),
	"UpdateUserStatus":                        writeRow("UserName=u&Status=Inactive", noEntity),
}

// TestIAMActionPermissions calls each IAM action as each kind of caller. It fails for an action
// without a row in iamRows, so add a row that specifies which callers may use the action.
func TestIAMActionPermissions(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	x := &iamFixture{Store: p, root: root}
	all := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`
	admin, plain := p.CreateUser(root, "admin", all), p.CreateUser(root, "plain", "")
	var key struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	require.Empty(t, p.IAM(root, &key, "CreateAccessKey", "PolicyDocument", all))
	limited := inproc.Caller{Name: "limited", Key: key.Key.AccessKeyId, Secret: key.Key.SecretAccessKey}
	x.mustCall("CreateRole", "RoleName=admins&AssumeRolePolicyDocument="+anyTrust)
	x.mustCall("PutRolePolicy", "RoleName=admins&PolicyName=all&PolicyDocument="+url.QueryEscape(all))
	session, _, code := p.STS(admin, "AssumeRole", "RoleArn", "arn:aws:iam::111111111111:role/admins", "RoleSessionName", "s1")
	require.Empty(t, code)

	x.createEntities()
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
			got := x.call(c.who, name, row.query)
			assert.Equal(t, c.want, got, "%s as %s", name, c.who.Name)
			if again := iamRestoreActions[name]; got == "" && again != nil && c.who.Name != "other" {
				x.mustCall(again[0], again[1])
			}
		}
	}
}

// iamRestoreActions maps each IAM action that cannot be repeated to the action and parameters that
// undo it.
var iamRestoreActions = map[string][]string{
	"DeleteAccessKey":                         {"CreateAccessKey", "UserName=u"},
	"CreateLoginProfile":                      {"DeleteLoginProfile", "UserName=u2"},
	"DeleteLoginProfile":                      {"CreateLoginProfile", "UserName=u&Password=long-password"},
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

// iamFixture calls IAM actions in an account that has users, groups, roles, policies and an OpenID
// Connect provider.
type iamFixture struct {
	*inproc.Store
	root        inproc.Caller
	lastKey     string // the ID of the most recently created access key
	nameCounter int
}

// call sends an IAM action and returns its error code. In the query, it replaces KEY with the most
// recently created access key, and NEW with an unused name.
func (x *iamFixture) call(who inproc.Caller, verb, query string) string {
	q, err := url.ParseQuery(query)
	require.NoError(x.T, err)
	var params []string
	for name := range q {
		x.nameCounter++
		value := strings.NewReplacer("KEY", x.lastKey, "NEW", "new"+strconv.Itoa(x.nameCounter)).Replace(q.Get(name))
		params = append(params, name, value)
	}
	var made struct {
		Key struct{ AccessKeyId string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	code := x.IAM(who, &made, verb, params...)
	x.lastKey = cmp.Or(made.Key.AccessKeyId, x.lastKey)
	return code
}

func (x *iamFixture) mustCall(verb, query string) {
	x.T.Helper()
	require.Empty(x.T, x.call(x.root, verb, query), "%s %s", verb, query)
}

// createEntities creates the IAM entities that the requests in iamRows refer to.
func (x *iamFixture) createEntities() {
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
		x.mustCall(made[0], made[1])
	}
	for _, noun := range []string{"User", "Group", "Role"} {
		who := noun + "Name=" + map[string]string{"User": "u", "Group": "g", "Role": "r"}[noun]
		x.mustCall("Attach"+noun+"Policy", who+"&PolicyArn=p")
		x.mustCall("Put"+noun+"Policy", who+"&PolicyName=own&PolicyDocument="+anyPolicy)
	}
	x.mustCall("CreateAccessKey", "UserName=u")
	x.mustCall("CreateLoginProfile", "UserName=u&Password=long-password")
}
