package miniofolder_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/minio/minioadmin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

const denyAll = `{"Statement":[{"Effect":"Deny","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}`

func TestOpenRefusesWrongDrives(t *testing.T) {
	paths := openOnDisk(t, newFolder(layout{Data: 2, Parity: 2, Pools: 2})).Paths()
	other := openOnDisk(t, newFolder(layout{ID: "other"})).Paths()
	for want, drives := range map[string][]string{
		"different MinIO deployments": slices.Concat(paths, other),
		"the same MinIO drive":        slices.Concat(paths, paths[:1]),
		"only 1 of its 4 drives":      paths[:5],
		"has 2 pools":                 paths[:4],
		"belong to only 1":            paths[4:],
		"inside the MinIO drive":      {paths[0] + "/b"},
		"no MinIO drive":              {t.TempDir()},
	} {
		_, err := miniofolder.Open(drives, miniofolder.Secrets{})
		require.ErrorContains(t, err, want)
	}
}

func TestSettingsAndIdentitiesInEveryFormat(t *testing.T) {
	for _, l := range layouts {
		f := newFolder(l)
		want := miniofolder.Settings{Created: foldertest.Epoch, Policy: []byte(denyAll), Tagging: []byte("<Tagging/>")}
		f.Bucket("b", want)
		f.Policy("deny", denyAll)
		f.User("ann", "secret", "readwrite", "deny")
		f.ServiceAccount("free", "secret", "ann", "")
		f.ServiceAccount("restricted", "secret", "ann", denyAll)
		f.ServiceAccount("broken", "secret", "ann", "null")
		f.System("config/iam/policies/bare/policy.json", []byte(denyAll))
		f.System("config/iam/sts/KEY/identity.json", nil)
		f.System("config/config.json", []byte(`{"api":{"_":[{"key":"root_access","value":"on"}]},"site":{"_":[{"key":"region","value":"eu"}]}}`))
		d := open(t, f)

		settings, err := d.Settings("b")
		require.NoError(t, err)
		require.Equal(t, &want, settings)
		sections, err := d.CustomizedSections()
		require.NoError(t, err)
		require.Equal(t, []string{"site"}, sections)
		x, err := d.Identities()
		require.NoError(t, err)
		require.Equal(t, map[string]minioadmin.User{"ann": {SecretKey: "secret", Status: "enabled"}}, x.All.Users)
		require.Equal(t, "readwrite,deny", x.All.UserPolicies["ann"].Policy)
		for _, policy := range [][]byte{x.All.Policies["deny"], x.All.Policies["bare"], x.All.Keys["restricted"].SessionPolicy} {
			require.JSONEq(t, denyAll, string(policy))
		}
		require.Len(t, x.All.Keys, 2)
		require.Equal(t, "broken", x.Skipped[0].Name)
		require.Equal(t, 1, x.TemporaryCredentials)
	}
}

var identityFiles = []string{"users/a/identity.json", "groups/a/members.json", "policies/a/policy.json", "policydb/users/a.json", "policydb/groups/a.json"}

func TestOneUnreadableFileGivesNoIdentities(t *testing.T) {
	for _, name := range identityFiles {
		for _, content := range []string{"", "null", "{}", "\xff"} {
			f := newFolder(layout{})
			f.System("config/iam/"+name, []byte(content))
			_, err := open(t, f).Identities()
			require.ErrorContains(t, err, name)
		}
	}
}

func TestIdentitiesThatRootsCredentialsEncrypt(t *testing.T) {
	key, err := minioadmin.NewKey(t.Context(), "root:password")
	require.NoError(t, err)
	sealed, err := key.Seal([]byte(denyAll))
	require.NoError(t, err)
	f := newFolder(layout{Format: foldertest.FS})
	f.System("config/iam/policies/deny/policy.json", sealed)
	_, err = open(t, f).Identities()
	require.ErrorContains(t, err, "MINIO_ROOT_PASSWORD")

	d, err := miniofolder.OpenFS([]miniofolder.Drive{{FS: f.Drives[0]}}, miniofolder.Secrets{RootUser: "root", RootPassword: "password"})
	require.NoError(t, err)
	x, err := d.Identities()
	require.NoError(t, err)
	require.JSONEq(t, denyAll, string(x.All.Policies["deny"]))
}
