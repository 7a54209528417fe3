//go:build e2e

package migration

import (
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/testutil/foldertest"
)

var kmsKeyName, _, _ = strings.Cut(foldertest.KMSKey, ":")

// putWithKMSKey writes the object "key", and returns the HTTP status of a failure, or 0.
func putWithKMSKey(t *testing.T, c *s3.Client, bucket, kmsKey string) int {
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: &bucket, Key: new("key"), Body: strings.NewReader("secret"),
		ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: &kmsKey,
	})
	if err == nil {
		return 0
	}
	status, _ := harness.Status(err)
	require.NotZero(t, status, err)
	return status
}

// userWithoutKMSRights creates a user who may only read and write objects.
func userWithoutKMSRights(t *testing.T, n *harness.Node) *s3.Client {
	newSandbox(t).do("MC_HOST_m="+strings.Replace(n.S3, "//", "//"+harness.RootUser+":"+harness.RootPassword+"@", 1), `set -e
		echo '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject"],"Resource":["arn:aws:s3:::*"]}]}' >p
		mc admin policy create m objects p; mc admin user add m ann secret-of-ann; mc admin policy attach m objects --user ann`)
	return n.AWSAs("ann", "secret-of-ann")
}

// decryptsWith restarts the server with these variables, and reports whether it serves the object.
func decryptsWith(t *testing.T, n *harness.Node, drive, bucket string, env ...string) bool {
	n.SetWrap(asMinIO(t, drive, env...))
	n.Restart()
	out, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: new("key")})
	if err != nil {
		status, _ := harness.Status(err)
		require.Equal(t, 503, status, err)
		return false
	}
	require.NoError(t, out.Body.Close())
	return true
}

func TestKMSVariableProtectsANewStore(t *testing.T) {
	t.Parallel()
	drive, file := t.TempDir(), t.TempDir()+"/key"
	require.NoError(t, os.WriteFile(file, []byte(foldertest.KMSKey+"\n"), 0o600))
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, "MINIO_KMS_SECRET_KEY_FILE="+file)})
	n.Restart() // The store has no secret yet, and is no longer new.
	bucket, ann := n.Bucket(t), userWithoutKMSRights(t, n)
	require.Zero(t, putWithKMSKey(t, ann, bucket, kmsKeyName))
	require.Zero(t, putWithKMSKey(t, ann, bucket, "arn:aws:kms:"+kmsKeyName))
	require.Equal(t, "secret", string(harness.Get(t, ann, bucket, "key")))
	require.Equal(t, 400, putWithKMSKey(t, n.AWS(), bucket, "other"))

	require.False(t, decryptsWith(t, n, drive, bucket))
	awaitNote(t, n, "created with MINIO_KMS_SECRET_KEY")
	require.Contains(t, n.CLI(t, "keyring", "unlock", file).Err, "was protected by MINIO_KMS_SECRET_KEY")
	require.Contains(t, n.CLI(t, "keyring", "rotate", "--lost").Err, "remove the file MINIO-KMS")
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	require.NoFileExists(t, drive+"/ring.key")
	operator.Run(t, n, 0, "kms", "disable", kmsKeyName)
	require.Equal(t, 400, putWithKMSKey(t, ann, bucket, kmsKeyName))
}

func TestKMSVariableProtectsAnExistingStore(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive)})
	operator.Run(t, n, 0, "kms", "add", kmsKeyName)
	bucket := n.Bucket(t)
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, kmsKeyName))
	require.Equal(t, 403, putWithKMSKey(t, userWithoutKMSRights(t, n), bucket, kmsKeyName))
	for _, unusable := range []string{"MINIO_KMS_SECRET_KEY=malformed", "MINIO_KMS_KES_ENDPOINT=https://127.0.0.1:1"} {
		require.True(t, decryptsWith(t, n, drive, bucket, unusable))
		awaitNote(t, n, "restart with a valid MINIO_KMS_SECRET_KEY")
	}
	older := operator.TakeBackup(t, n)
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	requireEncryptedRingKey(t, n, drive, bucket, older)
}

