package iam

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/fakeldap"
	"minikv/e2e/internal/inproc"
	"minikv/internal/minio/minioadmin"
	"minikv/sigv4"
)

// TestAccessControl sends every operation of every API to a whole node, as callers who have no
// right to the data that the request names. Each request must be refused, must reveal and change
// nothing, and must not cause the server to contact another server.
func TestAccessControl(t *testing.T) {
	t.Parallel()
	for _, minioAccess := range []bool{false, true} {
		t.Run(fmt.Sprint("minio-access=", minioAccess), func(t *testing.T) {
			t.Parallel()
			testAccessControl(t, minioAccess)
		})
	}
}

func testAccessControl(t *testing.T, minioAccess bool) {
	v := startVictim(t)
	v.admin("store/set", fmt.Sprintf(`{"minio_access":%t}`, minioAccess))
	strangers, probes := v.strangers(), v.probes()
	admin := v.signIn(v.user("admin", allowAll))
	state := v.state()
	require.Equal(t, state, v.state(), "the state changes by itself")
	// Reading the store's state takes longer than a probe, so the state is compared once for each
	// batch.
	for batch := range slices.Chunk(probes, 16) {
		var names []string
		for _, p := range batch {
			names = append(names, p.name)
			for _, who := range strangers {
				v.checkRefusal(p, who)
			}
		}
		before := state
		state = v.state()
		require.Equal(t, before, state, "one of these has changed something: %q", names)
	}

	// Repeat the requests as an administrator, to show that they are not refused with enough rights.
	// Reads go first and deletions last, so that each request still finds its data.
	slices.SortStableFunc(probes, func(a, b probe) int { return destructiveness(a) - destructiveness(b) })
	for _, p := range probes {
		if p.checkAllowed && p.refusal != inproc.Unsupported {
			got := v.send(p, admin)
			assert.NotContains(t, []string{inproc.Denied, inproc.Unsigned, "403"}, got.summary(), "%s with all rights: %s", p.name, got)
		}
	}
	assert.NotContains(t, state, v.s3("GET", "/bkt?versions", "").body)
	assert.NotZero(t, v.outsideCalls.Load())
}

func (v *victim) checkRefusal(p probe, who testCaller) {
	got := v.send(p, who)
	if p.audience < who.audience && !got.isRefusal(p, who) {
		v.T.Errorf("%s as %s is not refused: %s", p.name, who.Name, got)
	}
	// The metrics endpoint needs no credentials on loopback. The tests of gateway/api/rest check that
	// it refuses other addresses.
	onLoopback := p.target == "/metrics"
	if leak := secretPattern.FindString(got.text); leak != "" && !strings.Contains(p.target+p.body, leak) && !onLoopback {
		v.T.Errorf("%s as %s reveals %s: %s", p.name, who.Name, leak, got)
	}
	assert.Zero(v.T, v.outsideCalls.Swap(0), "%s as %s makes the server call another one", p.name, who.Name)
}

var removalPattern = regexp.MustCompile(`(?i)delete|remove|purge|rename|"move"`)

// destructiveness ranks a probe: 0 for a read, 2 for a request that removes something, and 1 for
// any other write.
func destructiveness(p probe) int {
	switch {
	case p.method == http.MethodGet || p.method == http.MethodHead:
		return 0
	case !removalPattern.MatchString(p.name):
		return 1
	}
	return 2
}

// secretPattern matches the names and contents that only the victim's root account may see.
var secretPattern = regexp.MustCompile(`secret-(content|deleted|name|bucket|tag|user|remote|key-name|copy)`)

// victim is a running server whose root account has a resource of every kind, for the probes to
// target.
type victim struct {
	*inproc.Sender
	root     testCaller
	account  string            // the ID of root's account
	version  string            // the version ID of bkt/k
	key      string            // an access key of the user u
	metadata map[string]string // the locations of the metadata of a table and a view, by kind
	job      string            // the ID of a restore job
	// outside is the URL of a test server that counts its requests in outsideCalls.
	outside      string
	outsideCalls atomic.Int64
	signIns      atomic.Uint32
}

// testCaller is an identity that sends probes, with its credentials for all APIs.
type testCaller struct {
	inproc.Caller
	// the STS session token, if any
	token    string
	cookie   string   // the cookie of the caller's console session
	audience audience // the narrowest audience that includes this caller
}

