//go:build e2e && long

package migration

import (
	"crypto/md5"
	"encoding/base64"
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