const withOtherKMSKey = "MINIO_KMS_SECRET_KEY=other:b3RoZXIga2V5IG9mIHRoaXJ0eS10d28gYnl0ZXMuLi4="

func awaitKMSKeyUnlocks(t *testing.T, n *harness.Node) {
	harness.AwaitText(t, func() string {
		return strings.Join(strings.Fields(n.CLI(t, "keyring", "status", "--json").Out), "")
	}, `"MINIO_KMS_SECRET_KEY","Opens":1`)
}

func TestAChangedKMSVariableLosesNoKey(t *testing.T) {
	t.Parallel()
	drive, first := t.TempDir(), t.TempDir()+"/key"
	require.NoError(t, os.WriteFile(first, []byte(foldertest.KMSKey), 0o600))
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive)})
	bucket := n.Bucket(t)
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, "aws/s3"))
	older := operator.TakeBackup(t, n)

	// A link stays, so the store has both ring.key and a lock of the first value.
	kept := t.TempDir() + "/ring.key"
	require.NoError(t, os.Rename(drive+"/ring.key", kept))
	require.NoError(t, os.Symlink(kept, drive+"/ring.key"))
	require.True(t, decryptsWith(t, n, drive, bucket, withOtherKMSKey))
	awaitKMSKeyUnlocks(t, n)
	require.NoError(t, n.Stop())
	require.NoError(t, os.Rename(kept, drive+"/ring.key"))
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	awaitKMSKeyUnlocks(t, n)
	n.Restart()
	awaitNote(t, n, "That file stays")
	require.FileExists(t, drive+"/ring.key")
	operator.Run(t, n, 0, "keyring", "rotate")
	harness.AwaitLog(t, n, "ring.key is now encrypted")

	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(drive+"/coordinator"))
	operator.MustRun(t, n, "restore", older, "--data", drive)
	require.False(t, decryptsWith(t, n, drive, bucket, withOtherKMSKey))
	awaitNote(t, n, "encrypted under a previous")
	operator.Run(t, n, 0, "keyring", "unlock", first)
	require.True(t, decryptsWith(t, n, drive, bucket, withOtherKMSKey))
}

// requireEncryptedRingKey checks that only the variable opens the store, and also a metadata backup
// from before that variable.
func requireEncryptedRingKey(t *testing.T, n *harness.Node, drive, bucket, older string) {
	harness.AwaitLog(t, n, "ring.key is now encrypted")
	require.NoFileExists(t, drive+"/ring.key")
	require.NotContains(t, operator.Run(t, n, 0, "status"), "the volume alone")
	require.False(t, decryptsWith(t, n, drive, bucket))
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))

	operator.RestoreDisks(t, n, older, []string{drive})
	require.NotContains(t, operator.Run(t, n, 0, "keyring", "status"), "cannot unlock")
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	require.False(t, decryptsWith(t, n, drive, bucket))
	require.NoFileExists(t, drive+"/ring.key")
}

func TestNewStoreRefusesKMSSettingsThatItCannotUse(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{
		"MINIO_KMS_SECRET_KEY": "short:YWJj", "MINIO_KMS_SECRET_KEY_FILE": "/secrets/absent",
		"MINIO_KMS_KES_ENDPOINT": "https://127.0.0.1:1", "MINIO_KMS_SERVER": "https://127.0.0.1:1",
	} {
		newSandbox(t).do(name+"="+value, "! minio server /data 2>log && grep "+name+" log && test ! -e /data")
	}
}