const (
	allowAll = `{"Effect":"Allow","Action":["*","admin:*","undo:*"],"Resource":"*"}`
	denyAll  = `{"Effect":"Deny","Action":"*","Resource":"*"}`
	// bucketActions are all actions that can be limited to a bucket.
	bucketActions = `["*","undo:*","admin:*BucketTarget","admin:*BucketQuota"]`
	// consoleProof is the value of the X-Minikv-Proof header, to which the console binds a session.
	consoleProof = "0123456789012345678901234567890123456789012"
)

func policyOf(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

func startVictim(t *testing.T) *victim {
	v := &victim{root: testCaller{Caller: inproc.Caller{Name: "root", Key: harness.RootUser, Secret: harness.RootPassword}}}
	outside := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		v.outsideCalls.Add(1)
		w.WriteHeader(http.StatusNotFound)
	}))
	t.Cleanup(outside.Close)
	v.outside = outside.URL
	env := fakeldap.Start(t, "u", "secret-login").Env()
	env["MINIO_NOTIFY_WEBHOOK_ENABLE_outside"], env["MINIO_NOTIFY_WEBHOOK_ENDPOINT_outside"] = "on", outside.URL
	s3URL, restURL := serve(t, env, "--reach.allow", "127.0.0.1", "--rest-bucket", "bkt", "--pprof", "--iceberg")
	v.Sender = &inproc.Sender{Store: &inproc.Store{T: t, URL: s3URL}, T: t, REST: restURL}

	var caller struct{ Account string }
	require.NoError(t, json.Unmarshal([]byte(v.admin("sts/GetCallerIdentity", "")), &caller))
	v.account = caller.Account
	identities := &iamFixture{Store: v.Store, root: v.root.Caller}
	identities.createEntities()
	v.key = identities.lastKey
	identities.mustCall("CreateUser", "UserName=secret-user")
	identities.mustCall("AttachUserPolicy", "UserName=ldap:u&PolicyArn=p")
	identities.mustCall("AttachUserPolicy", "UserName=ldap:secret-login&PolicyArn=p")
	trust := fmt.Sprintf(`{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":%q}}`, v.account)
	require.Empty(t, v.IAM(v.root.Caller, nil, "CreateRole", "RoleName", "hers", "AssumeRolePolicyDocument", policyOf(trust)))
	v.admin("kms/CreateKey", `{"Name":"hers"}`)
	v.admin("kms/CreateKey", `{"Name":"secret-key-name"}`)

	const versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	for _, bucket := range []string{"/bkt", "/empty", "/gone", "/theirs", "/secret-bucket", "/secret-copy"} {
		v.send(probe{method: "PUT", target: bucket}, v.root) // The status is ignored because the server may have created bkt.
	}
	v.admin("bucket/set", `{"bucket":"bkt","leading_slashes":"drop"}`)
	v.s3("PUT", "/bkt?versioning", versioning)
	v.s3("PUT", "/secret-copy?versioning", versioning)
	v.version = v.s3("PUT", "/bkt/k", "secret-content", "x-amz-tagging", "secret-tag=1", "x-amz-meta-note", "secret-content").header.Get("x-amz-version-id")
	for _, path := range []string{"/bkt/secret-name", "/bkt/secret-deleted", "/gone/secret-deleted", "/secret-bucket/secret-name"} {
		v.s3("PUT", path, "secret-content")
	}
	v.s3("PUT", "/bkt?tagging", "<Tagging><TagSet><Tag><Key>secret-tag</Key><Value>1</Value></Tag></TagSet></Tagging>")
	v.createCatalog()
	v.Upload = v.BeginUpload(v.root.Caller, "/bkt/k")
	v.admin("snapshot/add", `{"bucket":"bkt","name":"before"}`)
	for _, path := range []string{"/bkt/secret-deleted", "/gone/secret-deleted", "/gone", "/secret-bucket/secret-name"} {
		v.s3("DELETE", path, "")
	}
	var started struct{ Jobs []struct{ ID string } }
	require.NoError(t, json.Unmarshal([]byte(v.admin("undo/restore", `{"bucket":"secret-bucket","undelete":true}`)), &started))
	v.job = started.Jobs[0].ID
	v.admin("replicate/add", fmt.Sprintf(`{"bucket":"bkt","name":"copy","prefix":"secret-remote/","endpoint":%q,"remote_bucket":"secret-copy","access_key":%q,"secret_key":%q}`,
		s3URL, v.root.Key, v.root.Secret))
	v.admin("replicate/wait", victimBucket)
	v.awaitJobs()
	return v
}

