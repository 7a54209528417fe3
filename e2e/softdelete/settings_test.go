//go:build e2e

package softdelete

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/eventtest"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/object"
	"minikv/internal/ops"
)

func putPolicyFor(t *testing.T, c *s3.Client, bucket, effect, action string) {
	t.Helper()
	_, err := c.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: new(fmt.Sprintf(
		`{"Statement":{"Effect":%q,"Principal":"*","Action":%q,"Resource":["arn:aws:s3:::%s","arn:aws:s3:::%[3]s/*"]}}`, effect, action, bucket))})
	require.NoError(t, err)
}

func putExpiry(t *testing.T, c *s3.Client, bucket string, days int32) {
	t.Helper()
	_, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{}, Expiration: &types.LifecycleExpiration{Days: &days},
		}}},
	})
	require.NoError(t, err)
}

func putVersioningStatus(t *testing.T, c *s3.Client, bucket string, status types.BucketVersioningStatus) {
	t.Helper()
	_, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: status}})
	require.NoError(t, err)
}

// configOf summarizes a bucket's configuration as the effect of its policy, the days of its
// lifecycle rule and its versioning status, such as "deny 30d Enabled". Absent settings are
// omitted.
func configOf(t *testing.T, c *s3.Client, bucket string) string {
	t.Helper()
	var parts []string
	if p, err := c.GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: &bucket}); err == nil {
		parts = append(parts, map[bool]string{true: "deny", false: "allow"}[strings.Contains(*p.Policy, "Deny")])
	} else {
		harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchBucketPolicy")
	}
	if l, err := c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: &bucket}); err == nil {
		parts = append(parts, fmt.Sprint(*l.Rules[0].Expiration.Days, "d"))
	} else {
		harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchLifecycleConfiguration")
	}
	v, err := c.GetBucketVersioning(t.Context(), &s3.GetBucketVersioningInput{Bucket: &bucket})
	require.NoError(t, err)
	return strings.TrimSpace(strings.Join(append(parts, string(v.Status)), " "))
}

