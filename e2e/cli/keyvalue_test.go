//go:build e2e

package cli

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
)

// keyInfo is a line of the JSON output of a key-value command.
type keyInfo struct{ Revision, Expires, Version string }

// key runs a key-value command on the bucket photos, and returns its first result.
func (s shell) key(line string, args ...string) (info keyInfo) {
	s.t.Helper()
	out := s.run(0, line, append(args, "--bucket=photos", "--json")...).Out
	require.NoError(s.t, json.NewDecoder(strings.NewReader(out)).Decode(&info))
	return info
}

func (s shell) awaitKeys(want ...string) {
	harness.Eventually(s.t, time.Minute, "keys expire", func() error {
		if got := s.keys("photos"); fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("the keys are %q", got)
		}
		return nil
	})
}

func TestRevisionsTellEqualValuesApart(t *testing.T) {
	s := start(t)
	last := ""
	next := func(revision string) string {
		t.Helper()
		require.Len(t, revision, 24)
		require.Greater(t, revision, last)
		require.Equal(t, revision, s.key("range").Revision)
		require.Equal(t, revision, s.key("get k --output", t.TempDir()+"/k").Revision)
		last = revision
		return revision
	}
	stale := next(s.key("put k A").Revision)
	next(s.key("put k B --if-revision", stale).Revision)
	next(s.key("put k A").Revision)
	require.Contains(t, s.run(4, "put k C --bucket photos --if-revision", stale).Err, "another revision")
	s.run(4, "delete k --bucket photos --if-revision", stale)
	guarded := `[{"op":"put","key":"other","value":"x"},{"op":"get","key":"k","if_revision":%q}]`
	s.run(4, "batch --bucket photos --file", harness.WriteConfig(t, fmt.Sprintf(guarded, stale)))
	require.Equal(t, []string{"k"}, s.keys("photos"))

	s.run(0, "delete k --bucket photos --if-revision", strings.ToUpper(last))
	s.run(3, "put k C --bucket photos --if-revision", last)
	s.run(3, "delete k --bucket photos --if-revision", last)
	s.run(0, "undelete photos --yes")
	next(s.key("range").Revision)
	s.Restart()
	require.Equal(t, last, s.key("range").Revision)
	next(s.key("batch --file", harness.WriteConfig(t, `[{"op":"put","key":"k","value":"A"}]`)).Revision)
	s.put("photos", "k")
	next(s.key("range").Revision)

	for _, bad := range []string{"0", "null", stale + "00"} {
		require.Contains(t, s.run(1, "put k C --bucket photos --if-revision", bad).Err, "24 hexadecimal digits")
	}
	s.run(2, "put k C --bucket photos --if-revision=")
	s.run(2, "put k C --bucket=")
	s.run(2, "put k C --file k")
	s.run(2, "put k -")
	s.run(3, "put k C --bucket missing")
	require.Empty(t, s.keys("minikv"))
}

func TestTheMoverKeepsRevisions(t *testing.T) {
	s := start(t)
	revision := s.key("put k", strings.Repeat("x", 3000)).Revision
	harness.AwaitMetric(t, s.Node, "minikv_meta_inline_objects", 0)
	s.key("put k y --if-revision", revision)
}

func TestLeasesEndUnlessTheyAreRenewed(t *testing.T) {
	s := start(t)
	lease := s.key("put renewed x --ttl 1h")
	s.key("put renewed x --if-revision", lease.Revision)
	require.Empty(t, s.key("range").Expires)
	batch := `[{"op":"put","key":"a","value":"x","ttl":"1s"},{"op":"put","key":"b","value":"x"}]`
	require.NotEmpty(t, s.key("batch --file", harness.WriteConfig(t, batch)).Expires)
	require.NotEmpty(t, s.key("put c x --ttl 1s").Expires)
	s.Restart()
	s.awaitKeys("b", "renewed")

	for _, bad := range []string{`"put","value":"x","ttl":"0s"`, `"put","value":"x","ttl":""`, `"put","value":"x","ttl":5`, `"delete","ttl":"1h"`} {
		r := s.run(1, "batch --bucket photos --file", harness.WriteConfig(t, `[{"key":"b","op":`+bad+`}]`))
		require.Contains(t, r.Err, "ttl")
	}
}

