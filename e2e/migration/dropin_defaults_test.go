//go:build e2e

package migration

import (
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestImplicitMinioadminWorksOnlyLocally(t *testing.T) {
	t.Parallel()
	proxied := func(o *s3.Options) {
		o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("X-Forwarded-For", "192.0.2.7"))
	}
	for _, isLocalOnly := range []bool{true, false} {
		wrap := asMinIO(t, t.TempDir(), "MINIO_ROOT_USER=minioadmin", "MINIO_ROOT_PASSWORD=minioadmin")
		n := harness.Start(t, harness.Options{Wrap: func(cmd *exec.Cmd) {
			wrap(cmd)
			cmd.Env = slices.DeleteFunc(cmd.Env, func(v string) bool { return isLocalOnly && strings.HasPrefix(v, "MINIO_ROOT_") })
		}})
		_, err := n.AWSAs("minioadmin", "minioadmin").ListBuckets(t.Context(), nil)
		require.NoError(t, err)
		_, err = n.AWSAs("minioadmin", "minioadmin", proxied).ListBuckets(t.Context(), nil)
		if isLocalOnly {
			require.ErrorContains(t, err, "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD")
		} else {
			require.NoError(t, err)
		}
	}
}

func TestAPublicACLPublishesNothingAsMinIO(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, t.TempDir())})
	bucket := n.Bucket(t)
	_, err := n.AWS().PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: new("a"), ACL: types.ObjectCannedACLPublicRead})
	require.NoError(t, err)
	anonymous := n.AWS(func(o *s3.Options) { o.Credentials = nil })
	_, err = anonymous.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: new("a")})
	harness.RequireStatus(t, err, http.StatusForbidden, "AccessDenied")
}
