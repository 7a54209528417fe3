//go:build e2e

package migration

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestReadThroughNamesLosses checks that a property that read-through does not copy is reported
// with exit code 8, also after a restart. minikv origin end must succeed only after the operator
// has accepted that loss.
func TestReadThroughNamesLosses(t *testing.T) {
	t.Parallel()
	there := harness.Start(t, harness.Options{})
	here := harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}})
	old, photos := there.AWS(), aws.String("photos")
	_, err := old.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: photos})
	require.NoError(t, err)
	run := func(code int, args ...string) string {
		t.Helper()
		r := harness.Command(t, map[string]string{
			"MINIKV_ENDPOINT": here.REST, "MINIKV_S3_ENDPOINT": here.S3, "MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword,
			"AWS_ACCESS_KEY_ID": harness.RootUser, "AWS_SECRET_ACCESS_KEY": harness.RootPassword,
		}, args...)
		require.Equal(t, code, r.Code, "%s%s", r.Out, r.Err)
		return r.Out + r.Err
	}
	require.Contains(t, run(2, "import", "--read-through", "--from", here.S3, "--endpoint", there.S3), "belongs to another store")
	run(0, "import", "--read-through", "--from", there.S3, "--bucket", "photos")
	_, err = old.PutObject(t.Context(), &s3.PutObjectInput{Bucket: photos, Key: aws.String("a"), Body: strings.NewReader("a"), ACL: types.ObjectCannedACLPublicRead})
	require.NoError(t, err)
	require.Contains(t, run(8, "origin", "copy", "photos"), "not copied: photos: acl: it grants access to others")
	here.Restart()
	run(8, "origin", "copy", "photos", "--accept-loss", "tags")
	run(0, "origin", "copy", "photos", "--accept-loss", "acl")
	require.Contains(t, run(8, "origin", "end", "photos"), "--accept-loss acl")
	require.Contains(t, run(0, "origin", "list"), "photos")
	run(2, "origin", "end", "photos", "--accept-loss", "acls")

	through := []string{"import", "--read-through", "--from", there.S3, "--bucket", "photos"}
	// Repeating the import copies the ACL.
	run(0, through...)
	run(0, "origin", "copy", "photos")
	_, err = old.PutObject(t.Context(), &s3.PutObjectInput{Bucket: photos, Key: aws.String("a"), Body: strings.NewReader("replaced")})
	require.NoError(t, err)
	require.Contains(t, run(8, through...), "not copied: photos: changes: ")
	run(8, "origin", "end", "photos")
	require.Contains(t, run(0, "origin", "end", "photos", "--accept-loss", "changes"), "accepted loss: changes")
	require.NotContains(t, run(0, "origin", "list"), "photos")
}
