package iam

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// expectAdmin calls an admin operation, requires that the status and error code equal want, and
// returns the response body.
func (v *victim) expectAdmin(who testCaller, want, name, request string) string {
	v.T.Helper()
	got := v.send(probe{via: viaREST, method: "POST", target: "/admin/v1/" + name, body: request}, who)
	require.Equal(v.T, want, got.summary(), "%s %s as %s: %s", name, request, who.Name, got)
	return got.body
}

func statement(effect, actions, resource string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":[%s],"Resource":"arn:aws:s3:::%s"}`, effect, actions, resource)
}

// A point-in-time restore needs the permissions for every key that it could write or delete.
func TestRestoresAreAuthorizedForTheirKeys(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	const all = `"s3:*","undo:*"`
	restore := func(prefix string) string { return `{"bucket":"bkt","to":"before","prefix":"` + prefix + `"}` }
	v.s3("PUT", "/bkt/hr/new", "x")
	v.s3("PUT", "/bkt/uploads/new", "x")

	notHR := v.user("not-hr", statement("Allow", all, "*"), statement("Deny", all, "bkt/hr/*"))
	for _, prefix := range []string{"", "h", "hr/", "hr/new"} {
		require.Contains(t, v.expectAdmin(notHR, inproc.Denied, "undo/restore", restore(prefix)), "denies")
		v.expectAdmin(notHR, inproc.Denied, "undo/diff", `{"bucket":"bkt","from":"before","prefix":"`+prefix+`"}`)
	}
	v.expectAdmin(notHR, inproc.Denied, "undo/purge", victimBucket)
	v.expectAdmin(notHR, inproc.Denied, "undo/set", `{"bucket":"bkt","period":"off"}`)
	v.expectAdmin(notHR, "200", "undo/plan", restore("uploads/"))

	v.s3("PUT", "/bkt?policy", `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::bkt/uploads/*"}}`)
	require.Contains(t, v.expectAdmin(v.root, inproc.Denied, "undo/restore", restore("")), "the bucket's policy denies s3:DeleteObject")
	v.expectAdmin(v.root, "200", "undo/plan", `{"bucket":"bkt","undelete":true}`)
	v.s3("DELETE", "/bkt?policy", "")

	uploader := v.user("uploader", statement("Allow", all, "bkt/uploads/*"))
	v.expectAdmin(uploader, inproc.Denied, "undo/restore", restore("upload"))
	v.expectAdmin(uploader, "200", "undo/restore", restore("uploads/"))
	v.awaitJobs()
	require.Equal(t, "404 NoSuchKey", v.send(probe{target: "/bkt/uploads/new"}, v.root).summary())
	v.s3("GET", "/bkt/hr/new", "")
}

// The store's root manages the storage of other accounts, but cannot see their keys. It restores
// their objects only if the request sets all_accounts.
func TestRootAndTheBucketsOfOtherAccounts(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	tenant := v.tenant()
	for _, target := range []string{"/tenants", "/tenants/kept", "/tenants/deleted"} {
		require.Equal(t, "200", v.send(probe{method: "PUT", target: target}, tenant).summary())
	}
	v.expectAdmin(tenant, "200", "snapshot/add", `{"bucket":"tenants","name":"before"}`)
	v.send(probe{method: "DELETE", target: "/tenants/deleted"}, tenant)

	for name, request := range map[string]string{
		"undo/diff": `"from":"before"`, "undo/deleted": `"prefix":""`, "undo/plan": `"to":"before"`, "undo/restore": `"undelete":true`,
		"replicate/add": outsideKeys, "replicate/primary": outsideKeys, "origin/set": `"from":"any",` + outsideKeys,
	} {
		require.Contains(t, v.expectAdmin(v.root, inproc.Denied, name, `{"bucket":"tenants",`+request+`}`), "another account")
	}
	require.Zero(t, v.outsideCalls.Load())
	require.Contains(t, v.expectAdmin(v.root, "200", "undo/restore", `{"undelete":true}`), `"skipped":[{"bucket":"tenants"`)
	require.Equal(t, "404 NoSuchKey", v.send(probe{target: "/tenants/deleted"}, tenant).summary())

	var plan struct{ Buckets []struct{ Changes []any } }
	require.NoError(t, json.Unmarshal([]byte(v.expectAdmin(v.root, "200", "undo/plan", `{"bucket":"tenants","undelete":true,"all_accounts":true}`)), &plan))
	require.Empty(t, plan.Buckets[0].Changes, "the plan names no keys")
	v.expectAdmin(v.root, "200", "undo/restore", `{"undelete":true,"all_accounts":true}`)
	v.awaitJobs()
	require.Equal(t, "200", v.send(probe{target: "/tenants/deleted"}, tenant).summary())
}