// TestRestoreRevertsBucketConfigChangedByAccessKey has a leaked access key change the configuration
// of several buckets. One point-in-time restore must revert those changes together with the
// objects, and list the settings that it cannot revert.
func TestRestoreRevertsBucketConfigChangedByAccessKey(t *testing.T) {
	t.Parallel()
	hook, hookServer := eventtest.StartWebhook(t)
	n := harness.Start(t, harness.Options{Args: []string{"--config", harness.WriteConfig(t, fmt.Sprintf(
		"reach.allow: 127.0.0.1\nnotify:\n  targets:\n    - {name: hook, type: webhook, url: %q, token: %s}\n", hookServer.URL, eventtest.HookToken))}})
	ctx, c, good := t.Context(), n.AWS(), map[string]string{"a": "a"}
	key, secret := addUser(t, n, "app", "AdministratorAccess")
	leaked := n.AWSAs(key, secret)
	for _, bucket := range []string{"gone", "denied", "quiet", "locked", "fixed"} {
		makeBucket(t, c, bucket, good)
	}
	putExpiry(t, c, "quiet", 900)
	putVersioningStatus(t, c, "quiet", types.BucketVersioningStatusEnabled)
	require.NoError(t, eventtest.PutRules(t, c, "quiet", true, eventtest.QueueRule(eventtest.QueueARN("hook"), "s3:ObjectCreated:*", "")))
	then := nextSecond(t)

	putPolicyFor(t, leaked, "gone", "Allow", "s3:*")
	putExpiry(t, leaked, "gone", 1)
	removeBucket(t, leaked, "gone")
	s3test.DeleteAll(t, leaked, "denied", "a")
	quota := harness.Command(t, map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": key, "MINIKV_SECRET_KEY": secret},
		"quota", "set", "denied", "--objects", "1")
	require.Zero(t, quota.Code, quota.Err)
	putPolicyFor(t, leaked, "denied", "Deny", "s3:*")
	putExpiry(t, leaked, "quiet", 1)
	putVersioningStatus(t, leaked, "quiet", types.BucketVersioningStatusSuspended)
	require.NoError(t, eventtest.PutRules(t, leaked, "quiet", true))
	s3test.DeleteAll(t, leaked, "locked", "a")
	putVersioningStatus(t, leaked, "locked", types.BucketVersioningStatusEnabled)
	_, err := leaked.PutObjectLockConfiguration(ctx, &s3.PutObjectLockConfigurationInput{Bucket: new("locked"), ObjectLockConfiguration: &types.ObjectLockConfiguration{
		ObjectLockEnabled: types.ObjectLockEnabledEnabled,
		Rule:              &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: types.ObjectLockRetentionModeCompliance, Years: new(int32(100))}},
	}})
	require.NoError(t, err)
	s3test.PutAll(t, leaked, "locked", map[string]string{"ransom": "pay"})
	putExpiry(t, leaked, "fixed", 1)
	putExpiry(t, c, "fixed", 30)
	damaged := nextSecond(t)
	n.Restart()

	require.Equal(t, "900d Enabled", configOf(t, c, object.Alias("quiet", then)))
	require.Equal(t, "1d Suspended", configOf(t, c, object.Alias("quiet", damaged)))
	require.Empty(t, configOf(t, c, object.Alias("gone", then)))
	resp, body := sendUnsigned(t, n, http.MethodGet, "/"+object.Alias("gone", then)+"?policy")
	require.Equal(t, http.StatusForbidden, resp.StatusCode, body)

	// Without --user or --key, a restore does not change the configuration of an existing bucket.
	operator.Run(t, n, 0, "undo", "restore", "quiet", "--to", then, "--yes")
	require.Equal(t, "1d Suspended", configOf(t, c, "quiet"))

	var got []string
	for _, s := range operator.RunJSON[ops.RestorePlan](t, n, "undo", "restore", "--to", then, "--user", "app").Settings {
		got = append(got, strings.TrimSpace(s.Bucket+" "+s.Setting+" "+strings.Join(strings.Fields(s.Remains + " . .")[:2], " ")))
	}
	require.Equal(t, []string{
		"denied policy . .", "denied quota . .", "fixed lifecycle somebody else", "gone policy . .", "gone lifecycle . .",
		"locked object-lock object lock", "locked versioning versioning cannot", "quiet lifecycle . .", "quiet notification . .", "quiet versioning . .",
	}, got)
	out := operator.Run(t, n, 8, "undo", "restore", "--to", then, "--key", key, "--yes")
	require.Contains(t, out, "not reverted: the setting lifecycle of fixed")
	for bucket, want := range map[string]string{"gone": "", "denied": "", "quiet": "900d Enabled", "locked": "Enabled", "fixed": "30d"} {
		require.Equal(t, want, configOf(t, c, bucket), bucket)
		require.Equal(t, good, bodiesOf(t, c, bucket), bucket)
	}
	s3test.PutAll(t, c, "denied", map[string]string{"b": "beyond the quota"})
	s3test.PutAll(t, c, "quiet", map[string]string{"b": "b"})
	harness.Eventually(t, time.Minute, "events arrive again", func() error {
		if len(hook.Messages()) == 0 {
			return fmt.Errorf("none has")
		}
		return nil
	})

	// The restored object has no retention period, and the locked version that the leaked key wrote
	// keeps its full retention period.
	head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: new("locked"), Key: new("a")})
	require.NoError(t, err)
	require.Nil(t, head.ObjectLockRetainUntilDate)
	versions, err := c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: new("locked"), Prefix: new("ransom")})
	require.NoError(t, err)
	head, err = c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: new("locked"), Key: new("ransom"), VersionId: versions.Versions[0].VersionId})
	require.NoError(t, err)
	require.Greater(t, head.ObjectLockRetainUntilDate.Year(), time.Now().Year()+98)

	// A restore that reverted a bucket's configuration can itself be undone.
	for _, job := range operator.RunJSON[ops.RestoreJobs](t, n, "undo", "jobs").Jobs[1:] {
		if job.Bucket == "quiet" {
			operator.Run(t, n, 0, "undo", "restore", "quiet", "--to", job.ID, "--key", "restore-"+job.ID, "--yes")
		}
	}
	require.Equal(t, "1d Suspended", configOf(t, c, "quiet"))
	operator.RequireIntact(t, n)
}