func (v *victim) awaitJobs() {
	harness.Eventually(v.T, time.Minute, "the restores end", func() error {
		if jobs := v.admin("undo/jobs", ""); strings.Contains(jobs, `"running"`) {
			return errors.New(jobs)
		}
		return nil
	})
}

// tenant returns the root of a new account.
func (v *victim) tenant() testCaller {
	var made struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	v.admin("iam/CreateAccount", `{"AccountName":"tenant"}`)
	require.NoError(v.T, json.Unmarshal([]byte(v.admin("iam/CreateAccountAccessKey", `{"AccountName":"tenant"}`)), &made))
	return testCaller{Caller: inproc.Caller{Name: "another account", Key: made.AccessKey.AccessKeyId, Secret: made.AccessKey.SecretAccessKey}, audience: ownAccount}
}

// strangers returns the callers who have no right to bkt/k.
func (v *victim) strangers() []testCaller {
	allowOn := func(resources string) string {
		return `{"Effect":"Allow","Action":` + bucketActions + `,"Resource":[` + resources + `]}`
	}
	otherBucket := v.user("rights-on-another-bucket", allowOn(`"arn:aws:s3:::theirs","arn:aws:s3:::theirs/*"`))
	otherPrefix := v.user("rights-on-another-prefix", allowOn(`"arn:aws:s3:::bkt/theirs/*"`),
		`{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::bkt","Condition":{"StringLike":{"s3:prefix":"theirs/*"}}}`)
	otherBucket.audience, otherPrefix.audience = ownBuckets, ownBuckets

	return []testCaller{
		{Caller: inproc.Caller{Name: "anonymous"}, audience: everyone},
		v.signIn(v.user("no-rights")), v.signIn(v.user("denied", allowAll, denyAll)), v.revokedSession(),
		v.signIn(otherBucket), v.signIn(otherPrefix), v.signIn(v.tenant()),
	}
}

func (v *victim) user(name string, statements ...string) testCaller {
	policy := ""
	if len(statements) > 0 {
		policy = policyOf(statements...)
	}
	return testCaller{Caller: v.CreateUser(v.root.Caller, name, policy), audience: anyIdentity}
}

// revokedSession returns a session of a role with all rights, revoked by a Deny on
// aws:TokenIssueTime as the manual describes. Its console cookie belongs to an access key that was
// disabled after the sign-in.
func (v *victim) revokedSession() testCaller {
	user := v.signIn(v.user("former-admin", allowAll))
	putPolicy := func(statements ...string) {
		require.Empty(v.T, v.IAM(v.root.Caller, nil, "PutRolePolicy", "RoleName", "admins", "PolicyName", "p", "PolicyDocument", policyOf(statements...)))
	}
	(&iamFixture{Store: v.Store, root: v.root.Caller}).mustCall("CreateRole", "RoleName=admins&AssumeRolePolicyDocument="+anyTrust)
	putPolicy(allowAll)
	session, token, code := v.STS(user.Caller, "AssumeRole", "RoleArn", "arn:aws:iam::"+v.account+":role/admins", "RoleSessionName", "s1")
	require.Empty(v.T, code)
	session.Name = "a revoked session"
	who := testCaller{Caller: session, token: token, cookie: user.cookie, audience: anyIdentity}
	require.Equal(v.T, "200", v.send(probe{via: viaREST, method: "POST", target: "/admin/v1/settings"}, who).summary())
	putPolicy(allowAll, fmt.Sprintf(`{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"DateLessThan":{"aws:TokenIssueTime":%q}}}`,
		time.Now().Add(time.Minute).UTC().Format(time.RFC3339)))
	require.Empty(v.T, v.IAM(v.root.Caller, nil, "UpdateAccessKey", "UserName", "former-admin", "AccessKeyId", user.Key, "Status", "Inactive"))
	return who
}

