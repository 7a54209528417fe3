//go:build e2e

package migration

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// If the export copied only the versions before the one that fails, the target would serve outdated
// and deleted objects.
func TestExportCopiesNoVersionOfAKeyThatItCannotFinish(t *testing.T) {
	t.Parallel()
	s := storePair{harness.StartMinIO(t), harness.Start(t, harness.Options{Args: []string{"--customer-keys-plaintext"}})}
	there, here := rawClient{t, s.from}, rawClient{t, s.to}
	customerKey := []byte(strings.Repeat("k", 32))
	sum := md5.Sum(customerKey)
	const customer = "X-Amz-Server-Side-Encryption-Customer-"
	require.Zero(t, s.to.CLI(t, "kms", "add", "retired").Code)
	for bucket, header := range map[string][]string{
		"target-cannot-encrypt": {encryptHeader, "AES256"},
		"disabled-key":          {encryptHeader, "aws:kms", kmsKeyHeader, "retired"},
		"customer-key": {
			customer + "Algorithm", "AES256", customer + "Key", base64.StdEncoding.EncodeToString(customerKey),
			customer + "Key-Md5", base64.StdEncoding.EncodeToString(sum[:]),
		},
	} {
		here.put(bucket, "")
		here.put(bucket+"?versioning", versioningOn)
		for _, path := range []string{bucket + "/replaced", bucket + "/deleted"} {
			here.put(path, "old")
			here.put(path, "")
			here.put(path, "secret", header...)
		}
		here.put(bucket+"/replaced", "new")
		here.do("DELETE", bucket+"/deleted", "")
		export := "export --bucket " + bucket + " --to " + s.from.S3
		s.imports(t, export, "versions")
		if bucket == "disabled-key" {
			require.Zero(t, s.to.CLI(t, "kms", "disable", "retired").Code)
			export += " --accept-loss encryption,kms-key"
		}

		r := s.run(t, strings.Fields(export+" --versions")...)
		require.Equal(t, 8, r.Code, "%s%s", r.Out, r.Err)
		require.Equal(t, "new", there.get(bucket+"/replaced"))
		require.Equal(t, "404 Not Found", there.get(bucket+"/deleted"))
		require.Contains(t, r.Out+r.Err, "failed: "+bucket+"/replaced: no version was copied")
	}
}

// The export cannot know beforehand that the target will refuse a write.
func TestExportSaysThatAFailureLeftAnOlderVersionCurrent(t *testing.T) {
	t.Parallel()
	s := storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})}
	there, here := rawClient{t, s.from}, rawClient{t, s.to}
	for _, side := range []rawClient{there, here} {
		side.put("refusing", "")
		side.put("refusing?versioning", versioningOn)
	}
	here.put("refusing/a", "deleted")
	here.do("DELETE", "refusing/a", "")
	there.put("refusing?policy", bucketPolicyOf("Deny", "DeleteObject", "refusing"))
	export := []string{"export", "--versions", "--bucket", "refusing", "--to", s.from.S3}
	r := s.run(t, export...)
	require.Equal(t, 8, r.Code, "%s%s", r.Out, r.Err)
	require.Contains(t, r.Out+r.Err, "failed: refusing/a: an older version is current in the target")

	there.do("DELETE", "refusing?policy", "")
	s.report(t, 0, export...)
	require.Equal(t, versionsOf(t, s.to, "refusing"), versionsOf(t, s.from, "refusing"))
}

// A denied key says nothing about whether the target can encrypt other keys.
func TestExportEncryptsWhereOnlySomeKeysMayBeWritten(t *testing.T) {
	t.Parallel()
	s := storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})}
	there, here := rawClient{t, s.from}, rawClient{t, s.to}
	there.put("shared", "")
	there.put("shared?policy", fmt.Sprintf(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","NotResource":%q}]}`,
		"arn:aws:s3:::shared/team/*"))
	here.put("shared", "")
	here.put("shared/denied", "a", encryptHeader, "AES256")
	here.put("shared/team/allowed", "b", encryptHeader, "AES256")
	s.report(t, 8, "export", "--bucket", "shared", "--to", s.from.S3, "--parallel", "1", "--accept-loss", "encryption")
	require.Equal(t, "AES256", there.header("shared/team/allowed", encryptHeader))
}
