//go:build e2e

package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// asNew runs a command that creates credentials, and returns their shell.
func (s shell) asNew(line string) shell {
	type key struct{ AccessKeyID, SecretAccessKey, SessionToken string }
	var made struct {
		key
		AccessKey, Credentials *key
	}
	require.NoError(s.t, json.Unmarshal([]byte(s.run(0, line+" --json").Out), &made))
	for _, nested := range []*key{made.AccessKey, made.Credentials} {
		if nested != nil {
			made.key = *nested
		}
	}
	s = s.with("MINIKV_ACCESS_KEY", made.AccessKeyID).with("MINIKV_SECRET_KEY", made.SecretAccessKey)
	return s.with("MINIKV_SESSION_TOKEN", made.SessionToken)
}

func (s shell) client() *s3.Client {
	return s.AWSAs(s.env["MINIKV_ACCESS_KEY"], s.env["MINIKV_SECRET_KEY"])
}

// beginUpload leaves an incomplete upload with one part.
func (s shell) beginUpload(bucket, key string, size int) {
	begun, err := s.client().CreateMultipartUpload(s.t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key})
	require.NoError(s.t, err)
	_, err = s.client().UploadPart(s.t.Context(), &s3.UploadPartInput{
		Bucket: &bucket, Key: &key, UploadId: begun.UploadId, PartNumber: new(int32(1)), Body: bytes.NewReader(make([]byte, size)),
	})
	require.NoError(s.t, err)
}

// onServerAndCluster runs a test on a single server, and on a node of a cluster.
func onServerAndCluster(t *testing.T, test func(*testing.T, shell)) {
	t.Parallel()
	t.Run("server", func(t *testing.T) { test(t, shellAt(t, harness.Start(t, harness.Options{}))) })
	t.Run("cluster", func(t *testing.T) {
		_, followers := harness.StartCluster(t, 3, nil, harness.StableLeader).Roles()
		test(t, shellAt(t, followers[0]))
	})
}

func statusOf(t *testing.T, url string) int {
	resp, err := http.Get(strings.TrimSpace(url))
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	return resp.StatusCode
}

func TestUserAddGivesABucketOrAFolder(t *testing.T) {
	s, file := start(t, "a?/in", "ab/out", "a?-private/out"), tree(t, "f")+"/f"
	s.run(0, "mb assets")
	s.run(0, "kms add team")
	by := &types.ServerSideEncryptionByDefault{SSEAlgorithm: types.ServerSideEncryptionAwsKms, KMSMasterKeyID: new("alias/team")}
	_, err := s.AWS().PutBucketEncryption(t.Context(), &s3.PutBucketEncryptionInput{
		Bucket:                            new("assets"),
		ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{Rules: []types.ServerSideEncryptionRule{{ApplyServerSideEncryptionByDefault: by}}},
	})
	require.NoError(t, err)

	s.asNew("user add writer --bucket assets").run(0, "cp", file, "s3://assets/logo")
	app := s.asNew("user add app --bucket photos/a? --bucket s3://assets:RO")
	app.run(0, "cp", file, "s3://photos/a?/new")
	require.Contains(t, app.run(0, "ls photos/a?/").Out, "new")
	app.run(0, "rm photos/a?/in")
	require.Equal(t, "local", app.run(0, "cat assets/logo").Out)
	for _, line := range []string{"cat photos/ab/out", "cat photos/a?-private/out", "ls photos", "rm assets/logo", "cp " + file + " s3://assets/new"} {
		app.run(6, line)
	}

	for _, wrong := range []string{"", "*", "photos:readonly", "photos/a:readonly", "photos/a/*", "photos//a"} {
		s.run(2, "user add other --bucket", wrong)
	}
	s.run(2, "user add other --bucket photos --bucket photos/a:ro")
	require.Contains(t, s.run(0, "user add other --bucket later").Err, "no bucket later")
	s.asNew("account add acme").run(6, "user add app --bucket photos")
}

func TestRootDisablesALeakedKeyOfAnyAccount(t *testing.T) { onServerAndCluster(t, disableLeakedKeys) }

