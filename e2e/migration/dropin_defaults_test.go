//go:build e2e

package migration

import (
	"context"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestImplicitMinioadminWorksOnlyLocally(t *testing.T) {
	t.Parallel()
	header := func(name, value string) func(*s3.Options) {
		return s3.WithAPIOptions(smithyhttp.SetHeaderValue(name, value))
	}
	local := map[string]func(*s3.Options){
		"plain":                    func(*s3.Options) {},
		"local page":               header("Origin", "http://localhost:3000"),
		"name from the hosts file": withHost("minio:9000"),
		"any address":              withHost("0.0.0.0:9000"),
	}
	foreign := map[string]func(*s3.Options){
		"proxy":          header("X-Forwarded-For", "192.0.2.7"),
		"website":        header("Origin", "https://example.com"),
		"sandboxed page": header("Origin", "null"),
		"rebound domain": withHost("example.com:9000"),
	}
	for _, isLocalOnly := range []bool{true, false} {
		wrap := asMinIO(t, t.TempDir(), "MINIO_ROOT_USER=minioadmin", "MINIO_ROOT_PASSWORD=minioadmin")
		n := harness.Start(t, harness.Options{Wrap: func(cmd *exec.Cmd) {
			wrap(cmd)
			cmd.Env = slices.DeleteFunc(cmd.Env, func(v string) bool { return isLocalOnly && strings.HasPrefix(v, "MINIO_ROOT_") })
		}})
		for name, option := range local {
			_, err := n.AWSAs("minioadmin", "minioadmin", option).ListBuckets(t.Context(), nil)
			require.NoError(t, err, name)
		}
		for name, option := range foreign {
			_, err := n.AWSAs("minioadmin", "minioadmin", option).ListBuckets(t.Context(), nil)
			if isLocalOnly {
				require.ErrorContains(t, err, "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD", name)
			} else {
				require.NoError(t, err, name)
			}
		}
	}
}

// withHost changes the Host header of requests, but not the address to which they go.
func withHost(host string) func(*s3.Options) {
	set := func(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
		in.Request.(*smithyhttp.Request).Host = host
		return next.HandleBuild(ctx, in)
	}
	return s3.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Build.Add(middleware.BuildMiddlewareFunc("host", set), middleware.After)
	})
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