// TestRestoreOfBucketConfigNeedsPermissions checks that a restore reverts only the bucket settings
// that the user who runs it may change. A deleted bucket is restored with the configuration that it
// had at the target moment.
func TestRestoreOfBucketConfigNeedsPermissions(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	key, secret := addUser(t, n, "app", "readwrite")
	operator.Run(t, n, 0, "policy", "add", "helpdesk", harness.WriteConfig(t,
		`{"Statement":{"Effect":"Allow","Action":["undo:*","s3:ListBucket","s3:PutLifecycleConfiguration"],"Resource":"*"}}`))
	helpKey, helpSecret := addUser(t, n, "helen", "helpdesk")
	makeBucket(t, c, "photos", map[string]string{"a": "a"})
	then := nextSecond(t)
	putPolicyFor(t, n.AWSAs(key, secret), "photos", "Allow", "s3:GetObject")
	putExpiry(t, n.AWSAs(key, secret), "photos", 1)

	r := harness.Command(t, map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": helpKey, "MINIKV_SECRET_KEY": helpSecret},
		"undo", "restore", "photos", "--to", then, "--key", key, "--yes")
	require.Equal(t, 8, r.Code, r.Err)
	require.Contains(t, r.Out, "reverting it needs s3:DeleteBucketPolicy")
	require.Equal(t, "allow", configOf(t, c, "photos"))
	_, err := n.AWSAs(helpKey, helpSecret).GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: new(object.Alias("photos", then))})
	harness.RequireStatus(t, err, http.StatusForbidden, "AccessDenied")
	_, err = n.AWSAs(key, secret).GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: new(object.Alias("photos", then))})
	harness.RequireStatus(t, err, http.StatusForbidden, "AccessDenied")

	removeBucket(t, c, "photos")
	require.Contains(t, operator.Run(t, n, 0, "undelete", "photos"), "photos returns with a public policy")
	require.NotContains(t, operator.Run(t, n, 0, "undo", "restore", "photos", "--to", then, "--yes"), "public")
	require.Empty(t, configOf(t, c, "photos"))
}

// TestRestoreNamesBucketsThatStayPublic checks that a restore of one access key's changes never
// exits with 0 while a bucket is still public because of that key.
func TestRestoreNamesBucketsThatStayPublic(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--lifecycle.day", "1s"}})
	c := n.AWS()
	key, secret := addUser(t, n, "app", "readwrite")
	leaked := n.AWSAs(key, secret)
	for _, bucket := range []string{"removed", "edited", "expired"} {
		makeBucket(t, c, bucket, map[string]string{"a": "a"})
	}
	then := nextSecond(t)
	restore := func(code int, bucket string) string {
		return operator.Run(t, n, code, "undo", "restore", bucket, "--to", then, "--key", key, "--yes")
	}
	// Root overwrites the policy that the leaked key set with a similar one.
	for _, bucket := range []string{"removed", "edited"} {
		putPolicyFor(t, leaked, bucket, "Allow", "s3:GetObject")
		putPolicyFor(t, c, bucket, "Allow", "s3:Get*")
	}
	_, err := leaked.DeleteBucketPolicy(t.Context(), &s3.DeleteBucketPolicyInput{Bucket: new("removed")})
	require.NoError(t, err)
	restore(0, "removed")
	require.Empty(t, configOf(t, c, "removed"))
	putPolicyFor(t, leaked, "edited", "Deny", "s3:PutObjectTagging")
	require.Contains(t, restore(8, "edited"), "left it public")
	require.Equal(t, "deny", configOf(t, c, "edited"))

	_, err = leaked.CreateBucket(t.Context(), &s3.CreateBucketInput{
		Bucket: new("created"), ACL: types.BucketCannedACLPublicReadWrite, ObjectOwnership: types.ObjectOwnershipObjectWriter,
	})
	require.NoError(t, err)
	s3test.PutAll(t, leaked, "created", map[string]string{"a": "a"})
	require.Contains(t, restore(8, "created"), "stays public")

	putPolicyFor(t, leaked, "expired", "Allow", "s3:GetObject")
	putExpiry(t, leaked, "expired", 1)
	harness.Eventually(t, time.Minute, "the rule empties the bucket", func() error {
		_, err := leaked.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: new("expired")})
		return err
	})
	require.Contains(t, operator.Run(t, n, 8, "undelete", "expired", "--key", key, "--yes"), "--lifecycle")
	operator.Run(t, n, 0, "undelete", "expired", "--lifecycle", "--yes")
	require.Empty(t, configOf(t, c, "expired"))
	require.Equal(t, []string{"a"}, harness.ListKeys(t, c, "expired"))
}