func (v *victim) signIn(who testCaller) testCaller {
	got := v.send(probe{via: viaConsole, method: "POST", target: "/session", body: fmt.Sprintf(`{"access_key":%q,"secret_key":%q}`, who.Key, who.Secret)}, who)
	require.Equal(v.T, "200", got.summary(), "%s", got)
	who.cookie, _, _ = strings.Cut(got.header.Get("Set-Cookie"), ";")
	return who
}

func (v *victim) asRoot(p probe) response {
	v.T.Helper()
	got := v.send(p, v.root)
	require.Less(v.T, got.status, 300, "%s %s: %s", p.method, p.target, got)
	return got
}

func (v *victim) s3(method, target, body string, header ...string) response {
	v.T.Helper()
	return v.asRoot(probe{method: method, target: target, body: body, header: header})
}

func (v *victim) admin(name, request string) string {
	v.T.Helper()
	return v.asRoot(probe{via: viaREST, method: "POST", target: "/admin/v1/" + name, body: request}).body
}

// volatileFields matches the fields of the store's state that change without a write. These include
// secret keys, because an export generates a random one for each user who has no access key with
// the user's name.
var volatileFields = regexp.MustCompile(`"(oldest|oldest_ms|lag_seconds|node|secretKey|Secrets)":[^,}]*`)

// state returns a dump of the buckets, identities, jobs and settings that root can see. Comparing
// two dumps shows whether a request changed anything.
func (v *victim) state() []string {
	var all []string
	for _, target := range []string{"/", "/bkt?versions", "/empty?versions", "/theirs?versions", "/bkt?uploads", "/bkt/k?uploadId=" + v.Upload, "/bkt/k?tagging", "/bkt/k?acl"} {
		all = append(all, v.s3("GET", target, "").body)
	}
	for _, name := range []string{"undo/status", "undo/jobs", "remote/list", "replicate/status", "storage/show", "job/list", "log/levels", "kms/ListKeys", "keyring/GetKeyring"} {
		all = append(all, volatileFields.ReplaceAllString(v.admin(name, ""), ""))
	}
	all = append(all, v.admin("bucket/show", victimBucket), v.admin("bucket/show", `{"defaults":true}`), v.admin("store/show", ""))
	provider := fmt.Sprintf(`{"OpenIDConnectProviderArn":"arn:aws:iam::%s:oidc-provider/issuer.test"}`, v.account)
	all = append(all, v.admin("iam/ListAccounts", ""), v.admin("iam/ListRoles", ""), v.admin("iam/GetOpenIDConnectProvider", provider))
	for _, verb := range []string{"iam/GetRole", "iam/ListRolePolicies", "iam/ListAttachedRolePolicies"} {
		all = append(all, v.admin(verb, `{"RoleName":"r"}`))
	}
	return slices.Concat(all, v.exportedFiles("export-iam"), v.exportedFiles("export-bucket-metadata"))
}

// exportedFiles calls an export of MinIO's admin API and returns the name and content of each file
// in the archive.
func (v *victim) exportedFiles(call string) (files []string) {
	body := v.asRoot(probe{via: viaMinIO, target: "/minio/admin/v3/" + call}).body
	archive, err := zip.NewReader(strings.NewReader(body), int64(len(body)))
	require.NoError(v.T, err)
	for _, f := range archive.File {
		// This file repeats the policies and users of the other files, in an order that varies.
		if f.Name == "iam-assets/minikv.json" {
			continue
		}
		text, err := fs.ReadFile(archive, f.Name)
		require.NoError(v.T, err)
		files = append(files, f.Name+" "+volatileFields.ReplaceAllString(string(text), ""))
	}
	return files
}

// response is the HTTP response to a probe.
type response struct {
	status int
	header http.Header
	body   string
	text   string // the headers and the body, decrypted
}

func (r response) String() string { return fmt.Sprintf("%d %.300q", r.status, r.body) }

var errorCode = regexp.MustCompile(`(?i)(?:<Code>|"code":")([\w.]+)`)

// summary returns the HTTP status, followed by the error code if the body has one.
func (r response) summary() string {
	if code := errorCode.FindStringSubmatch(r.body); code != nil {
		return fmt.Sprint(r.status, " ", code[1])
	}
	return fmt.Sprint(r.status)
}

