//go:build e2e

package cli

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// aws runs a command of aws s3, and returns its output.
func (s shell) aws(line string) string {
	t := s.t
	cmd := exec.CommandContext(t.Context(), "aws", strings.Fields("--endpoint-url "+s.S3+" s3 "+line)...)
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "LC_ALL=C.UTF-8", "TZ=UTC", "AWS_EC2_METADATA_DISABLED=true", "AWS_DEFAULT_REGION=us-east-1",
		"AWS_ACCESS_KEY_ID=" + harness.RootUser, "AWS_SECRET_ACCESS_KEY=" + harness.RootPassword,
	}
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func TestObjectCommandsFindTheS3Port(t *testing.T) {
	s := startWith(t, harness.Options{TLS: true}, "a")
	s = s.with("MINIKV_S3_ENDPOINT", "").with("MINIKV_CA_CERT", s.CertFile())
	for _, flag := range []string{"", "--endpoint " + s.REST, "--endpoint " + s.S3} {
		require.Equal(t, "a", s.run(0, "cat photos/a "+flag).Out)
	}
	require.Contains(t, s.with("MINIKV_SECRET_KEY", "wrong").run(6, "ls").Err, "credentials from MINIKV_ACCESS_KEY")
}

func TestMistakesChangeNothing(t *testing.T) {
	s := start(t, "a", "dir/", "dir/a")
	dir := tree(t, "a", "b/a")
	for code, lines := range map[int][]string{
		0: {"rm -r --dry-run photos", "cp -r --dry-run DIR s3://photos", "cp -r --dry-run s3://photos DIR", "mb -p photos", "list", "ls minikv", "stat photos"},
		1: {"mb photos", "mb -p --versioning photos", "rb photos"},
		2: {
			"rm photos", "rm photos/dir", "rm photos/dir/", "rm -r s3://", "rm photos/a --version-id=", "rm -r photos/dir --version-id 1",
			"rb --force photos/dir", "mb Photos", "cp DIR/a photos/a", "cp DIR s3://photos", "cp s3://photos/dir DIR", "cp - s3://photos/",
			"cp DIR/a DIR/b/a s3://photos/", "cp DIR/a DIR/b s3://photos/one", "cp -r s3://photos s3://photos/dir",
			"cp s3://photos/a DIR --content-type a/b", "cat photos", "cat photos/a --json",
			"undo restore --group 1", "undo restore photos --group 1 --to 1s", "undo restore photos --group 1 --user root",
		},
		3: {
			"ls nosuch", "ls photos/x", "cat photos/x", "stat photos/x", "stat nosuch", "rm photos/x", "rm -r photos/di", "rb --force nosuch",
			"cp s3://photos/x DIR/a", "cp DIR/x s3://photos", "cp DIR/a s3://nosuch", "cp -r s3://photos/x DIR",
		},
	} {
		for _, line := range lines {
			r := s.run(code, strings.ReplaceAll(line, "DIR", dir))
			t.Logf("minikv %s\n%s%s", line, r.Out, r.Err)
		}
	}
	require.Equal(t, []string{"a", "dir/", "dir/a"}, s.keys("photos"))
	require.Equal(t, map[string]string{"a": "local", "b/a": "local"}, filesIn(t, dir))
}

func TestRemoveNamesWhatStays(t *testing.T) {
	s := start(t, "dir/", "dir/../up", "dir/control\x01\r\n", "dir/keep", "dir2/a", "up")
	bob := s.asUser("bob", `{"Effect":"Allow","Action":["s3:ListBucket","s3:DeleteObject"],"Resource":"*"},
		{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::photos/dir/keep"}`)
	require.Contains(t, bob.run(8, "rm -r photos/dir").Err, "s3://photos/dir/keep: ")
	require.Contains(t, bob.run(6, "rm -r photos/dir --json").Out, `"error":`)
	bob.run(6, "rb --force photos")
	require.Equal(t, []string{"dir/keep", "dir2/a", "up"}, s.keys("photos"))
	bob.run(8, "remove photos/nosuch photos/up")
	require.Equal(t, []string{"dir/keep", "dir2/a"}, s.keys("photos"))
}