func TestStoreWithoutItsKMSVariableCreatesNoRingKey(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, withKMSKey)})
	n.SetWrap(asMinIO(t, drive))
	n.Restart()
	upload := &s3.PutObjectInput{Bucket: new(n.Bucket(t)), Key: new("key"), ServerSideEncryption: types.ServerSideEncryptionAes256}
	_, err := n.AWS().PutObject(t.Context(), upload)
	require.ErrorContains(t, err, "MINIO_KMS_SECRET_KEY")
	require.NoFileExists(t, drive+"/ring.key")
	_, err = n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("minio"), Key: new("kms/v1/key/status")})
	require.ErrorContains(t, err, "KMS API is not implemented")

	require.NoError(t, os.Remove(drive+"/MINIO-KMS"))
	_, err = n.AWS().PutObject(t.Context(), upload)
	require.NoError(t, err)
	require.NotContains(t, operator.Run(t, n, 0, "status"), "same value again")
}

func TestRestoreWithKMSVariableCreatesNoRingKey(t *testing.T) {
	t.Parallel()
	repository, passphrase, restored := t.TempDir(), t.TempDir()+"/passphrase", t.TempDir()
	require.NoError(t, os.WriteFile(passphrase, []byte("correct horse battery"), 0o600))
	env := []string{withKMSKey, "MINIKV_BACKUP_TO=" + repository, "MINIKV_BACKUP_PASSWORD_FILE=" + passphrase, "MINIKV_BACKUP_EVERY=off"}
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, t.TempDir(), env...)})
	bucket := n.Bucket(t)
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, kmsKeyName))
	operator.Run(t, n, 0, "repo", "init")
	operator.Run(t, n, 0, "repo", "backup")
	r := harness.Command(t, map[string]string{"MINIO_KMS_SECRET_KEY": foldertest.KMSKey},
		"restore", "--password-file", passphrase, "--repo", repository, "--data", restored)
	require.Zero(t, r.Code, r.Err)
	requireProtected(t, n, restored, bucket)

	first, second := t.TempDir(), t.TempDir()
	r = harness.Command(t, map[string]string{"MINIO_KMS_SECRET_KEY": foldertest.KMSKey, "MINIKV_DISKS_SHARED": "true"},
		"restore", "--password-file", passphrase, "--repo", repository, "--data", first, "--data", second)
	require.Zero(t, r.Code, r.Err)
	for _, disk := range []string{first, second} {
		require.FileExists(t, disk+"/MINIO-KMS")
		require.NoFileExists(t, disk+"/ring.key")
	}

	used := t.TempDir()
	require.NoError(t, os.Link(restored+"/minikv.json", used+"/minikv.json"))
	require.NoError(t, os.WriteFile(used+"/ring.key", []byte(strings.Repeat("ab", 32)+"\n"), 0o600))
	r = harness.Command(t, map[string]string{"MINIO_KMS_SECRET_KEY": foldertest.KMSKey},
		"restore", "--password-file", passphrase, "--repo", repository, "--data", used)
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Err, "does not protect the store")
}

func TestMetadataRestoreWithKMSVariableKeepsTheStoreProtected(t *testing.T) {
	t.Parallel()
	drive, backup := t.TempDir(), t.TempDir()+"/backup"
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, withKMSKey)})
	bucket := n.Bucket(t)
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, kmsKeyName))
	operator.Run(t, n, 0, "backup", backup)
	for _, source := range [][]string{{backup}, {"--from-coordinator", drive, "--yes"}} {
		require.NoError(t, n.Stop())
		restored := t.TempDir()
		require.NoError(t, os.CopyFS(restored+"/volume-1", os.DirFS(drive+"/volume-1")))
		r := harness.Command(t, map[string]string{"MINIO_KMS_SECRET_KEY": foldertest.KMSKey},
			append([]string{"restore", "--data", restored}, source...)...)
		require.Zero(t, r.Code, r.Err)
		requireProtected(t, n, restored, bucket)
	}
}

// requireProtected checks that only the variable opens a store, even after `keyring unlock`.
func requireProtected(t *testing.T, n *harness.Node, drive, bucket string) {
	file := t.TempDir() + "/key"
	require.NoError(t, os.WriteFile(file, []byte(foldertest.KMSKey), 0o600))
	require.True(t, decryptsWith(t, n, drive, bucket, withKMSKey))
	require.False(t, decryptsWith(t, n, drive, bucket))
	require.Contains(t, n.CLI(t, "keyring", "unlock", file).Err, "was protected by MINIO_KMS_SECRET_KEY")
	require.NoFileExists(t, drive+"/ring.key")
}

