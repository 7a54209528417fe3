//go:build e2e

package s3

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	tmtypes "github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestPublicRead checks that objects uploaded as public-read, whole or in parts, can be read
// anonymously, also after kill -9, until the grant is removed from their ACL.
func TestPublicRead(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(harness.Retries), aws.String(n.Bucket(t))
	get := func(key string) (int, []byte) {
		res, err := n.HTTPClient().Get(n.S3 + "/" + *bucket + "/" + key)
		require.NoError(t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		return res.StatusCode, body
	}
	bodies := map[string][]byte{"small": harness.Noise(1, 100), "parts": harness.Noise(2, 11<<20)}
	for key, body := range bodies {
		_, err := transfermanager.New(c).UploadObject(t.Context(), &transfermanager.UploadObjectInput{
			Bucket: bucket, Key: &key, Body: bytes.NewReader(body), ACL: tmtypes.ObjectCannedACLPublicRead,
		})
		require.NoError(t, err)
	}
	n.Restart()
	for key, body := range bodies {
		status, got := get(key)
		require.Equal(t, http.StatusOK, status)
		require.True(t, bytes.Equal(body, got))
		acl, err := c.GetObjectAcl(t.Context(), &s3.GetObjectAclInput{Bucket: bucket, Key: &key})
		require.NoError(t, err)
		require.Len(t, acl.Grants, 2)
		require.Equal(t, types.TypeGroup, acl.Grants[1].Grantee.Type)
		_, err = c.PutObjectAcl(t.Context(), &s3.PutObjectAclInput{Bucket: bucket, Key: &key, AccessControlPolicy: &types.AccessControlPolicy{
			Owner: acl.Owner, Grants: acl.Grants[:1],
		}})
		require.NoError(t, err)
		status, _ = get(key)
		require.Equal(t, http.StatusForbidden, status)
	}
}
