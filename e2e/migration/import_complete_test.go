//go:build e2e

package migration

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestImportWithoutFalseLosses runs imports that can copy everything, and checks that they exit
// with 0 instead of reporting a loss.
func TestImportWithoutFalseLosses(t *testing.T) {
	t.Parallel()
	s := storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}})}
	run := func(name string, test func(t *testing.T, there, here rawClient)) {
		t.Run(name, func(t *testing.T) { test(t, rawClient{t, s.from}, rawClient{t, s.to}) })
	}

	run("a quota is lost only if it was seen", func(t *testing.T, there, here rawClient) {
		there.put("quota", "")
		there.put("quota/a", "a")
		require.Zero(t, s.from.CLI(t, "quota", "set", "quota", "1GiB").Code)
		for _, n := range []*harness.Node{s.from, s.to} {
			addUser(t, n, "mover", "mover-secret")
			adminCall(t, n, "set-user-or-group-policy?policyName=readwrite&userOrGroup=mover", nil)
		}
		ran := s.run(t, "import", "--from", s.from.S3, "--bucket", "quota", "--from-access-key", "mover", "--from-secret-key", "mover-secret")
		require.Zero(t, ran.Code, "%+v", ran)
		require.Contains(t, ran.Out+ran.Err, "only an administrator of the source can read it")
		require.Equal(t, "a", here.get("quota/a"))
		s.imports(t, "--bucket quota=limited --access-key mover --secret-key mover-secret", "quota")
	})

	run("versions reach a bucket whose versioning is suspended", func(t *testing.T, there, here rawClient) {
		suspended := strings.Replace(versioningOn, "Enabled", "Suspended", 1)
		write := func(bodies ...string) {
			there.put("suspended?versioning", versioningOn)
			for _, body := range bodies {
				there.put("suspended/k", body)
			}
			there.put("suspended?versioning", suspended)
		}
		check := func() {
			require.Equal(t, versionsOf(t, s.from, "suspended"), versionsOf(t, s.to, "suspended"))
			require.Contains(t, here.get("suspended?versioning"), "Suspended")
		}
		there.put("suspended", "")
		write("1", "2")
		s.imports(t, "--bucket suspended", "versions")
		s.imports(t, "--bucket suspended --versions")
		check()

		f := s.follow(t, "--bucket", "suspended", "--versions")
		f.await(t, "in step")
		require.NoError(t, harness.Suspend(f.Process))
		write("3", "4")
		require.NoError(t, f.Process.Signal(syscall.SIGINT))
		require.NoError(t, f.Process.Signal(syscall.SIGCONT))
		require.Zero(t, f.exitCode())
		check()

		here.put("own", "")
		here.put("own?versioning", suspended)
		s.report(t, 8, "import", "--from", s.from.S3, "--bucket", "suspended=own", "--versions")
		require.Empty(t, versionsOf(t, s.to, "own"), "import must not change a setting that it did not create")
	})

	run("new settings wait for the objects that are older", func(t *testing.T, there, here rawClient) {
		there.put("frozen", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
		f := s.follow(t, "--bucket", "frozen", "--versions")
		f.await(t, "in step")
		require.NoError(t, harness.Suspend(f.Process))
		there.put("frozen/a", "a")
		there.put("frozen?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>"+
			"<Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
		require.NoError(t, f.Process.Signal(syscall.SIGINT))
		require.NoError(t, f.Process.Signal(syscall.SIGCONT))
		require.Zero(t, f.exitCode())
		require.Contains(t, here.get("frozen?object-lock"), "COMPLIANCE")
		require.Empty(t, here.header("frozen/a", retainHeader))
	})

	run("a changed ACL follows the new Deny that limits it", func(t *testing.T, there, here rawClient) {
		there.put("limit", "")
		there.put("limit/a", "a")
		s.imports(t, "--bucket limit")
		there.put("limit/a?acl", "", "X-Amz-Acl", "public-read")
		there.put("limit?policy", bucketPolicyOf("Deny", "DeleteObject", "limit"))
		s.imports(t, "--bucket limit")
		require.Contains(t, here.get("limit/a?acl"), "AllUsers")
	})

	run("read-through copies with random ETags are equal", func(t *testing.T, there, here rawClient) {
		there.put("random", "")
		there.put("random/a", "a", encryptHeader, "aws:kms")
		ran := s.run(t, "import", "--from", s.from.S3, "--bucket", "random", "--read-through")
		require.Zero(t, ran.Code, "%+v", ran)
		s.imports(t, "--bucket random --verify")
		here.put("random/a", "b", encryptHeader, "aws:kms")
		s.report(t, 8, "import", "--from", s.from.S3, "--bucket", "random", "--verify")
	})
}
