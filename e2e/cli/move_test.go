//go:build e2e

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// putWithKey stores an object in photos under the KMS key payroll, and returns the key's ARN.
func (s shell) putWithKey(name string, size int, acl types.ObjectCannedACL) string {
	out, err := s.AWS().PutObject(s.t.Context(), &s3.PutObjectInput{
		Bucket: new("photos"), Key: &name, Body: strings.NewReader(strings.Repeat("x", size)),
		ACL: acl, ServerSideEncryption: "aws:kms", SSEKMSKeyId: new("payroll"),
	})
	require.NoError(s.t, err)
	return *out.SSEKMSKeyId
}

func (s shell) kmsKey(path string) string {
	bucket, key, _ := strings.Cut(path, "/")
	out, err := s.AWS().HeadObject(s.t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(s.t, err)
	return aws.ToString(out.SSEKMSKeyId)
}

func (s shell) encryptByDefault(bucket string, algorithm types.ServerSideEncryption, key *string) {
	s.run(0, "mb -p", bucket)
	rule := &types.ServerSideEncryptionByDefault{SSEAlgorithm: algorithm, KMSMasterKeyID: key}
	_, err := s.AWS().PutBucketEncryption(s.t.Context(), &s3.PutBucketEncryptionInput{
		Bucket: &bucket,
		ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{
			Rules: []types.ServerSideEncryptionRule{{ApplyServerSideEncryptionByDefault: rule}},
		},
	})
	require.NoError(s.t, err)
}

// mc runs the built-in mc with the alias m for the shell's user, and root for the root of a node.
func (s shell) mc(code int, n *harness.Node, line string) string {
	cmd := exec.CommandContext(s.t.Context(), harness.Binary(s.t), strings.Fields(line)...)
	cmd.Args[0] = "mc"
	cmd.Env = []string{
		"HOME=" + s.t.TempDir(),
		"MC_HOST_m=" + strings.Replace(s.S3, "//", "//"+s.env["MINIKV_ACCESS_KEY"]+":"+s.env["MINIKV_SECRET_KEY"]+"@", 1),
		"MC_HOST_root=" + strings.Replace(n.S3, "//", "//"+harness.RootUser+":"+harness.RootPassword+"@", 1),
	}
	out, err := cmd.CombinedOutput()
	require.Equal(s.t, code, cmd.ProcessState.ExitCode(), "mc %s: %v\n%s", line, err, out)
	return string(out)
}

func TestMoveKeepsTheKMSKey(t *testing.T) {
	s := start(t)
	s.run(0, "kms add payroll")
	s.run(0, "kms add general")
	s.run(0, "mb --versioning plain")
	s.encryptByDefault("photos", "aws:kms", new("general"))
	s.encryptByDefault("named", "aws:kms", new("general"))
	s.encryptByDefault("unnamed", "aws:kms", nil)
	s.encryptByDefault("aes", "AES256", nil)
	s.put("named", "first")
	general := s.kmsKey("named/first")
	bob := s.asUser("bob", `{"Effect":"Allow","Action":["s3:*Object","s3:ListBucket","kms:*"],"Resource":"*"}`)
	for name, move := range map[string]func(to string){
		"root":        func(to string) { s.run(0, "mv --metadata a=b s3://photos/in/a s3://"+to+"/a") },
		"few-rights":  func(to string) { bob.run(0, "mv -r s3://photos/in s3://"+to) },
		"mc":          func(to string) { bob.mc(0, s.Node, "mv -r m/photos/in/ m/"+to) },
		"mc-checksum": func(to string) { s.mc(0, s.Node, "mv --checksum SHA256 m/photos/in/a m/"+to+"/a") },
		"mc-aliases":  func(to string) { bob.mc(0, s.Node, "mv m/photos/in/a root/"+to+"/a") },
	} {
		for _, bucket := range []string{"photos", "plain", "aes", "unnamed", "named"} {
			want := s.putWithKey("in/a", 10, "public-read")
			if bucket == "named" {
				want = general
			}
			move(bucket + "/" + name)
			require.Equal(t, want, s.kmsKey(bucket+"/"+name+"/a"), "%s to %s", name, bucket)
			require.NotContains(t, s.keys("photos"), "in/a")
			acl, err := s.AWS().GetObjectAcl(t.Context(), &s3.GetObjectAclInput{Bucket: &bucket, Key: new(name + "/a")})
			require.NoError(t, err)
			require.Len(t, acl.Grants, 1)
		}
	}
}

func TestMoveFailsIfItCannotKeepTheKMSKey(t *testing.T) {
	const remedy = "to give up the key, use cp and rm"
	s := start(t)
	s.run(0, "kms add payroll")
	s.putWithKey("a", 10, "")
	bob := s.asUser("bob", `{"Effect":"Allow","Action":["s3:*","kms:Decrypt"],"Resource":"*"}`)
	require.Contains(t, bob.run(6, "mv s3://photos/a s3://photos/b").Err, remedy)
	require.Contains(t, s.mc(1, harness.Start(t, harness.Options{}), "mv m/photos/a root/minikv/a"), remedy)
	require.Equal(t, []string{"a"}, s.keys("photos"))
	bob.run(0, "cp s3://photos/a s3://photos/b")
	require.Empty(t, s.kmsKey("photos/b"))
}

func TestACopyKeepsItsProtection(t *testing.T) {
	s := start(t)
	s.run(0, "kms add payroll")
	key := s.putWithKey("a", 10, "")
	s.run(0, "cp s3://photos/a s3://photos/a --cache-control no-store")
	require.Equal(t, key, s.kmsKey("photos/a"))

	other := harness.Start(t, harness.Options{})
	s.mc(0, other, "cp m/photos/a root/minikv/a")
	copied, err := other.AWS().HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("minikv"), Key: new("a")})
	require.NoError(t, err)
	require.Equal(t, types.ServerSideEncryptionAes256, copied.ServerSideEncryption)

	private := filepath.Join(t.TempDir(), "private")
	require.NoError(t, os.WriteFile(private, nil, 0o600))
	s.run(0, "cp s3://photos/a", private)
	s.run(0, "zip photos -o", private)
	s.mc(0, other, "cp m/photos/a "+private)
	info, err := os.Stat(private)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
}

func TestMoveWithinAFullQuota(t *testing.T) {
	s := start(t)
	s.run(0, "kms add payroll")
	key := s.putWithKey("photos/a +%", 400_000, "")
	s.putWithKey("public", 400_000, "public-read")
	s.run(0, "quota set photos 1MiB")
	s.run(0, "mv", "s3://photos/photos/a +%", "s3://photos/in/b")
	s.run(0, "mv -r --no-clobber s3://photos/in s3://photos/out")
	require.Equal(t, key, s.kmsKey("photos/out/b"))
	// A rename would ignore the flag, or keep the ACL.
	s.run(7, "mv --metadata a=b s3://photos/out/b s3://photos/c")
	s.run(7, "mv s3://photos/public s3://photos/c")
	require.Equal(t, []string{"out/b", "public"}, s.keys("photos"))
}
