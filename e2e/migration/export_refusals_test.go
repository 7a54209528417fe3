//go:build e2e

package migration

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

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