func disableLeakedKeys(t *testing.T, s shell) {
	acme, rival := s.asNew("account add acme"), s.asNew("account add rival")
	acme.run(0, "mb files")
	app := acme.asNew("user add app --bucket files")
	for _, leaked := range []shell{app, acme} {
		key := leaked.env["MINIKV_ACCESS_KEY"]
		rival.run(3, "key disable", key)
		leaked.run(0, "ls files")
		require.Contains(t, s.run(0, "key disable", key).Err, "in the account acme")
		leaked.run(6, "ls files")
		s.run(0, "key enable", key)
		leaked.run(0, "ls files")
	}
	s.asNew("user add admin --policy consoleadmin").run(3, "key disable", app.env["MINIKV_ACCESS_KEY"])
	s.run(0, "key remove", app.env["MINIKV_ACCESS_KEY"])
	app.run(6, "ls files")
	require.Contains(t, s.run(3, "key disable", harness.RootUser).Err, "in the server's settings")
}

func TestSuspendingAnAccountEndsItsAccessAndDeletesNothing(t *testing.T) {
	onServerAndCluster(t, suspendAccount)
}

func suspendAccount(t *testing.T, s shell) {
	acme := s.asNew("account add acme")
	acme.run(0, "mb files")
	acme.run(0, "cp", tree(t, "f")+"/f", "s3://files/f")
	app := acme.asNew("user add app --policy consoleadmin")
	trust := harness.WriteConfig(t, `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":"*"}}`)
	acme.run(0, "role add reader --policy readonly --trust", trust)
	session := app.asNew("role assume reader")
	session.run(0, "ls files")
	link := app.run(0, "presign files/f").Out
	require.Equal(t, http.StatusOK, statusOf(t, link))

	acme.run(6, "account disable acme")
	s.run(0, "account disable acme")
	require.Regexp(t, `acme .* disabled`, s.run(0, "account list").Out)
	for _, caller := range []shell{acme, app, session} {
		require.NotZero(t, harness.Command(t, caller.env, "ls", "files").Code)
	}
	require.Equal(t, http.StatusForbidden, statusOf(t, link))

	s.run(0, "account enable acme")
	require.Equal(t, "local", app.run(0, "cat files/f").Out)
	require.NotZero(t, harness.Command(t, session.env, "ls", "files").Code)
	app.asNew("role assume reader").run(0, "ls files")
}

func TestATeamAtItsQuotaFindsAndAbortsItsUploads(t *testing.T) {
	s := start(t)
	acme := s.asNew("account add acme")
	s.run(0, "quota set --account acme 3MiB")
	acme.run(0, "mb files --quota 1GiB")
	acme.run(0, "mb files --quota 1GiB -p")
	acme.run(1, "mb files --quota 2GiB -p")
	acme.run(2, "mb other --quota 0")
	require.NoError(t, harness.PutKey(t.Context(), acme.client(), "files", "dir/a+b", make([]byte, 512<<10)))
	acme.beginUpload("files", "dir/a+b", 2<<20)
	acme.beginUpload("files", "dir/a+b.bak", 1)
	acme.beginUpload("files", "dir-private/c", 1)

	err := harness.PutKey(t.Context(), acme.client(), "files", "more", make([]byte, 1<<20))
	require.ErrorContains(t, err, "account's quota of 3.0 MiB, of which objects and their versions take 512.0 KiB, and incomplete uploads 2.0 MiB")
	usage := s.run(0, "usage --all").Out
	require.Regexp(t, `files +acme .* 1\.0 GiB`, usage)
	require.Regexp(t, `\(all\) +acme +1 .* 3\.0 MiB +83%`, usage)
	require.Regexp(t, `\(all\) +root `, usage)
	acme.run(6, "usage --all")

	require.Contains(t, acme.run(0, "ls --incomplete").Out, "\t2097152\ts3://files/dir/a+b\n")
	count := func() int { return strings.Count(acme.run(0, "ls --incomplete files").Out, "\n") }
	acme.run(2, "rm --incomplete files")
	acme.run(2, "rm --incomplete -r files")
	acme.run(4, "rm --incomplete -r files --yes --max-delete 2")
	acme.run(0, "rm --incomplete -r files --dry-run")
	require.Equal(t, 3, count())
	acme.run(0, "rm --incomplete files/dir/a+b")
	acme.run(3, "rm --incomplete files/dir/a+b")
	require.Equal(t, 2, count())
	acme.run(0, "rm --incomplete -r files/dir --yes")
	require.Equal(t, 1, count())
	acme.run(0, "stat files/dir/a+b")
	require.NoError(t, harness.PutKey(t.Context(), acme.client(), "files", "more", make([]byte, 1<<20)))
}

