//go:build e2e

package migration

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/minio/minioadmin"
)

// TestUsersFromMinIO checks that users who are imported from a real MinIO server keep their access
// keys, and have the same permissions in minikv as in MinIO.
func TestUsersFromMinIO(t *testing.T) {
	t.Parallel()
	s := storePair{harness.StartMinIO(t), harness.Start(t, harness.Options{})}
	ctx := t.Context()
	secret := func(user string) string { return user + "-secret-1" }
	allow := func(actions, resource string) json.RawMessage {
		return json.RawMessage(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["` + actions + `"],"Resource":["arn:aws:s3:::` + resource + `"]}]}`)
	}
	all := &minioadmin.Identities{
		Policies: map[string]json.RawMessage{
			"photos": allow("s3:*", "photos/*"), "one": allow("s3:GetObject", "photos/a"), "own": allow("s3:*", "${aws:username}/*"),
			"some":    allow(`s3:GetObject","s3:PutObject","s3:DeleteObject","s3:ListBucket`, "photos*"),
			"unusual": allow("s3:*", "photo*/"),
		},
		Users: map[string]minioadmin.User{}, UserPolicies: map[string]minioadmin.Mapping{},
		Groups:        map[string]minioadmin.Group{"team": {Version: 1, Status: "enabled", Members: []string{"dora"}}},
		GroupPolicies: map[string]minioadmin.Mapping{"team": {Version: 1, Policy: "photos"}},
		Keys:          map[string]minioadmin.ServiceAccount{},
	}
	for user, policy := range map[string]string{
		"ann": "photos", "bob": "readonly", "carl": "readwrite", "dora": "", "emil": "own", "fred": "one,writeonly", "gina": "some", "gone": "photos", "odd": "unusual",
	} {
		all.Users[user] = minioadmin.User{SecretKey: secret(user), Status: map[bool]string{true: "disabled", false: "enabled"}[user == "gone"]}
		if policy != "" {
			all.UserPolicies[user] = minioadmin.Mapping{Version: 1, Policy: policy}
		}
	}
	for key, of := range map[string]string{"carls-key": "carl", "carls-less": "carl", "roots-key": harness.RootUser} {
		k := minioadmin.ServiceAccount{Parent: of, AccessKey: key, SecretKey: secret(key), Status: "on", Claims: map[string]any{}}
		if key == "carls-less" {
			k.SessionPolicy = allow("s3:GetObject", "photos/*")
		}
		all.Keys[key] = k
	}
	archive, err := all.Archive()
	require.NoError(t, err)
	require.NoError(t, operator.MinIOAdmin(s.from).Do(ctx, minioadmin.Call{Method: http.MethodPut, Path: "import-iam", Body: archive}, nil))
	for _, bucket := range []string{"photos", "emil"} {
		_, err := s.from.AWS().CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
		require.NoError(t, err)
		s3test.SetVersioning(t, s.from.AWS(), bucket, types.BucketVersioningStatusEnabled)
		require.NoError(t, harness.PutKey(ctx, s.from.AWS(), bucket, "a", []byte("a")))
	}

	r := s.run(t, "import", "--from", s.from.S3, "--users")
	require.Equal(t, 8, r.Code, r.Out+r.Err)
	require.Contains(t, r.Out, "not taken: policy unusual: The resource arn:aws:s3:::photo*/ names buckets only at MinIO.")
	require.Contains(t, r.Out, "not taken: user odd: ")
	require.Contains(t, r.Out, "made: 8 users, 1 groups, 5 policies, 3 access keys")
	require.NotContains(t, r.Out+r.Err, "-secret-1")

	allowedActions := func(n *harness.Node, key string) (all []string) {
		c := n.AWSAs(key, secret(key))
		for _, bucket := range []string{"photos", "emil"} {
			is, err := n.AWS().HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("a")})
			require.NoError(t, err)
			does := func(what string, err error) {
				if err == nil {
					all = append(all, bucket+" "+what)
				}
			}
			_, err = c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &bucket})
			does("list", err)
			_, err = c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: &bucket})
			does("list versions", err)
			_, err = c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("a")})
			does("read", err)
			_, err = c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("a"), VersionId: is.VersionId})
			does("read a version", err)
			_, err = c.GetBucketLocation(ctx, &s3.GetBucketLocationInput{Bucket: &bucket})
			does("locate", err)
			_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("by-" + key), Tagging: aws.String("a=b")})
			does("write", err)
			_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String("by-" + key)})
			does("delete", err)
		}
		return all
	}
	for _, key := range []string{"ann", "bob", "carl", "dora", "emil", "fred", "gina", "gone", "carls-key", "carls-less", "roots-key"} {
		require.Equal(t, allowedActions(s.from, key), allowedActions(s.to, key), key)
	}
	require.Len(t, allowedActions(s.to, "roots-key"), 14)

	// An import leaves an existing user unchanged, and reports it if it differs from the source. An
	// ordinary user may neither export nor import identities.
	carl := minioadmin.Call{
		Method: http.MethodPut, Path: "add-user", Query: map[string][]string{"accessKey": {"carl"}},
		Body: map[string]string{"secretKey": "carls-new-secret", "status": "enabled"}, Sealed: true,
	}
	require.NoError(t, operator.MinIOAdmin(s.to).Do(ctx, carl, nil))
	r = s.run(t, "import", "--from", s.from.S3, "--users")
	require.Contains(t, r.Out, "not taken: user carl: A user carl already exists here with another secret key: it is left unchanged.")
	require.Contains(t, r.Out, "made: 0 users, 0 groups, 0 policies, 0 access keys")
	other := operator.MinIOAdmin(s.to)
	other.AccessKey, other.SecretKey = "ann", secret("ann")
	for method, path := range map[string]string{http.MethodGet: "export-iam", http.MethodPut: "import-iam"} {
		require.ErrorContains(t, other.Do(ctx, minioadmin.Call{Method: method, Path: path, Body: []byte("x")}, nil), "AccessDenied")
	}

	// MinIO can import the identities that minikv exports.
	require.NoError(t, operator.MinIOAdmin(s.to).Do(ctx, minioadmin.Call{Method: http.MethodGet, Path: "export-iam"}, &archive))
	require.NoError(t, operator.MinIOAdmin(s.from).Do(ctx, minioadmin.Call{Method: http.MethodPut, Path: "import-iam", Body: archive}, nil))
	_, err = s.from.AWSAs("carl", "carls-new-secret").ListBuckets(ctx, &s3.ListBucketsInput{})
	require.NoError(t, err)
}
