//go:build !e2e

package replication

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// stateOf returns the status of the replication to the named remote, or to the other site of the
// pair if remote is empty.
func (s *pairSite) stateOf(remote string) ops.Replication {
	s.t.Helper()
	for _, r := range mustOperate(s, ops.ReplicateStatus, &pairScope).Replications {
		if r.Remote == remote || remote == "" && r.Pair != nil {
			return r
		}
	}
	require.FailNow(s.t, "no such replication")
	return ops.Replication{}
}

func (s *pairSite) verify() *ops.ReplicaReport {
	s.t.Helper()
	return mustOperate(s, ops.ReplicateVerify, &ops.ReplicateVerifyRequest{ReplicationScope: pairScope})
}

func (s *pairSite) switchOver() *ops.PairAnswer {
	s.t.Helper()
	return mustOperate(s, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"})
}

const readOnly = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}}`

func withKMSKey(name string) []string {
	return []string{"X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", name}
}

// A standby reports its primary's backlog and the time up to which it has all writes, also when it
// is promoted by force (I19).
func TestStandbyShowsTheBacklogOfItsPrimary(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	a.pair()
	a.write("PUT", "/first", "x")
	written := time.Now().UnixMilli()
	require.Equal(t, ops.ReplicationInSync, b.wait().State)
	require.Len(t, b.versions("bkt"), 1)
	require.GreaterOrEqual(t, b.stateOf("").Pair.CompleteMs, written)

	release := make(chan struct{})
	slow := proxyFault(func(deliver func() *http.Response, size int) *http.Response {
		if size > 10_000 {
			<-release
		}
		return deliver()
	})
	b.fault.Store(&slow)
	a.write("PUT", "/slow", strings.Repeat("x", 10_000))
	written = time.Now().UnixMilli()
	state := mustOperate(b, ops.ReplicateWait, &ops.ReplicateWaitRequest{ReplicationScope: pairScope, TimeoutMs: 300}).Replications[0]
	close(release)
	require.Equal(t, []any{ops.ReplicationSending, uint64(1)}, []any{state.State, state.Pending})
	require.Less(t, state.Pair.CompleteMs, written)
	require.Equal(t, ops.ReplicationInSync, b.wait().State)

	b.fault.Store(&unreachable)
	arrived := time.Now().UnixMilli()
	a.write("PUT", "/stuck", "x")
	written = time.Now().UnixMilli()
	require.Eventually(t, func() bool { return strings.Contains(b.stateOf("").Error, "the primary is not sending") }, time.Minute, 50*time.Millisecond)
	promoted := mustOperate(b, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: "bkt", Force: true})
	require.WithinRange(t, time.UnixMilli(promoted.CompleteMs), time.UnixMilli(arrived-1), time.UnixMilli(written-1))
}

func TestStandbyUsesItsKMSKeyOfTheSameName(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	inproc.CreateMasterKey(a.Store, "payroll")
	inproc.CreateMasterKey(a.Store, "legal")
	payroll := inproc.CreateMasterKey(b.Store, "payroll")
	reader := b.CreateUser(inproc.Root, "reader", readOnly)
	a.pair()
	a.wait()
	a.write("PUT", "/salary", "x", withKMSKey("payroll")...)
	require.Equal(t, "200", a.CompleteUpload(inproc.Root, "/bkt/parts", a.BeginUpload(inproc.Root, "/bkt/parts", withKMSKey("payroll")...)))
	a.write("PUT", "/contract", "x", withKMSKey("legal")...)
	keyOf := func(key string) string {
		r, _ := b.Do(b.URL, inproc.Root, "HEAD", "/bkt/"+key, "")
		return r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
	}
	state := a.wait()
	require.Equal(t, []string{ops.ReplicationInSync, payroll, payroll}, []string{state.State, keyOf("salary"), keyOf("parts")})
	b.Expect("403 AccessDenied", reader, "GET", "/bkt/salary", "")
	b.Expect("403 AccessDenied", reader, "GET", "/bkt/contract", "")
	require.NotContains(t, strings.Join(a.verify().Notes, "\n"), "KMS", "the standby has created the key that it lacked")

	// Earlier releases used another key instead.
	renameMasterKey(t, b.Store, "legal", "other")
	for _, notes := range [][]string{a.verify().Notes, b.verify().Notes} {
		require.Regexp(t, `another KMS key.*"legal"`, strings.Join(notes, "\n"))
	}
	require.Zero(t, a.verify().Differences)

	legal := inproc.CreateMasterKey(b.Store, "legal")
	var missing atomic.Bool
	// Check after each replication request that the standby still has the object, because its
	// replacement must be atomic.
	watch := proxyFault(func(deliver func() *http.Response, _ int) *http.Response {
		defer func() { missing.CompareAndSwap(false, keyOf("contract") == "") }()
		return deliver()
	})
	b.fault.Store(&watch)
	mustOperate(a, ops.ReplicateResync, &ops.ReplicateResyncRequest{ReplicationScope: pairScope})
	require.Empty(t, a.wait().Notes)
	b.fault.Store(nil)
	require.False(t, missing.Load())
	require.Equal(t, legal, keyOf("contract"))

	// If the KMS key is disabled at the standby, the object is not replicated, because a fallback key
	// might be usable by more callers.
	require.NoError(t, inproc.CallKMS(b.Store, "DisableKey", `{"KeyId":"payroll"}`, nil))
	a.write("PUT", "/bonus", "x", withKMSKey("payroll")...)
	require.Eventually(t, func() bool { return a.stateOf("").Parked == 1 }, time.Minute, 50*time.Millisecond)
	b.Expect("404 NoSuchKey", inproc.Root, "GET", "/bkt/bonus", "")
}

func renameMasterKey(t *testing.T, p *inproc.Store, from, to string) {
	account := inproc.Users[0].CanonicalID
	q := &metapb.IdentitiesQuery{Account: account, Kind: object.KindMaster, Name: from}
	a, err := p.Meta.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Identities{Identities: q}})
	require.NoError(t, err)
	row := a.GetIdentities().Rows[0]
	row.Name = to
	change := &metapb.ChangeIdentity{Account: account, Any: a.GetIdentities().GetAny(), Put: []*metapb.IdentityRow{row}}
	_, err = p.Meta.Do(t.Context(), &metapb.Command{Op: &metapb.Command_ChangeIdentity{ChangeIdentity: change}})
	require.NoError(t, err)
}

func TestSwitchToALessProtectedSiteNeedsConsent(t *testing.T) {
	t.Parallel()
	const deny = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/secret/*"}}`
	a, b := startPairSites(t)
	a.pair()
	for _, setting := range []struct{ query, body, lacks string }{
		{"policy", deny, "a Deny of the bucket policy"},
		{"encryption", inproc.S3Bodies["PutBucketEncryption"], "default encryption"},
		{"publicAccessBlock", inproc.S3Bodies["PutPublicAccessBlock"], "BlockPublicAcls"},
		{"object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>", "object lock"},
	} {
		a.write("PUT", "?"+setting.query, setting.body)
		_, err := operateAt(t, a.Gateway, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"})
		require.ErrorContains(t, err, setting.lacks)
		require.ErrorContains(t, err, "--accept-loss")
		a.write("PUT", "/still-the-primary", "x")
		b.write("PUT", "?"+setting.query, setting.body)
	}
	require.True(t, mustOperate(a, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"}).Changed)

	a.write("DELETE", "?publicAccessBlock", "")
	b.write("DELETE", "?publicAccessBlock", "")
	b.write("DELETE", "?policy", "")
	a.write("PUT", "?policy", strings.Replace(deny, "Deny", "Allow", 1))
	_, err := operateAt(t, b.Gateway, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"})
	require.ErrorContains(t, err, "has a public policy")
	a.write("DELETE", "?policy", "")
	a.write("PUT", "?lifecycle", strings.Replace(inproc.S3Bodies["PutBucketLifecycleConfiguration"], "Disabled", "Enabled", 1))
	_, err = operateAt(t, b.Gateway, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"})
	require.ErrorContains(t, err, "has an expiration rule")
	require.True(t, mustOperate(b, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt", AcceptLoss: true}).Changed)
}

func TestResyncKeepsObjectWithForeignKMSKey(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	other := inproc.Caller{Name: "other", Key: inproc.Users[1].AccessKey, Secret: inproc.Users[1].SecretKey}
	_, err := a.Gateway.Identities.Do(t.Context(), identity.KMS, "CreateKey", identity.Ask{
		Who: a.Directory.ByKey(other.Key), Key: other.Key, Decode: func(q any) error { return identity.FillJSON([]byte(`{"Name":"theirs"}`), q) },
	})
	require.NoError(t, err)
	a.write("PUT", "?policy", `{"Statement":{"Effect":"Allow","Principal":{"AWS":"`+a.Directory.ByKey(other.Key).AccountID+`"},
		"Action":["s3:PutObject","s3:GetObject"],"Resource":"arn:aws:s3:::bkt/*"}}`)
	a.pair()
	a.wait()
	a.Expect("200", other, "PUT", "/bkt/only-copy", "x", withKMSKey("theirs")...)
	require.Equal(t, uint64(1), a.wait().Omitted)
	mustOperate(a, ops.ReplicateSkip, &ops.ReplicateSkipRequest{ReplicationScope: pairScope, All: true})
	a.switchOver()
	mustOperate(b, ops.ReplicateResync, &ops.ReplicateResyncRequest{ReplicationScope: pairScope})
	b.wait()
	a.Expect("200", other, "GET", "/bkt/only-copy", "")
}

func TestNotesNameWhatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	app := a.CreateUser(inproc.Root, "app", readOnly)
	inproc.CreateMasterKey(a.Store, "payroll")
	policy := `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/hr/*"}}`
	a.write("PUT", "?policy", policy)
	a.write("PUT", "?tagging", tagging("a"))
	q := b.remote()
	mustOperate(b, ops.ReplicateStandby, &q)
	b.write("PUT", "?tagging", tagging("b"))
	b.write("PUT", "?encryption", inproc.S3Bodies["PutBucketEncryption"])
	paired := mustOperate(a, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: a.remote(), EnableVersioning: true})
	for _, notes := range [][]string{paired.Notes, a.verify().Notes} {
		for _, want := range []string{
			`configuration that \S+ lacks: policy$`, `configuration that differs .*: tagging$`, `configuration that only .*: encryption$`,
			`^users .*: app$`, `^access keys .*` + app.Key, `^KMS keys .*: payroll$`,
		} {
			require.Regexp(t, "(?m)"+want, strings.Join(notes, "\n"))
		}
	}

	b.write("PUT", "?policy", strings.ReplaceAll(policy, ",", ",\r\n  "))
	b.write("DELETE", "?encryption", "")
	b.CreateUser(inproc.Root, "App", readOnly)
	inproc.CreateMasterKey(b.Store, "payroll")
	q = a.remote()
	mustOperate(a, ops.RemoteSet, &ops.RemoteSetRequest{
		ReplicationScope: ops.ReplicationScope{Bucket: "bkt", Remote: a.stateOf("").Remote}, AccessKey: q.AccessKey, SecretKey: q.SecretKey,
	})
	notes := a.switchOver().Notes
	require.Len(t, notes, 2, "the tags and the access keys: %q", notes)
}

// When a bucket becomes the primary again, its replication rules send the writes that it received
// as a standby. A delete that they left out is reported (I18).
func TestRulesCatchUpWhenTheBucketIsThePrimaryAgain(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	offsite := inproc.Start(t)
	there := &inproc.Sender{Store: offsite, T: t}
	a.pair()
	mustOperate(a, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: ops.RemoteAddRequest{
		Bucket: "bkt", SecretKey: inproc.RootSecret, RemoteSettings: ops.RemoteSettings{Name: "offsite", Endpoint: offsite.URL, AccessKey: inproc.RootKey},
	}})
	wait := func() ops.Replication {
		scope := ops.ReplicationScope{Bucket: "bkt", Remote: "offsite"}
		return mustOperate(a, ops.ReplicateWait, &ops.ReplicateWaitRequest{ReplicationScope: scope, TimeoutMs: 120_000}).Replications[0]
	}
	for _, key := range []string{"/changed", "/deleted"} {
		a.write("PUT", key, "at a")
	}
	wait()
	a.switchOver()
	b.write("PUT", "/new", "at b")
	b.write("PUT", "/changed", "at b")
	b.write("DELETE", "/deleted", "")
	b.wait()
	require.Equal(t, ops.ReplicationStandby, wait().State)
	b.switchOver()
	state := wait()
	require.Equal(t, []any{ops.ReplicationDegraded, uint64(1), "deleted"}, []any{state.State, state.Omitted, state.OmittedKey})
	for _, key := range []string{"/new", "/changed"} {
		_, body := there.Do(offsite.URL, inproc.Root, "GET", "/bkt"+key, "")
		require.Equal(t, "at b", string(body))
	}
	mustOperate(a, ops.ReplicateResync, &ops.ReplicateResyncRequest{ReplicationScope: ops.ReplicationScope{Bucket: "bkt", Remote: "offsite"}, Delete: true})
	require.Equal(t, ops.ReplicationInSync, wait().State)
	there.Expect("404 NoSuchKey", inproc.Root, "GET", "/bkt/deleted", "")
}

func TestARuleIsNotInSyncWithADeletedBucket(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	mustOperate(a, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: ops.RemoteAddRequest{
		Bucket: "bkt", SecretKey: inproc.RootSecret, RemoteSettings: ops.RemoteSettings{Name: "offsite", Endpoint: b.URL, AccessKey: inproc.RootKey},
	}})
	require.Equal(t, ops.ReplicationInSync, a.wait().State)
	b.write("DELETE", "", "")
	require.Equal(t, []string{ops.ReplicationFailing, ops.ReplicationFailing}, []string{a.stateOf("offsite").State, a.wait().State})
}