// Adding or widening a replication rule needs the permissions for every object that the rule will
// send or delete.
func TestRulesAreAuthorizedWhenTheyWiden(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	v.admin("replicate/add", `{"bucket":"bkt","name":"copy","prefix":"secret-remote/","no_deletes":true}`)
	putRule := func(who testCaller, want, prefix, deletes string) {
		t.Helper()
		got := v.send(probe{method: "PUT", target: "/bkt?replication", body: "<ReplicationConfiguration><Rule><Status>Enabled</Status><Priority>1</Priority>" +
			"<Filter><Prefix>" + prefix + "</Prefix></Filter><DeleteMarkerReplication><Status>" + deletes + "</Status></DeleteMarkerReplication>" +
			"<Destination><Bucket>arn:aws:s3:::secret-copy</Bucket></Destination></Rule></ReplicationConfiguration>"}, who)
		require.Equal(t, want, got.summary(), "%s, %q, deletes %s: %s", who.Name, prefix, deletes, got)
	}
	const targets = `"s3:*","admin:SetBucketTarget"`
	s3Only := v.user("s3-only", statement("Allow", `"s3:*"`, "*"))
	putRule(s3Only, inproc.Denied, "", "Disabled")
	putRule(s3Only, inproc.Denied, "secret-remote/", "Enabled")
	putRule(s3Only, "200", "secret-remote/less/", "Disabled")

	notHR := v.user("not-hr", statement("Allow", targets, "*"), statement("Deny", `"s3:GetObject"`, "bkt/hr/*"))
	putRule(notHR, inproc.Denied, "", "Disabled")
	v.expectAdmin(notHR, inproc.Denied, "replicate/add", `{"bucket":"bkt",`+outsideKeys+`}`)
	v.expectAdmin(notHR, inproc.Denied, "replicate/primary", `{"bucket":"bkt",`+outsideKeys+`}`)
	putRule(notHR, "200", "public/", "Enabled")

	// The restricted user may keep a rule that root has added, but cannot make it send more objects
	// with a resync, or start a verification.
	putRule(v.root, "200", "", "Disabled")
	putRule(notHR, "200", "", "Disabled")
	v.expectAdmin(notHR, inproc.Denied, "replicate/resync", victimBucket)
	v.expectAdmin(notHR, inproc.Denied, "replicate/verify", victimBucket)
	require.Equal(t, inproc.Denied, v.send(probe{method: "PUT", target: "/bkt?replication-reset"}, notHR).summary())

	v.s3("PUT", "/bkt/pay/k", "x", "x-amz-server-side-encryption", "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id", "hers")
	require.Contains(t, v.expectAdmin(notHR, inproc.Denied, "replicate/add", `{"bucket":"bkt","prefix":"pay/",`+outsideKeys+`}`), "kms:Decrypt")
	require.Zero(t, v.outsideCalls.Load())
}

// A Deny applies to each effect of a replication rule, a notification rule or a job, even to
// effects that need no Allow.
func TestDenyAppliesToEffectsOfRulesAndJobs(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	without := func(action string) testCaller {
		return v.user("no-"+action, statement("Allow", `"s3:*","admin:SetBucketTarget","undo:*"`, "*"), statement("Deny", `"s3:`+action+`"`, "*"))
	}
	const outsideBucket = `{"bucket":"bkt",` + outsideKeys + `}`
	noDelete, noList, noPut, noACL := without("DeleteObject"), without("ListBucket"), without("PutObject"), without("PutObjectAcl")
	v.expectAdmin(noDelete, inproc.Denied, "replicate/add", outsideBucket)
	v.expectAdmin(noDelete, inproc.Denied, "replicate/resync", `{"bucket":"bkt","delete":true}`)
	v.expectAdmin(noList, inproc.Denied, "replicate/verify", victimBucket)
	v.expectAdmin(noPut, inproc.Denied, "replicate/standby", `{"bucket":"empty",`+outsideKeys+`}`)
	currentOnly := v.user("current-only", statement("Allow", `"s3:GetObject","admin:SetBucketTarget"`, "*"))
	require.Contains(t, v.expectAdmin(currentOnly, inproc.Denied, "replicate/primary", outsideBucket), "s3:GetObjectVersion")

	notify := probe{method: "PUT", target: "/empty?notification", body: "<NotificationConfiguration><QueueConfiguration>" +
		"<Queue>arn:minio:sqs::outside:webhook</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>"}
	require.Equal(t, inproc.Denied, v.send(notify, noList).summary())
	require.Equal(t, "200", v.send(notify, noPut).summary())
	require.Equal(t, "200", v.send(notify, noList).summary(), "a stored rule may stay")
	require.Zero(t, v.outsideCalls.Load())

	v.s3("PUT", "/theirs/page", "x", "x-amz-acl", "public-read")
	v.admin("snapshot/add", `{"bucket":"theirs","name":"public"}`)
	v.s3("PUT", "/theirs/page", "y")
	v.expectAdmin(noACL, "200", "undo/restore", `{"bucket":"theirs","to":"public"}`)
	v.awaitJobs()
	require.Equal(t, "x", string(v.s3("GET", "/theirs/page", "").body))
	require.Equal(t, inproc.Denied, v.send(probe{target: "/theirs/page"}, testCaller{}).summary())
}

// A new standby accepts only the primary that it was created for, even if another bucket has
// credentials with all rights at the standby's site.
func TestAStandbyAcceptsOnlyItsOwnPrimary(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	pair := func(bucket, other string) string {
		return fmt.Sprintf(`{"bucket":%q,"endpoint":%q,"remote_bucket":%q,"access_key":%q,"secret_key":%q`, bucket, v.URL, other, v.root.Key, v.root.Secret)
	}
	v.admin("replicate/standby", pair("standby", "empty")+"}")
	claim := v.send(probe{via: viaREST, method: "POST", target: "/admin/v1/replicate/primary", body: pair("theirs", "standby") + `,"enable_versioning":true}`}, v.root)
	require.Contains(t, claim.body, "does not belong to this pair")
	v.admin("replicate/primary", pair("empty", "standby")+`,"enable_versioning":true}`)
	v.s3("PUT", "/empty/k", "x")
	v.admin("replicate/wait", `{"bucket":"empty"}`)
	v.s3("GET", "/standby/k", "")
}
