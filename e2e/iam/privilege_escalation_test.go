//go:build !e2e

package iam

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
)

// TestNoPrivilegeEscalation checks that callers cannot gain rights through restricted keys,
// sessions, reused names, letter case or the resources of other accounts.
func TestNoPrivilegeEscalation(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	x := &inproc.Sender{Store: p, T: t}
	_, _ = p.Bucket()
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	ann := p.CreateUser(root, "ann", "")
	trust := func(actions string) string {
		return `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":` + actions + `,"Principal":{"AWS":"arn:aws:iam::111111111111:user/ann"}}}`
	}
	role := []string{"RoleArn", "arn:aws:iam::111111111111:role/r", "RoleSessionName", "s1"}
	require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "r", "AssumeRolePolicyDocument", trust(`"sts:AssumeRole"`)))
	_, _, code := p.STS(ann, "AssumeRole", role...)
	require.Empty(t, code)

	t.Run("a limited key assumes no role that its policy does not name", func(t *testing.T) {
		limited := newAccessKey(p, root, "UserName", "ann", "PolicyDocument", inproc.Allows("s3:GetObject", "*"))
		_, _, code := p.STS(limited, "AssumeRole", role...)
		require.Equal(t, "AccessDenied", code)
		limited = newAccessKey(p, root, "UserName", "ann", "PolicyDocument", inproc.Allows("sts:AssumeRole", "*"))
		_, _, code = p.STS(limited, "AssumeRole", role...)
		require.Empty(t, code)
	})
	t.Run("tags of a session are given by who may tag", func(t *testing.T) {
		tagged := append(role, "Tags.member.1.Key", "team", "Tags.member.1.Value", "admins")
		_, _, code := p.STS(ann, "AssumeRole", tagged...)
		require.Equal(t, "AccessDenied", code)
		require.Empty(t, p.IAM(root, nil, "UpdateAssumeRolePolicy", "RoleName", "r", "PolicyDocument", trust(`["sts:AssumeRole","sts:TagSession"]`)))
		_, _, code = p.STS(ann, "AssumeRole", tagged...)
		require.Empty(t, code)
	})
	t.Run("a slip in the name of a role gives no other rights", func(t *testing.T) {
		for _, arn := range []string{"arn:aws:iam::11111111111:role/r", "arn:aws:iam::111111111111:role/r/", "arn:aws:iam::111111111111:user/r"} {
			_, _, code := p.STS(root, "AssumeRole", "RoleArn", arn, "RoleSessionName", "s1")
			require.Equal(t, "ValidationError", code, arn)
		}
	})
	t.Run("a session ends with the key that made it", func(t *testing.T) {
		short := newAccessKey(p, root, "UserName", "ann", "DurationSeconds", "600")
		var a struct {
			Ends time.Time `xml:"GetSessionTokenResult>Credentials>Expiration"`
		}
		require.Empty(t, p.Query("sts", short, &a, "GetSessionToken"))
		require.Less(t, time.Until(a.Ends), 11*time.Minute)
		key := newAccessKey(p, root, "UserName", "ann")
		who, token, code := p.STS(key, "GetSessionToken")
		require.Empty(t, code)
		expireIn := func(life time.Duration) string {
			body := `{"newExpiration":"` + time.Now().Add(life).Format(time.RFC3339Nano) + `"}`
			return minioAdmin(p, p.URL, root, "POST", "update-service-account?accessKey="+key.Key, body, nil)
		}
		// The server refuses a time that has passed when the request arrives.
		for life := 100 * time.Millisecond; expireIn(life) != ""; life *= 2 {
			require.Less(t, life, 20*time.Second, "the expiration cannot be set")
		}
		get := func() string { return x.Send(p.URL, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", token) }
		require.Eventually(t, func() bool { return get() == "400 InvalidToken" }, time.Minute, 50*time.Millisecond)
	})
	t.Run("who has the ring's key is not root by that", func(t *testing.T) {
		made := credcache.Session{AccessKey: "ASIAMADE", Secret: "secret", Of: "inproc-id", Account: "inproc-id", Began: 1 << 40, Expires: time.Now().Add(time.Hour).Unix()}
		for _, base := range []string{"", inproc.OtherKey} {
			made.Base, made.BaseHash = base, credcache.HashSecret(inproc.OtherSecret)
			token, err := made.Token(t.Context(), p.Ring)
			require.NoError(t, err)
			require.Equal(t, "400 InvalidToken", x.Send(p.URL, inproc.Caller{Name: "", Key: made.AccessKey, Secret: made.Secret}, "GET", "/bucket/k", "", "X-Amz-Security-Token", token))
		}
	})
	t.Run("managed policies limit a session without a role, too", func(t *testing.T) {
		only := []string{"PolicyArns.member.1.arn", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"}
		for _, put := range []string{inproc.Denied, "200"} {
			who, token, code := p.STS(root, "AssumeRole", only...)
			require.Empty(t, code)
			require.Equal(t, "200", x.Send(p.URL, who, "GET", "/bucket/k", "", "X-Amz-Security-Token", token))
			require.Equal(t, put, x.Send(p.URL, who, "PUT", "/bucket/k", "w", "X-Amz-Security-Token", token))
			require.Equal(t, inproc.Denied, x.Send(p.URL, who, "DELETE", "/bucket/k", "", "X-Amz-Security-Token", token))
			only = append(only, "PolicyArns.member.2.arn", "arn:aws:iam::aws:policy/writeonly")
		}
	})
	t.Run("who may change a policy may change no other of its path", func(t *testing.T) {
		require.Empty(t, p.IAM(root, nil, "CreatePolicy", "PolicyName", "deep", "Path", "/team/", "PolicyDocument", inproc.Allows("s3:GetObject", "*")))
		bob := p.CreateUser(root, "bob", inproc.Allows("iam:PutPolicy", "arn:aws:iam::111111111111:policy/deep"))
		require.Equal(t, "AccessDenied", p.IAM(bob, nil, "PutPolicy", "PolicyName", "deep", "PolicyDocument", inproc.Allows("*", "*")))
	})
	t.Run("an account's own policy comes before one that all have", func(t *testing.T) {
		require.Empty(t, p.IAM(root, nil, "CreatePolicy", "PolicyName", "readwrite", "PolicyDocument", inproc.Allows("s3:GetObject", "*")))
		require.Empty(t, p.IAM(root, nil, "AttachUserPolicy", "UserName", "ann", "PolicyArn", "readwrite"))
		require.Equal(t, "200", x.Send(p.URL, ann, "GET", "/bucket/k", ""))
		require.Equal(t, inproc.Denied, x.Send(p.URL, ann, "PUT", "/bucket/k", "w"))
	})
	t.Run("another letter case is no way past a Deny", func(t *testing.T) {
		const guarded, issuer = "arn:aws:iam::111111111111:role/guarded", "arn:aws:iam::111111111111:oidc-provider/issuer.test"
		require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "guarded", "AssumeRolePolicyDocument",
			`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"}}}`))
		require.Empty(t, p.IAM(root, nil, "CreateOpenIDConnectProvider", "Url", "https://issuer.test"))
		dan := p.CreateUser(root, "dan", `{"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"*","Resource":["`+guarded+`","`+issuer+`"]}]}`)
		for _, role := range []string{guarded, strings.Replace(guarded, "guarded", "Guarded", 1)} {
			_, _, code := p.STS(dan, "AssumeRole", "RoleArn", role, "RoleSessionName", "s1")
			require.Equal(t, "AccessDenied", code)
		}
		for _, arn := range []string{issuer, strings.Replace(issuer, "issuer", "Issuer", 1)} {
			require.Equal(t, "AccessDenied", p.IAM(dan, nil, "DeleteOpenIDConnectProvider", "OpenIDConnectProviderArn", arn))
		}
	})
	t.Run("conditions see the policy that is attached, and the tags of who gets it", func(t *testing.T) {
		require.Empty(t, p.IAM(root, nil, "CreateUser", "UserName", "boss", "Tags.member.1.Key", "kept", "Tags.member.1.Value", "true"))
		helper := p.CreateUser(root, "helper", `{"Statement":[
			{"Effect":"Allow","Action":"iam:AttachUserPolicy","Resource":"*","Condition":{"ArnNotEquals":{"iam:PolicyARN":"arn:aws:iam::aws:policy/AdministratorAccess"}}},
			{"Effect":"Deny","Action":"iam:*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/kept":"true"}}}]}`)
		attach := func(user, policy string) string {
			return p.IAM(helper, nil, "AttachUserPolicy", "UserName", user, "PolicyArn", policy)
		}
		require.Empty(t, attach("helper", "readonly"))
		require.Equal(t, "AccessDenied", attach("helper", "arn:aws:iam::aws:policy/AdministratorAccess"))
		require.Equal(t, "AccessDenied", attach("helper", "consoleadmin"))
		require.Equal(t, "AccessDenied", attach("boss", "readonly"))
		require.Equal(t, "AccessDenied", minioAdmin(p, p.URL, helper, "POST", "idp/builtin/policy/attach", `{"policies":["consoleAdmin"],"user":"helper"}`, nil))
	})
	t.Run("a Deny holds for verbs that AWS has not", func(t *testing.T) {
		eve := p.CreateUser(root, "eve", `{"Statement":[{"Effect":"Allow","Action":"iam:*","Resource":"*"},{"Effect":"Deny","Action":"iam:CreatePolicyVersion","Resource":"*"}]}`)
		require.Equal(t, "AccessDenied", p.IAM(eve, nil, "PutPolicy", "PolicyName", "deep", "PolicyDocument", inproc.Allows("*", "*")))
		require.Empty(t, p.IAM(root, nil, "CreateGroup", "GroupName", "watched"))
		require.Empty(t, p.IAM(root, nil, "AddUserToGroup", "GroupName", "watched", "UserName", "eve"))
		require.Empty(t, p.IAM(root, nil, "PutGroupPolicy", "GroupName", "watched", "PolicyName", "p", "PolicyDocument",
			`{"Statement":{"Effect":"Deny","Action":["s3:*","iam:RemoveUserFromGroup"],"Resource":"*"}}`))
		require.Equal(t, "AccessDenied", p.IAM(eve, nil, "DeleteGroup", "GroupName", "watched", "Force", "true"))
	})
	t.Run("conditions see whose role it is", func(t *testing.T) {
		other := inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}
		require.Empty(t, p.IAM(other, nil, "CreateRole", "RoleName", "theirs", "AssumeRolePolicyDocument",
			`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"}}}`))
		inside := p.CreateUser(root, "inside", `{"Statement":[{"Effect":"Allow","Action":"*","Resource":"*"},
			{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"StringNotEquals":{"aws:ResourceAccount":"111111111111"}}}]}`)
		theirs := []string{"RoleArn", "arn:aws:iam::222222222222:role/theirs", "RoleSessionName", "s1"}
		_, _, code := p.STS(inside, "AssumeRole", theirs...)
		require.Equal(t, "AccessDenied", code)
		_, _, code = p.STS(root, "AssumeRole", theirs...)
		require.Empty(t, code)
	})
	t.Run("who is made anew under a name is another", func(t *testing.T) {
		carl, named := p.CreateUser(root, "carl", ""), `"Principal":{"AWS":"arn:aws:iam::111111111111:user/carl"}`
		carls := []string{"RoleArn", "arn:aws:iam::111111111111:role/carls", "RoleSessionName", "s1"}
		require.Empty(t, p.IAM(root, nil, "CreateRole", "RoleName", "carls", "AssumeRolePolicyDocument", `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole",`+named+`}}`))
		require.Equal(t, "204", x.Send(p.URL, root, "PUT", "/bucket?policy", `{"Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*",`+named+`}}`))
		_, _, code := p.STS(carl, "AssumeRole", carls...)
		require.Empty(t, code)
		require.Equal(t, "200", x.Send(p.URL, carl, "GET", "/bucket/k", ""))
		require.Empty(t, p.IAM(root, nil, "UpdateUser", "UserName", "carl", "NewUserName", "karl"))
		require.Equal(t, "200", x.Send(p.URL, carl, "GET", "/bucket/k", ""), "another name is the same user")
		carl = p.CreateUser(root, "carl", "")
		_, _, code = p.STS(carl, "AssumeRole", carls...)
		require.Equal(t, "AccessDenied", code)
		require.Equal(t, inproc.Denied, x.Send(p.URL, carl, "GET", "/bucket/k", ""))
	})
	t.Run("who leaves the settings leaves no keys behind", func(t *testing.T) {
		guest := p.CreateUser(inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}, "guest", inproc.Allows("s3:*", "*"))
		require.Equal(t, "200", x.Send(p.URL, guest, "GET", "/", ""))
		p.Directory.Replace([]iam.User{{Account: *p.Directory.ByKey(inproc.RootKey), SecretKey: inproc.RootSecret}})
		require.Equal(t, "403 InvalidAccessKeyId", x.Send(p.URL, guest, "GET", "/", ""))
		require.Equal(t, "200", x.Send(p.URL, ann, "GET", "/bucket/k", ""))
	})
}