// isRefusal reports whether the response refuses the caller for lack of rights or credentials. A
// signature error does not count, because it says nothing about the caller's rights.
func (r response) isRefusal(p probe, who testCaller) bool {
	switch summary := r.summary(); {
	case p.via == viaConsole && p.target == "/session":
		return summary == "401 InvalidCredentials"
	case summary == p.refusal, summary == inproc.Denied, summary == "403" && p.method == http.MethodHead:
		return true
	case who.Key == "" || p.via == viaConsole && who.token != "":
		return r.status == http.StatusUnauthorized || r.status == http.StatusForbidden || p.via == viaMinIO && r.status >= 400
	}
	return false
}

func (v *victim) send(p probe, who testCaller) response {
	v.T.Helper()
	if p.via == viaConsole && p.target == "/download" {
		ticket := v.send(probe{via: viaConsole, method: "POST", target: "/ticket", body: p.body}, who)
		var link struct{ URL string }
		if json.Unmarshal([]byte(ticket.body), &link) != nil || link.URL == "" {
			return ticket
		}
		p.method, p.target, p.body = "GET", "/"+link.URL, ""
	}
	// If a streaming request is wrongly allowed, the deadline ends it and its status fails the test.
	ctx, cancel := context.WithTimeout(v.T.Context(), 30*time.Second)
	defer cancel()
	resp, err := v.transport(p).RoundTrip(v.request(ctx, p, who))
	require.NoError(v.T, err, p.name)
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	got := response{status: resp.StatusCode, header: resp.Header, body: string(body)}
	if p.via == viaMinIO && who != v.root && got.status == http.StatusOK && len(body) > 0 && !json.Valid(body) {
		if plain, _, err := minioadmin.Open(ctx, who.Secret, minioKey(v.T, who.Secret), body); err == nil {
			body = plain
		}
	}
	got.text = fmt.Sprint(resp.Header, string(body))
	return got
}

// transport sends each console sign-in from a loopback address of its own. The limit on an
// address's failures would otherwise refuse it before its credentials are checked.
func (v *victim) transport(p probe) http.RoundTripper {
	if p.via != viaConsole || p.method != http.MethodPost || p.target != "/session" {
		return inproc.Transport
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(v.signIns.Add(1)))}}
	return &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}
}

func (v *victim) request(ctx context.Context, p probe, who testCaller) *http.Request {
	base, header := v.URL, p.header
	body := []byte(strings.NewReplacer("OUTSIDE", v.outside, "HOST", strings.TrimPrefix(v.outside, "http://")).Replace(p.body))
	signer := sigv4.Signer{AccessKey: who.Key, SecretKey: who.Secret, Region: "us-east-1", Service: "s3"}
	var err error
	switch p.via {
	case viaForm:
		body, signer.AccessKey = []byte(inproc.FormOf(who.Caller)), ""
		if who.token != "" {
			body = []byte(inproc.FormOf(who.Caller, "x-amz-security-token", who.token))
		}
	case viaQuery:
		signer.Service, header = "iam", []string{"Content-Type", "application/x-www-form-urlencoded"}
	case viaREST:
		base = v.REST
	case viaMinIO:
		signer.Region = ""
		if who.Key != "" && (p.method == "POST" || bytes.Contains(body, []byte("ecretKey"))) {
			body, err = minioKey(v.T, who.Secret).Seal(body)
			require.NoError(v.T, err)
		}
	case viaConsole:
		base, signer.AccessKey = v.REST+"/console", ""
		header = append(slices.Clone(header), "X-Minikv-Proof", consoleProof, "Cookie", who.cookie)
	}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(p.method, "GET"), base+p.target, bytes.NewReader(body))
	require.NoError(v.T, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	if signer.AccessKey != "" {
		if who.token != "" {
			req.Header.Set("X-Amz-Security-Token", who.token)
		}
		sum := sha256.Sum256(body)
		_, err = signer.Sign(req, hex.EncodeToString(sum[:]), time.Now())
		require.NoError(v.T, err)
	}
	return req
}

// minioKeys caches the encryption key for each secret key, because deriving one is slow.
var minioKeys sync.Map

func minioKey(t testing.TB, secret string) *minioadmin.Key {
	k, ok := minioKeys.Load(secret)
	if !ok {
		made, err := minioadmin.NewKey(t.Context(), secret)
		require.NoError(t, err)
		k, _ = minioKeys.LoadOrStore(secret, made)
	}
	return k.(*minioadmin.Key)
}