func TestForcedRemovalLeavesABucketWithSnapshotsAlone(t *testing.T) {
	s := start(t, "a")
	bob := s.asUser("bob", `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`) // may not list snapshots
	s.run(0, "mb --versioning vault")
	s.put("vault", "a")
	for _, bucket := range []string{"photos", "vault"} {
		s.run(0, "snapshot add "+bucket+" kept")
		require.Contains(t, bob.run(1, "rb --force "+bucket).Err, "minikv snapshot rm")
		require.Equal(t, []string{"a"}, s.keys(bucket))
		s.run(0, "snapshot rm "+bucket+" kept")
		bob.run(0, "rb --force "+bucket)
	}
}

func TestEmptyTimesAreRefused(t *testing.T) {
	s := start(t, "a")
	for _, line := range []string{"find photos --before=", "find photos --after=", "snapshot add photos kept --at="} {
		require.Contains(t, s.run(2, line).Err, "is empty", line)
	}
	require.Empty(t, s.run(0, "find photos").Err)
	for _, line := range []string{"log --no-follow --since=", "undelete photos --since=", "presign photos/a --expires="} {
		s.run(2, line)
	}
}

func TestForcedRemovalOfABucket(t *testing.T) {
	s := start(t)
	s.put("minikv", "value")
	s.run(1, "rb --force minikv")
	require.Len(t, s.keys("minikv"), 1, "a bucket that cannot be deleted is not emptied")

	s.run(0, "mb vault --object-lock")
	s.put("vault", "deleted", "held")
	s.run(0, "rm vault/deleted")
	hold := func(status types.ObjectLockLegalHoldStatus) {
		_, err := s.AWS().PutObjectLegalHold(t.Context(), &s3.PutObjectLegalHoldInput{
			Bucket: new("vault"), Key: new("held"), LegalHold: &types.ObjectLockLegalHold{Status: status},
		})
		require.NoError(t, err)
	}
	hold("ON")
	require.Contains(t, s.run(6, "rb --force vault").Err, `"held"`)
	require.Equal(t, 3, strings.Count(s.run(0, "ls --versions vault").Out, "\n"))
	hold("OFF")
	s.put("vault", slices.Repeat([]string{"more than a page"}, 1010)...)
	s.run(0, "rb --force vault")
	s.run(3, "ls vault")
	s.run(0, "undelete vault --yes")
	require.Equal(t, "held", s.run(0, "cat vault/held").Out)
}

func TestVersionsAndHeaders(t *testing.T) {
	s := start(t)
	s.run(0, "mb docs --versioning")
	s.run(0, "cp --metadata author=ann --storage-class standard_ia", tree(t, "a.html")+"/a.html", "s3://docs/a")
	require.Contains(t, s.run(0, "stat docs/a").Out, "STANDARD_IA")
	first := strings.Fields(s.run(0, "ls --versions docs").Out)[3]
	s.run(0, "snapshot add docs first")
	s.put("docs", "a")
	require.Equal(t, "locala", s.run(0, "cat docs--first-s3alias/a docs/a").Out)
	s.run(0, "cp s3://docs/a s3://docs/a --version-id", first)
	require.Regexp(t, `(?s)5 bytes.*content-type +text/html\n.*x-amz-meta-author +ann\n`, s.run(0, "stat docs/a").Out)
	s.run(0, "rm docs/a --version-id", first)
	s.run(3, "cat docs/a --version-id", first)
	require.Equal(t, "local", s.run(0, "cp s3://docs/a -").Out)
}

func TestMakeBucketLeavesAnUnlistableBucketAlone(t *testing.T) {
	s := start(t)
	bob := s.asUser("bob", `{"Effect":"Allow","Action":"s3:*","Resource":"*"},{"Effect":"Deny","Action":"s3:ListBucket","Resource":"*"}`)
	bob.run(6, "mb photos --versioning")
	require.Regexp(t, "versioning +off", s.run(0, "stat photos").Out)
	bob.run(0, "mb fresh --versioning")
}

func TestListPointsAUserToTheirFolder(t *testing.T) {
	bob := start(t, "bob/a").asUser("bob", `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*","Condition":{"StringLike":{"s3:prefix":"bob/*"}}}`)
	require.Contains(t, bob.run(6, "ls photos").Err, "minikv buckets")
	require.Contains(t, bob.run(6, "ls photos/bob").Err, "final slash")
	bob.run(0, "ls photos/bob/")
}
