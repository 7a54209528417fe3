//go:build !e2e

package iam

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/minio/minioadmin"
)

func sendArchive(p *inproc.Store, who inproc.Caller, method, path string, body []byte, into any) error {
	c := minioadmin.Client{URL: p.URL, AccessKey: who.Key, SecretKey: who.Secret, HTTP: http.DefaultClient}
	return c.Do(p.T.Context(), minioadmin.Call{Method: method, Path: path, Body: body}, into)
}

// TestArchiveImportGrantsNoExtraRights checks that exported identities have the same rights after
// an import, and that an archive cannot give root's rights to the access key of another user.
func TestArchiveImportGrantsNoExtraRights(t *testing.T) {
	p, other := inproc.Start(t), inproc.Start(t)
	root := inproc.Root
	const onlyMarkers = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["s3:DeleteObject"],"Resource":"arn:aws:s3:::bucket/*"}}`
	require.Empty(t, p.IAM(root, nil, "CreatePolicy", "PolicyName", "markers", "PolicyDocument", onlyMarkers))
	backup := p.CreateUser(root, "backup", "")
	require.Empty(t, p.IAM(root, nil, "AttachUserPolicy", "UserName", "backup", "PolicyArn", "arn:aws:iam::111111111111:policy/markers"))
	leaked := inproc.Caller{Name: "leaked", Key: "leaked", Secret: "leaked-secret"}
	require.Empty(t, minioAdmin(p, p.URL, root, "PUT", "add-user?accessKey=leaked", `{"secretKey":"leaked-secret"}`, nil))
	require.Empty(t, p.IAM(root, nil, "UpdateAccessKey", "UserName", "leaked", "AccessKeyId", "leaked", "Status", "Inactive"))
	var saved []byte
	require.NoError(t, sendArchive(p, root, "GET", "export-iam", nil, &saved))

	type taken struct {
		Taken []struct{ Kind, Name, Why string }
	}
	// Import into the store from which the users were deleted, and into one that never had them.
	for _, to := range []*inproc.Store{p, other} {
		c, b := to.Bucket()
		_ = c
		x := &inproc.Sender{Store: to, T: t}
		if to == p {
			for _, name := range []string{"backup", "leaked"} {
				require.Empty(t, p.IAM(root, nil, "DeleteUser", "UserName", name, "Force", "true"))
			}
		}
		require.Equal(t, "200", x.Send(to.URL, root, "PUT", "/"+*b+"?versioning", `<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>`))
		a, _ := x.Do(to.URL, root, "PUT", "/bucket/k", "v")
		version := a.Header.Get("X-Amz-Version-Id")
		require.NotEmpty(t, version)
		var got taken
		require.NoError(t, sendArchive(to, root, "PUT", "import-iam-v2", saved, &got))
		for _, i := range got.Taken {
			require.Empty(t, i.Why, "%s %s", i.Kind, i.Name)
		}
		require.Contains(t, x.Send(to.URL, backup, "DELETE", "/bucket/k?versionId="+version, ""), "403")
		require.Equal(t, "204", x.Send(to.URL, backup, "DELETE", "/bucket/k", ""))
		require.Contains(t, x.Send(to.URL, leaked, "GET", "/", ""), "403")
		require.NoError(t, sendArchive(to, root, "PUT", "import-iam-v2", saved, &got), "again")
		for _, i := range got.Taken {
			require.Empty(t, i.Why, "again: %s %s", i.Kind, i.Name)
		}
	}

	stranger := minioadmin.Identities{Keys: map[string]minioadmin.ServiceAccount{
		"former-key": {Parent: "minioadmin", AccessKey: "former-key", SecretKey: "former-secret", Status: "on"},
		"roots-key":  {Parent: "new-admin", AccessKey: "roots-key", SecretKey: "former-secret", Status: "on"},
	}}
	text, err := stranger.Archive()
	require.NoError(t, err)
	var got taken
	require.NoError(t, sendArchive(p, root, "PUT", "import-iam-v2?root=new-admin", text, &got))
	require.Len(t, got.Taken, 2)
	require.NotEmpty(t, got.Taken[0].Why, "a key of somebody who is root no more")
	require.Empty(t, got.Taken[1].Why)
	x := &inproc.Sender{Store: p, T: t}
	require.Equal(t, "403", x.Send(p.URL, inproc.Caller{Name: "", Key: "former-key", Secret: "former-secret"}, "GET", "/", "")[:3])
	require.Equal(t, "200", x.Send(p.URL, inproc.Caller{Name: "", Key: "roots-key", Secret: "former-secret"}, "GET", "/", ""))
}

// TestReusedRootAccessKeyHasNoRootRights checks that a user cannot export archives with an access
// key and secret that previously belonged to root.
func TestReusedRootAccessKeyHasNoRootRights(t *testing.T) {
	p := inproc.Start(t)
	root, bot := inproc.Root, inproc.Caller{Name: "bot", Key: "bot", Secret: "bots-secret"}
	require.Empty(t, minioAdmin(p, p.URL, root, "PUT", "add-service-account", `{"accessKey":"bot","secretKey":"bots-secret"}`, nil))
	for _, path := range []string{"export-iam", "export-bucket-metadata"} {
		require.NoError(t, sendArchive(p, bot, "GET", path, nil, nil))
		require.Empty(t, minioAdmin(p, p.URL, root, "DELETE", "delete-service-account?accessKey=bot", "", nil))
		require.Empty(t, minioAdmin(p, p.URL, root, "PUT", "add-user?accessKey=bot", `{"secretKey":"bots-secret"}`, nil))
		require.Error(t, sendArchive(p, bot, "GET", path, nil, nil), path)
		require.Empty(t, minioAdmin(p, p.URL, root, "DELETE", "remove-user?accessKey=bot", "", nil))
		require.Empty(t, minioAdmin(p, p.URL, root, "PUT", "add-service-account", `{"accessKey":"bot","secretKey":"bots-secret"}`, nil))
	}
}

// TestBucketArchives checks that an import of bucket metadata gives each bucket its own settings,
// including its public access block, and refuses invalid bucket names.
func TestBucketArchives(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	x := &inproc.Sender{Store: p, T: t}
	for _, name := range []string{"first", "second"} {
		require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/"+name, ""))
		require.Equal(t, "204", x.Send(p.URL, root, "PUT", "/"+name+"?tagging", "<Tagging><TagSet><Tag><Key>of</Key><Value>"+name+"</Value></Tag></TagSet></Tagging>"))
	}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/first?publicAccessBlock",
		"<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>"))
	var saved []byte
	require.NoError(t, sendArchive(p, root, "GET", "export-bucket-metadata", nil, &saved))
	require.ErrorContains(t, sendArchive(p, root, "PUT", "import-bucket-metadata?bucket=third", saved, nil), "2 buckets")
	require.Equal(t, "204", x.Send(p.URL, root, "DELETE", "/first", ""))
	// Repeat the import, because the result must not depend on the order in which the archive's files
	// are processed.
	for range 5 {
		require.NoError(t, sendArchive(p, root, "PUT", "import-bucket-metadata?bucket=first", saved, nil))
		_, tags := x.Do(p.URL, root, "GET", "/first?tagging", "")
		require.Contains(t, string(tags), "<Value>first</Value>")
	}
	_, block := x.Do(p.URL, root, "GET", "/first?publicAccessBlock", "")
	require.Contains(t, string(block), "<RestrictPublicBuckets>true</RestrictPublicBuckets>")

	bad, err := minioadmin.WriteArchive([]string{"My_Bucket/tagging.xml"}, func(string) []byte { return []byte("<Tagging><TagSet/></Tagging>") })
	require.NoError(t, err)
	var a struct{ Buckets map[string]map[string]any }
	require.NoError(t, sendArchive(p, root, "PUT", "import-bucket-metadata", bad, &a))
	require.NotEmpty(t, a.Buckets["My_Bucket"]["error"])
	_, all := x.Do(p.URL, root, "GET", "/", "")
	require.NotContains(t, string(all), "My_Bucket")
}

// TestImportRenamesMinIOReadonlyPolicy checks that MinIO's readonly policy is imported as
// minio-readonly, because minikv's built-in policy named readonly also allows listing.
func TestImportRenamesMinIOReadonlyPolicy(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	there := minioadmin.Identities{
		Users:        map[string]minioadmin.User{"ann": {SecretKey: "ann-secret", Status: "enabled"}},
		UserPolicies: map[string]minioadmin.Mapping{"ann": {Policy: "readonly"}},
	}
	text, err := there.Archive()
	require.NoError(t, err)
	require.NoError(t, sendArchive(p, root, "PUT", "import-iam-v2", text, nil))
	p.CreateUser(root, "bob", "")
	require.Empty(t, minioAdmin(p, p.URL, root, "POST", "idp/builtin/policy/attach", `{"policies":["readonly"],"user":"bob"}`, nil))
	p.CreateUser(root, "carl", "")
	require.Empty(t, p.IAM(root, nil, "AttachUserPolicy", "UserName", "carl", "PolicyArn", "readonly"))
	for user, want := range map[string]string{"ann": "minio-readonly", "bob": "minio-readonly", "carl": "AmazonS3ReadOnlyAccess"} {
		var has struct {
			Names []string `xml:"ListAttachedUserPoliciesResult>AttachedPolicies>member>PolicyName"`
		}
		require.Empty(t, p.IAM(root, &has, "ListAttachedUserPolicies", "UserName", user))
		require.Equal(t, []string{want}, has.Names)
	}
}

// TestSyncRemovesAKeyWithTheNameOfAGroup revokes an access key at the source, together with a group
// of the same name.
func TestSyncRemovesAKeyWithTheNameOfAGroup(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	sync := func(source minioadmin.Identities) {
		text, err := source.Archive()
		require.NoError(t, err)
		require.NoError(t, sendArchive(p, inproc.Root, "PUT", "minikv-sync-iam?source=old&root=admin", text, new(any)))
	}
	const name = "deploy"
	key := inproc.Caller{Key: name, Secret: "deploy-secret"}
	sync(minioadmin.Identities{
		Groups: map[string]minioadmin.Group{name: {Status: "enabled"}},
		Keys:   map[string]minioadmin.ServiceAccount{name: {Parent: "admin", AccessKey: name, SecretKey: key.Secret, Status: "on"}},
	})
	require.Equal(t, "200", x.Send(p.URL, key, "GET", "/", ""))
	sync(minioadmin.Identities{})
	require.Contains(t, x.Send(p.URL, key, "GET", "/", ""), "403")
}