// TestAccountIsDeletedOnlyExplicitlyAndEmpty checks that user actions without a user name do not
// apply to the account's root, and that DeleteAccount succeeds only if the account has no buckets.
func TestAccountIsDeletedOnlyExplicitlyAndEmpty(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	x := &inproc.Sender{Store: p, T: t}
	var made struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccountResult>AccessKey"`
	}
	require.Empty(t, p.IAM(root, &made, "CreateAccount", "AccountName", "acme"))
	acme := inproc.Caller{Name: "acme", Key: made.Key.AccessKeyId, Secret: made.Key.SecretAccessKey}
	for _, verb := range []string{"DeleteUser", "UpdateUser", "UpdateUserStatus", "TagUser", "PutUserPolicy"} {
		assert.Equal(t, "ValidationError", p.IAM(acme, nil, verb, "Force", "true", "NewUserName", "x", "Status", "Inactive", "PolicyName", "p",
			"PolicyDocument", inproc.Allows("*", "*")), "%s means a user, not the caller", verb)
	}
	var used struct {
		Name string `xml:"GetAccessKeyLastUsedResult>UserName"`
	}
	require.Empty(t, p.IAM(acme, &used, "GetAccessKeyLastUsed", "AccessKeyId", acme.Key))
	require.Empty(t, used.Name, "the key is the root's")
	require.Equal(t, "200", x.Send(p.URL, acme, "PUT", "/hers", ""))
	require.Equal(t, "DeleteConflict", p.IAM(root, nil, "DeleteAccount", "AccountName", "acme"))
	require.Equal(t, "204", x.Send(p.URL, acme, "DELETE", "/hers", ""))

	for range 20 { // Race CreateBucket against DeleteAccount.
		var wg sync.WaitGroup
		made := "204"
		wg.Go(func() { made = x.Send(p.URL, acme, "PUT", "/hers", "") })
		gone := p.IAM(root, nil, "DeleteAccount", "AccountName", "acme")
		wg.Wait()
		if gone == "" {
			require.NotEqual(t, "200", made, "the bucket has no owner")
			break
		}
		require.Equal(t, "200", made)
		require.Equal(t, "204", x.Send(p.URL, acme, "DELETE", "/hers", ""))
	}
}