func TestATTLKeepsALockedVersion(t *testing.T) {
	s := start(t)
	s.run(0, "rb photos")
	_, err := s.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("photos"), ObjectLockEnabledForBucket: new(true)})
	require.NoError(t, err)
	retention := &types.DefaultRetention{Mode: types.ObjectLockRetentionModeCompliance, Days: new(int32(1))}
	_, err = s.AWS().PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{
		Bucket:                  new("photos"),
		ObjectLockConfiguration: &types.ObjectLockConfiguration{ObjectLockEnabled: "Enabled", Rule: &types.ObjectLockRule{DefaultRetention: retention}},
	})
	require.NoError(t, err)
	versions := map[string]string{
		"a": s.key("put a kept --ttl 1s").Version,
		"b": s.key("batch --file", harness.WriteConfig(t, `[{"op":"put","key":"b","value":"kept","ttl":"1s"}]`)).Revision,
	}
	s.awaitKeys()
	for key, version := range versions {
		s.run(6, "delete --bucket photos --version", version, key)
		s.run(6, "batch --bucket photos --file", harness.WriteConfig(t, fmt.Sprintf(`[{"op":"delete","key":%q,"version":%q}]`, key, version)))
		require.Equal(t, "kept", s.run(0, "get --bucket photos --version", version, key).Out)
	}
}

func TestKeysObeyTheQuotaAndEncryptionOfTheirBucket(t *testing.T) {
	s := start(t)
	s.run(0, "kms add invoices")
	rule := types.ServerSideEncryptionRule{ApplyServerSideEncryptionByDefault: &types.ServerSideEncryptionByDefault{
		SSEAlgorithm: types.ServerSideEncryptionAwsKms, KMSMasterKeyID: new("invoices"),
	}}
	_, err := s.AWS().PutBucketEncryption(t.Context(), &s3.PutBucketEncryptionInput{
		Bucket: new("photos"), ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{Rules: []types.ServerSideEncryptionRule{rule}},
	})
	require.NoError(t, err)
	batch := harness.WriteConfig(t, `[{"op":"put","key":"b","value":"secret"}]`)
	s.key("put a secret")
	s.key("batch --file", batch)
	ann := s.asUser("ann", `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`)
	for _, key := range []string{"a", "b"} {
		head, err := s.AWS().HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("photos"), Key: &key})
		require.NoError(t, err)
		require.Equal(t, types.ServerSideEncryptionAwsKms, head.ServerSideEncryption)
		require.Equal(t, "secret", s.run(0, "get --bucket photos", key).Out)
		ann.run(6, "get --bucket photos", key)
	}
	ann.run(6, "batch --bucket photos --file", batch)
	require.NotContains(t, ann.run(0, "range --values --bucket photos").Out, "secret")

	harness.RESTAsRoot(t, s.Node, http.MethodPost, "/admin/v1/usage/PutQuota", `{"BucketName":"photos","Objects":2}`)
	s.run(7, "put c x --bucket photos")
	s.run(7, "batch --bucket photos --file", harness.WriteConfig(t, `[{"op":"put","key":"c","value":"x"}]`))
}

func TestAWatchHasTheRevisionsOfPuts(t *testing.T) {
	s := start(t)
	watch := func(after string) string {
		return harness.RESTAsRoot(t, s.Node, http.MethodGet, "/watch?bucket=photos&follow=false"+after, "")
	}
	var id string
	_, err := fmt.Sscanf(watch(""), "id: %s", &id)
	require.NoError(t, err)
	revision := s.key("put k x").Revision
	require.Contains(t, watch("&after="+id), `"revision":"`+revision+`"`)
}