// TestRestoreWithUnmatchedFilterListsCallers checks that if --user, --key or --lifecycle matches no
// change, the command lists the callers that did make changes.
func TestRestoreWithUnmatchedFilterListsCallers(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--lifecycle.day", "1s"}})
	c := n.AWS()
	key, secret := addUser(t, n, "app", "readwrite")
	makeBucket(t, c, "photos", map[string]string{"by-app": "", "by-root": "", "by-rule": ""})
	then := nextSecond(t)
	s3test.DeleteAll(t, n.AWSAs(key, secret), "photos", "by-app")
	s3test.DeleteAll(t, c, "photos", "by-root")
	putExpiry(t, n.AWSAs(key, secret), "photos", 1)
	harness.Eventually(t, time.Minute, "the rule empties the bucket", func() error {
		if left := harness.ListKeys(t, c, "photos"); len(left) > 0 {
			return fmt.Errorf("it has %q", left)
		}
		return nil
	})
	require.Regexp(t, "by-rule\t.*\tlifecycle\n", operator.Run(t, n, 0, "undo", "ls", "photos"))
	require.Contains(t, operator.Run(t, n, 0, "undelete", "photos", "--lifecycle"), "still has lifecycle rules")
	_, err := n.AWSAs(key, secret).DeleteBucketLifecycle(t.Context(), &s3.DeleteBucketLifecycleInput{Bucket: new("photos")})
	require.NoError(t, err)

	for _, args := range []string{
		"undo restore photos --user nosuch --yes --to " + then, "undo restore --key app --yes --to " + then,
		"undo restore photos --key app --to " + then, "undelete photos --user ap --yes",
	} {
		out := operator.Run(t, n, 8, strings.Fields(args)...)
		for _, caller := range []string{"--key " + key + ", or --user app:", "--key " + harness.RootUser + ", or --user root\n", "  --lifecycle\n"} {
			require.Contains(t, out, caller, args)
		}
	}
	var jobs ops.RestoreJobs
	require.NoError(t, json.Unmarshal([]byte(n.Ask(t, "undo", "restore", "photos/by-app", "--to", then, "--lifecycle", "--yes", "--json").Out), &jobs))
	require.True(t, jobs.Unmatched)
	require.Len(t, jobs.Callers, 1)
	require.Empty(t, harness.ListKeys(t, c, "photos"))
	operator.Run(t, n, 1, "undelete", "photos", "--lifecycle", "--user", "app")

	// The access key has removed its lifecycle rule again, but the restore still points out the
	// objects that the rule deleted.
	require.Contains(t, operator.Run(t, n, 8, "undo", "restore", "photos", "--to", then, "--key", key, "--yes"), "repeat the command with --lifecycle")
	operator.Run(t, n, 0, "undo", "restore", "photos", "--to", then, "--lifecycle", "--yes")
	require.Equal(t, []string{"by-app", "by-rule"}, harness.ListKeys(t, c, "photos"))
	operator.Run(t, n, 0, "undo", "restore", "photos", "--to", then, "--user", "root", "--yes")
	require.Equal(t, []string{"by-app", "by-root", "by-rule"}, harness.ListKeys(t, c, "photos"))
}

// A leaked key can open a bucket, so that its thief goes on without credentials. The restore of
// that key's changes must not report success then.
func TestRestoreNamesAnonymousChanges(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	key, secret := addUser(t, n, "app", "readwrite")
	cases := []struct {
		bucket, method, key string
		exitCode            int
	}{
		{"read", http.MethodGet, "a", 0},
		{"deleted", http.MethodDelete, "a", 8},
		{"overwritten", http.MethodPut, "a", 8},
		{"added", http.MethodPut, "b", 8},
	}
	for _, c := range cases {
		makeBucket(t, n.AWS(), c.bucket, map[string]string{"a": "a"})
	}
	then := nextSecond(t)
	for _, c := range cases {
		putPolicyFor(t, n.AWSAs(key, secret), c.bucket, "Allow", "s3:*Object")
		response, body := sendUnsigned(t, n, c.method, "/"+c.bucket+"/"+c.key)
		require.Less(t, response.StatusCode, 300, body)

		out := operator.Run(t, n, c.exitCode, "undo", "restore", c.bucket, "--to", then, "--user", "app", "--yes")
		require.Equal(t, c.exitCode != 0, strings.Contains(out, "anonymous"), out)
		require.Empty(t, configOf(t, n.AWS(), c.bucket))

		operator.Run(t, n, 0, "undo", "restore", c.bucket, "--to", then, "--yes")
		require.Equal(t, []string{"a"}, harness.ListKeys(t, n.AWS(), c.bucket))
		require.Equal(t, "a", string(harness.Get(t, n.AWS(), c.bucket, "a")))
	}
}