// TestConcurrentUserCreationAndLargeGroupDeletion creates many users concurrently, and checks that
// the forced deletion of a large group removes every membership.
func TestConcurrentUserCreationAndLargeGroupDeletion(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	require.Empty(t, p.IAM(root, nil, "CreateUser", "UserName", "u"))
	var wg sync.WaitGroup
	for i := range 101 { // one more member than a single commit removes
		wg.Go(func() {
			name := "u" + strconv.Itoa(i)
			assert.Empty(t, p.IAM(root, nil, "CreateUser", "UserName", name))
			if i == 0 {
				assert.Empty(t, p.IAM(root, nil, "CreateGroup", "GroupName", "all"))
			}
		})
	}
	wg.Wait()
	for i := range 101 {
		require.Empty(t, p.IAM(root, nil, "AddUserToGroup", "GroupName", "all", "UserName", "u"+strconv.Itoa(i)))
	}
	require.Equal(t, "DeleteConflict", p.IAM(root, nil, "DeleteGroup", "GroupName", "all"))
	require.Empty(t, p.IAM(root, nil, "DeleteGroup", "GroupName", "all", "Force", "true"))
	for _, i := range []int{0, 50, 100} {
		require.Empty(t, p.IAM(root, nil, "DeleteUser", "UserName", "u"+strconv.Itoa(i)), "it is in no group")
	}
}

// newAccessKey calls CreateAccessKey and returns the new key as a caller. params alternates names
// and values.
func newAccessKey(p *inproc.Store, of inproc.Caller, params ...string) inproc.Caller {
	p.T.Helper()
	var made struct {
		Key struct{ AccessKeyId, SecretAccessKey string } `xml:"CreateAccessKeyResult>AccessKey"`
	}
	require.Empty(p.T, p.IAM(of, &made, "CreateAccessKey", params...))
	return inproc.Caller{Name: "key", Key: made.Key.AccessKeyId, Secret: made.Key.SecretAccessKey}
}
