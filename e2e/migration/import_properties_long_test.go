//go:build e2e && long

package migration

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/minio/minioadmin"
)

func TestImportOfProperties(t *testing.T) {
	t.Parallel()
	s := storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}})}
	run := func(name string, test func(t *testing.T, there, here rawClient)) {
		t.Run(name, func(t *testing.T) { test(t, rawClient{t, s.from}, rawClient{t, s.to}) })
	}
	day := time.Now().Add(24 * time.Hour).Truncate(time.Second).UTC()

	run("objects follow the source until a client changes them", func(t *testing.T, there, here rawClient) {
		there.put("objects", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		there.put("objects/a", "a", "X-Amz-Tagging", "k=1", "X-Amz-Acl", "public-read", "Expires", "0", encryptHeader, "AES256")
		there.put("objects/b", "b", "X-Amz-Grant-Read-Acp", `uri="http://acs.amazonaws.com/groups/global/AllUsers"`)
		const args = "--bucket objects --versions"
		s.imports(t, args)
		require.Equal(t, "0", here.header("objects/a", "Expires"))
		require.Equal(t, "AES256", here.header("objects/a", encryptHeader))
		require.Contains(t, here.get("objects/a?acl"), "AllUsers")
		require.Contains(t, here.get("objects/b?acl"), "READ_ACP")
		for i, hold := range []string{"ON", "OFF"} {
			there.put("objects/a?tagging", tagDocument(hold))
			there.put("objects/a?acl", "", "X-Amz-Acl", []string{"private", "public-read"}[i])
			there.put("objects/a?legal-hold", "<LegalHold><Status>"+hold+"</Status></LegalHold>")
			there.put("objects/a?retention", retentionDocument(day.Add(-time.Duration(i)*time.Hour)), "X-Amz-Bypass-Governance-Retention", "true")
			s.imports(t, args+" --verify", "tags", "acl", "retention", "legal-hold")
			require.Zero(t, s.imports(t, args).Buckets[0].Copied)
			for _, query := range []string{"tagging", "acl", "legal-hold", "retention"} {
				require.Equal(t, there.get("objects/a?"+query), here.get("objects/a?"+query))
			}
		}
		here.put("objects/a?tagging", tagDocument("client"))
		s.imports(t, args, "tags")
		require.Contains(t, here.get("objects/a?tagging"), "client")
		s.imports(t, args+" --overwrite")
		require.Contains(t, here.get("objects/a?tagging"), "OFF")
	})

	run("replaced metadata", func(t *testing.T, there, here rawClient) {
		there.put("metadata", "")
		there.put("metadata/a", "a", "X-Amz-Meta-State", "draft")
		s.imports(t, "--bucket metadata")
		there.put("metadata/a", "a", "X-Amz-Meta-State", "final", "Content-Type", "text/html", "X-Amz-Storage-Class", "STANDARD_IA")
		s.imports(t, "--bucket metadata --verify", "metadata", "headers", "storage-class")
		s.imports(t, "--bucket metadata")
		require.Equal(t, "final", here.header("metadata/a", "X-Amz-Meta-State"))
		require.Equal(t, "text/html", here.header("metadata/a", "Content-Type"))
	})

	run("settings follow the source until somebody changes them", func(t *testing.T, there, here rawClient) {
		there.put("settings", "", "X-Amz-Acl", "log-delivery-write")
		there.put("settings/a", "a", "X-Amz-Acl", "public-read")
		for _, d := range settingsOf("settings") {
			there.put("settings?"+d[0], d[1])
		}
		require.Zero(t, s.from.CLI(t, "quota", "set", "settings", "1GiB", "--objects", "77").Code)
		require.Zero(t, s.from.CLI(t, "storage", "set", "settings", "--class", "STANDARD_IA", "--compress", "on", "--code", "replicas").Code)
		s.imports(t, "--bucket settings")
		require.Equal(t, s.from.CLI(t, "storage", "show", "settings"), s.to.CLI(t, "storage", "show", "settings"))
		for _, d := range settingsOf("settings") {
			require.Equal(t, there.get("settings?"+d[0]), here.get("settings?"+d[0]))
		}
		require.Contains(t, here.get("settings/a?acl"), "AllUsers")
		require.Contains(t, here.get("settings?acl"), "LogDelivery")
		var quota struct{ Size, Objects int }
		require.NoError(t, operator.MinIOAdmin(s.to).Do(t.Context(), minioadmin.Call{Method: "GET", Path: "get-bucket-quota", Query: url.Values{"bucket": {"settings"}}}, &quota))
		require.Equal(t, []int{1 << 30, 77}, []int{quota.Size, quota.Objects})

		there.do("DELETE", "settings?policy", "")
		there.put("settings?logging", "<BucketLoggingStatus/>")
		there.put("settings?tagging", tagDocument("source"))
		here.put("settings?tagging", tagDocument("here"))
		here.do("DELETE", "settings?website", "")
		s.imports(t, "--bucket settings --verify", "bucket-tags", "website", "logging", "policy")
		s.imports(t, "--bucket settings --overwrite", "bucket-tags", "website")
		require.Contains(t, here.get("settings?policy"), "404")
		require.Contains(t, here.get("settings?website"), "404")
		require.Contains(t, here.get("settings?tagging"), "here")
		require.True(t, s.imports(t, "--bucket settings --accept-loss bucket-tags,website", "bucket-tags", "website").Equal)
		require.Equal(t, 2, s.run(t, "import", "--from", s.from.S3, "--accept-loss", "nothing").Code)
	})

	run("buckets that are here", func(t *testing.T, there, here rawClient) {
		there.put("open", "")
		there.put("open/a", "a")
		there.put("open?policy", bucketPolicyOf("Allow", "GetObject", "open"))
		here.put("prepared", "")
		here.put("prepared?policy", bucketPolicyOf("Deny", "DeleteObject", "prepared"))
		r := s.run(t, "import", "--from", s.from.S3, "--bucket", "open=prepared")
		require.Equal(t, 8, r.Code)
		require.Contains(t, r.Out, "not copied: prepared: policy: ")
		require.Contains(t, r.Err, "--accept-loss policy")
		require.Contains(t, here.get("prepared?policy"), "Deny")

		here.put("used", "")
		here.put("used?versioning", versioningOn)
		here.put("used/own", "own")
		here.do("DELETE", "used/own", "")
		s.imports(t, "--bucket open=used", "policy")
		require.Contains(t, here.get("used?policy"), "404")
	})

	run("a policy that denies writes comes after the objects", func(t *testing.T, there, here rawClient) {
		there.put("archive", "")
		there.put("archive/a", "a", "X-Amz-Acl", "public-read")
		there.put("archive?policy", bucketPolicyOf("Deny", "PutObject", "archive"))
		s.imports(t, "--bucket archive=renamed")
		require.Contains(t, here.get("renamed/a?acl"), "AllUsers")
		resp, _ := here.try("PUT", "renamed/b", "b")
		require.Equal(t, http.StatusForbidden, resp.StatusCode)
	})

	run("versions", func(t *testing.T, there, here rawClient) {
		there.put("versions", "")
		there.put("versions?versioning", versioningOn)
		there.put("versions/a", "1", encryptHeader, "aws:kms")
		s.imports(t, "--bucket versions=single")
		there.put("versions/a", "2", encryptHeader, "aws:kms")
		s.imports(t, "--bucket versions", "versions")
		s.imports(t, "--bucket versions --versions")
		require.Len(t, versionsOf(t, s.to, "versions"), 2)

		marker := there.do("DELETE", "versions/a", "").Get("X-Amz-Version-Id")
		s.imports(t, "--bucket versions --versions")
		require.Contains(t, here.get("versions/a"), "404")
		there.do("DELETE", "versions/a?versionId="+marker, "")
		s.imports(t, "--bucket versions --versions")
		require.Equal(t, "2", here.get("versions/a"))
		require.Len(t, versionsOf(t, s.to, "versions"), 2)

		there.do("DELETE", "versions/a?versionId="+there.header("versions/a", "X-Amz-Version-Id"), "")
		s.imports(t, "--bucket versions --versions --delete")
		require.Equal(t, "1", here.get("versions/a"))
		require.Len(t, versionsOf(t, s.to, "versions"), 1)

		// A client at the destination deletes the key.
		here.do("DELETE", "versions/a", "")
		require.EqualValues(t, 1, s.report(t, 8, "import", "--from", s.from.S3, "--bucket", "versions", "--versions").Buckets[0].Changed)
	})

	run("KMS keys", func(t *testing.T, there, here rawClient) {
		require.Zero(t, s.from.CLI(t, "kms", "add", "k1").Code)
		there.put("keys", "")
		there.put("keys/older", "than the default")
		there.put("keys?encryption", strings.Replace(settingsOf("")[4][1], "AES256</SSEAlgorithm>", "aws:kms</SSEAlgorithm><KMSMasterKeyID>k1</KMSMasterKeyID>", 1))
		there.put("keys/a", "a")
		s.imports(t, "--bucket keys")
		require.Contains(t, here.header("keys/a", kmsKeyHeader), ":key/")
		require.Contains(t, here.get("keys?encryption"), "k1")
	})

	run("what the credentials cannot read", func(t *testing.T, there, here rawClient) {
		there.put("unread", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		there.put("unread/a", "a", "X-Amz-Tagging", "k=1", holdHeader, "ON")
		policy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Resource":["arn:aws:s3:::*"],"Action":["s3:GetObject","s3:List*","s3:GetBucket*","s3:Get*Configuration"]},` +
			`{"Effect":"Deny","Resource":["arn:aws:s3:::*"],"Action":["s3:GetObjectTagging","s3:GetObjectVersionTagging"]}]}`
		adminCall(t, s.from, "add-canned-policy?name=reading", []byte(policy))
		addUser(t, s.from, "reader", "reader-secret")
		adminCall(t, s.from, "set-user-or-group-policy?policyName=reading&userOrGroup=reader", nil)
		s.imports(t, "--bucket unread --from-access-key reader --from-secret-key reader-secret", "tags", "acl", "retention", "legal-hold")
		s.imports(t, "--bucket unread")
		require.Equal(t, "ON", here.header("unread/a", holdHeader))
		require.Equal(t, there.get("unread/a?tagging"), here.get("unread/a?tagging"))
	})

	run("folders", func(t *testing.T, there, here rawClient) {
		there.put("folder", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		there.put("folder/a", "a", "X-Amz-Acl", "public-read", encryptHeader, "aws:kms")
		there.put("folder?website", settingsOf("")[2][1])
		dir, out := t.TempDir(), storePair{s.to, s.from}
		require.Zero(t, out.imports(t, "export --bucket folder --to "+dir, "encryption").Buckets[0].Copied)
		out.imports(t, "export --bucket folder --accept-loss encryption --to "+dir, "encryption")
		there.put("folder/a?retention", retentionDocument(day))
		require.Zero(t, out.imports(t, "export --bucket folder --accept-loss encryption --to "+dir, "encryption").Buckets[0].Copied)
		s.imports(t, "import --from "+dir)
		for _, path := range []string{"?website", "?object-lock", "/a?retention", "/a?acl", "/a"} {
			require.Equal(t, there.get("folder"+path), here.get("folder"+path))
		}
		require.Equal(t, "aws:kms", here.header("folder/a", encryptHeader))

		file := filepath.Join(dir, "folder", "a")
		was, err := os.Stat(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, []byte("X"), 0o600))
		require.NoError(t, os.Chtimes(file, was.ModTime(), was.ModTime()))
		for _, r := range []harness.Ran{
			s.run(t, "import", "--from", dir, "--bucket", "folder=damaged"),
			out.run(t, "export", "--to", dir, "--bucket", "folder", "--verify", "--accept-loss", "encryption"),
		} {
			require.Equal(t, 8, r.Code)
			require.Contains(t, r.Out, "is damaged")
		}
		require.Contains(t, here.get("damaged/a"), "404")
	})

	run("read-through", func(t *testing.T, there, here rawClient) {
		there.put("through", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		there.put("through/a", "old")
		there.put("through/a", "a", "X-Amz-Acl", "public-read", holdHeader, "ON")
		there.put("through/b", "b", encryptHeader, "AES256")
		there.put("through?website", settingsOf("")[2][1])
		env := s.env()
		env["MINIKV_ENDPOINT"] = s.to.REST
		for range 2 {
			r := harness.Command(t, env, "import", "--from", s.from.S3, "--bucket", "through", "--read-through")
			require.Equal(t, 8, r.Code, r.Out+r.Err)
			require.Contains(t, r.Out, "not copied: through: versions: ")
			require.Contains(t, r.Err, "--accept-loss versions\n")
		}
		require.Equal(t, there.get("through?website"), here.get("through?website"))
		require.Equal(t, "ON", here.header("through/a", holdHeader))
		require.Contains(t, here.get("through/a?acl"), "AllUsers")
		require.Equal(t, "AES256", here.header("through/b", encryptHeader))
		require.Len(t, versionsOf(t, s.to, "through"), 2, "no unencrypted version stays")
		r := s.to.CLI(t, "origin", "end", "through")
		require.Equal(t, 8, r.Code)
		require.NotContains(t, r.Err, "acl")
		require.Zero(t, harness.Command(t, env, "import", "--from", s.from.S3, "--bucket", "through", "--read-through", "--accept-loss", "versions").Code)
		require.Zero(t, s.to.CLI(t, "origin", "end", "through").Code)
	})

	run("a tar file is not stored in place of its contents", func(t *testing.T, there, _ rawClient) {
		there.put("snowball", "")
		resp, _ := there.try("PUT", "snowball/a.tar", "tar", "X-Amz-Meta-Snowball-Auto-Extract", "true")
		require.Equal(t, http.StatusNotImplemented, resp.StatusCode)
	})
}

// TestImportOfSettingsFromMinIO covers lifecycle rules that only MinIO accepts, MinIO's different
// meaning of bucket policies, and an export to a MinIO server that cannot encrypt.
func TestImportOfSettingsFromMinIO(t *testing.T) {
	t.Parallel()
	s := storePair{harness.StartMinIO(t), harness.Start(t, harness.Options{})}
	there, here := rawClient{t, s.from}, rawClient{t, s.to}
	// Proxies replace the Server header, so that the import cannot use it to recognize MinIO or
	// minikv.
	for _, n := range []**harness.Node{&s.from, &s.to} {
		target, err := url.Parse((*n).S3)
		require.NoError(t, err)
		proxy := httputil.NewSingleHostReverseProxy(target)
		proxy.ModifyResponse = func(r *http.Response) error { r.Header.Set("Server", "nginx"); return nil }
		server := httptest.NewServer(proxy)
		t.Cleanup(server.Close)
		*n = &harness.Node{S3: server.URL}
	}
	there.put("rules", "")
	there.put("rules/a", "a")
	there.put("rules?policy", bucketPolicyOf("Deny", "GetObject", "rules"))
	rule := func(id, action string) types.LifecycleRule {
		r := types.LifecycleRule{ID: &id, Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: &id}}
		if action == "newer" {
			r.NoncurrentVersionExpiration = &types.NoncurrentVersionExpiration{NewerNoncurrentVersions: new(int32(3))}
		} else {
			r.Expiration = &types.LifecycleExpiration{Days: new(int32(30))}
		}
		return r
	}
	_, err := there.n.AWS().PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: new("rules"), LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{rule("foreign", "newer"), rule("usual", "")}},
	})
	require.NoError(t, err)
	for range 2 {
		require.Contains(t, s.imports(t, "--bucket rules", "lifecycle").Losses[0].Reason, `id "foreign"`)
	}
	there.do("DELETE", "rules?lifecycle", "")
	require.Contains(t, here.get("rules?lifecycle"), "usual")
	s.imports(t, "--bucket rules")
	require.Contains(t, here.get("rules?lifecycle"), "404")
	require.Contains(t, here.get("rules?policy"), "Anonymous")
	require.Equal(t, "a", here.get("rules/a"))

	here.put("secret", "")
	here.put("secret/a", "a", encryptHeader, "AES256", "X-Amz-Acl", "public-read", "X-Amz-Storage-Class", "STANDARD_IA")
	args := "export --bucket secret --to " + s.from.S3
	s.imports(t, args, "encryption")
	require.Contains(t, there.get("secret/a"), "404")
	for _, copied := range []int64{1, 0} {
		m := s.imports(t, args+" --accept-loss encryption,acl,storage-class", "storage-class", "encryption", "acl")
		require.Equal(t, copied, m.Buckets[0].Copied)
	}
}