func TestDuAddsUpSubfolders(t *testing.T) {
	s := start(t, "top", "a/1", "a/b/2", "a/b/c/3", "a-z/4")
	require.Equal(t, "5\t1\ts3://photos/a-z/\n15\t3\ts3://photos/a/\n23\t5\ts3://photos\n", s.run(0, "du photos --depth 1").Out)
	require.Equal(t, "12\t2\ts3://photos/a/b/\n7\t1\ts3://photos/a/b/c/\n15\t3\ts3://photos/a\n", s.run(0, "du photos/a -d 9").Out)
	s.run(2, "du photos --depth -1")
}

func TestATenantCannotLiftTheQuotaThatRootSets(t *testing.T) { onServerAndCluster(t, imposeQuota) }

func imposeQuota(t *testing.T, s shell) {
	acme := s.asNew("account add acme")
	acme.run(0, "mb files")
	before := time.Now().UTC().Format(time.RFC3339Nano)
	s.run(0, "quota set files 1MiB")
	requireLimited := func() {
		t.Helper()
		require.ErrorContains(t, harness.PutKey(t.Context(), acme.client(), "files", "large", make([]byte, 2<<20)), "QuotaExceeded")
	}

	for _, line := range []string{"quota remove files", "quota set files 2MiB", "quota set files --objects 5"} {
		require.Contains(t, acme.run(6, line).Err, "only root")
	}
	restore := harness.Command(t, acme.env, "undo", "restore", "files", "--to", before, "--key", harness.RootUser, "--yes")
	require.Contains(t, restore.Out+restore.Err, "the store's root has set it")
	requireLimited()

	acme.run(0, "quota set files 512KiB")
	acme.run(0, "rb files")
	acme.run(6, "mb files --quota 1GiB") // through the API of mc
	requireLimited()

	s.run(0, "quota remove files")
	require.NoError(t, harness.PutKey(t.Context(), acme.client(), "files", "large", make([]byte, 2<<20)))
	acme.run(0, "quota set files 1GiB")
}

func TestKeysAreListedWithOwnerAndLastUse(t *testing.T) { onServerAndCluster(t, listKeys) }

func listKeys(t *testing.T, s shell) {
	acme := s.asNew("account add acme")
	s.asNew("account add rival")
	acme.run(0, "mb files")
	acme.run(0, "cp", tree(t, "f")+"/f", "s3://files/f")
	idle, linker := acme.asNew("user add idle --bucket files"), acme.asNew("user add linker --bucket files")
	link, err := s3.NewPresignClient(linker.client()).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: new("files"), Key: new("f")})
	require.NoError(t, err)
	idle.with("MINIKV_SECRET_KEY", "wrong").run(6, "ls files")
	require.Equal(t, http.StatusOK, statusOf(t, link.URL))

	require.NoError(t, s.Stop())
	s.Restart()
	all := s.run(0, "key list --all").Out
	require.Regexp(t, idle.env["MINIKV_ACCESS_KEY"]+` +acme +idle +active +- +not used since 20`, all)
	require.Regexp(t, linker.env["MINIKV_ACCESS_KEY"]+` +acme +linker +active +- +20`, all)
	require.Regexp(t, ` rival +\(root\) `, all)
	require.Regexp(t, harness.RootUser+` +root +\(root\) +active +- +20.* settings`, all)

	own := acme.run(0, "key list --all").Out
	require.Equal(t, 4, strings.Count(own, "\n"), own)
	require.NotContains(t, own, "rival")
	require.Contains(t, acme.run(0, "key list idle").Out, "not used since")
	linker.run(6, "key list --all")
	acme.asUser("auditor", `{"Effect":"Allow","Action":"iam:List*","Resource":"*"}`).run(0, "key list --all")
	acme.asUser("limited", `{"Effect":"Allow","Action":"iam:*","Resource":"*"},
		{"Effect":"Deny","Action":"iam:ListAccessKeys","Resource":"arn:aws:iam::*:user/idle"}`).run(6, "key list --all")
	s.run(0, "account disable acme")
	require.Regexp(t, ` acme +idle +blocked `, s.run(0, "key list --all").Out)
}