func TestRestoredStoreWithoutSecretsIsProtected(t *testing.T) {
	t.Parallel()
	drive, restored, backup := t.TempDir(), t.TempDir(), t.TempDir()+"/backup"
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, withKMSKey)})
	bucket := n.Bucket(t)
	operator.Run(t, n, 0, "backup", backup)
	require.NoError(t, n.Stop())
	require.NoError(t, os.CopyFS(restored+"/volume-1", os.DirFS(drive+"/volume-1")))
	env := map[string]string{"MINIO_KMS_SECRET_KEY": foldertest.KMSKey}

	// A restore fails if it cannot write the marker.
	require.NoError(t, os.Link(drive+"/minikv.json", restored+"/minikv.json"))
	require.NoError(t, os.MkdirAll(restored+"/MINIO-KMS/obstacle", 0o700))
	r := harness.Command(t, env, "restore", "--data", restored, backup)
	require.NotZero(t, r.Code)
	require.Contains(t, r.Err, "MINIO-KMS")
	require.FileExists(t, restored+"/RESTORING")
	require.NoError(t, os.RemoveAll(restored+"/MINIO-KMS"))
	require.NoError(t, os.RemoveAll(restored+"/coordinator"))

	r = harness.Command(t, env, "restore", "--data", restored, backup)
	require.Zero(t, r.Code, r.Err)
	n.SetWrap(asMinIO(t, restored, withKMSKey))
	n.Restart()
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, kmsKeyName))
	requireProtected(t, n, restored, bucket)
}

func TestRestoreInPlaceKeepsAnUnprotectedStoreOpening(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive)})
	bucket := n.Bucket(t)
	require.NoError(t, n.Stop())
	r := harness.Command(t, map[string]string{"MINIO_KMS_SECRET_KEY": foldertest.KMSKey},
		"restore", "--data", drive, "--from-coordinator", drive, "--yes")
	require.Zero(t, r.Code, r.Err)
	require.NoFileExists(t, drive+"/MINIO-KMS")
	n.Run()
	require.Zero(t, putWithKMSKey(t, n.AWS(), bucket, "aws/s3"))
	require.True(t, decryptsWith(t, n, drive, bucket))
}

func TestRestoreMarksOnlyAProtectedStore(t *testing.T) {
	t.Parallel()
	drive, backup := t.TempDir(), t.TempDir()+"/backup"
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive, withKMSKey)})
	operator.Run(t, n, 0, "backup", backup)
	require.NoError(t, n.Stop())
	whole, err := os.ReadFile(backup)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(backup+".cut", whole[:len(whole)-1], 0o600))
	for _, c := range []struct {
		name, variable, value string
		source                []string
		says                  string
		isMarked              bool
	}{
		{"malformed key", "MINIO_KMS_SECRET_KEY", "short", []string{backup}, "cannot use", false},
		{"missing file", "MINIO_KMS_SECRET_KEY_FILE", drive + "/absent", []string{backup}, drive + "/absent", false},
		{"failed restore", "MINIO_KMS_SECRET_KEY", foldertest.KMSKey, []string{backup + ".cut"}, "must not be served", false},
		{"protected source", "MINIO_KMS_SECRET_KEY", "", []string{"--from-coordinator", drive, "--yes"}, "0 objects", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			restored := t.TempDir()
			r := harness.Command(t, map[string]string{c.variable: c.value}, append([]string{"restore", "--data", restored}, c.source...)...)
			require.Contains(t, r.Err, c.says)
			_, err := os.Stat(restored + "/MINIO-KMS")
			require.Equal(t, c.isMarked, err == nil)
		})
	}
}
