//go:build e2e

package deploy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// declaringNode is a server with a setup file, and an object cat in the bucket photos.
type declaringNode struct {
	*harness.Node
	t    *testing.T
	file string
}

func startDeclaring(t *testing.T, opt harness.Options, text string) declaringNode {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it restarts a single server")
	}
	file := filepath.Join(t.TempDir(), "setup.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	opt.Args = append(opt.Args, "--setup", file)
	n := declaringNode{harness.Start(t, opt), t, file}
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(), "photos", "cat", []byte("meow")))
	return n
}

func (n declaringNode) restartWith(text string) {
	require.NoError(n.t, n.Stop())
	require.NoError(n.t, os.WriteFile(n.file, []byte(text), 0o600))
	n.Run()
}

func (n declaringNode) must(args ...string) string {
	n.t.Helper()
	ran := n.CLI(n.t, args...)
	require.Zero(n.t, ran.Code, ran.Err)
	return ran.Out
}

func (n declaringNode) readsAsAnn(secret string) bool {
	return readPhotoAs(n.t, n.Node, "ann", secret) == nil
}

func (n declaringNode) isPublic() bool {
	return anonymousGetStatus(n.t, n.Node, "photos/cat") == http.StatusOK
}

func setupProblems(t *testing.T, n *harness.Node) (all []ops.Problem) {
	t.Helper()
	status, _ := harness.StatusOf(t, n)
	for _, p := range status.Problems {
		if p.Code == ops.ProblemSetupDiffers.Code {
			all = append(all, p)
		}
	}
	return all
}

const annAndPhotos = `
users: [{name: ann, secret_key: first-secret, policies: [readwrite]}]
buckets: [{name: photos, anonymous: download}]
`

func TestAReplacedSecretNeverReturns(t *testing.T) {
	n := startDeclaring(t, harness.Options{}, annAndPhotos)
	n.restartWith(strings.Replace(annAndPhotos, "first", "second", 1))
	require.False(t, n.readsAsAnn("first-secret"))
	require.True(t, n.readsAsAnn("second-secret"))

	n.restartWith(annAndPhotos)
	require.False(t, n.readsAsAnn("first-secret"))
	require.Contains(t, setupProblems(t, n.Node)[0].Message, "may have leaked")
}

func TestASecretDoesNotReturnWithItsAccessKey(t *testing.T) {
	n := startDeclaring(t, harness.Options{}, annAndPhotos)
	n.restartWith("buckets: [photos]")
	n.restartWith(annAndPhotos)
	require.True(t, n.readsAsAnn("first-secret"), "nothing has replaced it")

	n.restartWith(strings.Replace(annAndPhotos, "secret_key: first", "access_key: other, secret_key: second", 1))
	n.restartWith(annAndPhotos)
	require.False(t, n.readsAsAnn("first-secret"))
	require.Contains(t, setupProblems(t, n.Node)[0].Message, "may have leaked")
}

func TestADeclarationLeavesWhatCommandsHaveMade(t *testing.T) {
	const photos = "buckets: [{name: photos, anonymous: '%s', lifecycle: [{Filter: {Prefix: tmp/}, Expiration: {Days: %d}}]}]\n"
	n := startDeclaring(t, harness.Options{}, fmt.Sprintf(photos, "download", 7))
	n.must("bucket", "photos", "--public", "off")
	n.must("bucket", "photos", "--folder", "keep", "--expire", "100d", "--yes")
	var made struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	n.must("user", "add", "bob", "--policy", "readwrite")
	require.NoError(t, json.Unmarshal([]byte(n.must("key", "add", "bob", "--json")), &made))

	n.restartWith(fmt.Sprintf(photos+"users: [{name: bob, access_key: %s, secret_key: other-secret}]", "download,list", 9, made.AccessKey.AccessKeyId))
	require.False(t, n.isPublic(), "download was revoked")
	require.Equal(t, http.StatusOK, anonymousGetStatus(t, n.Node, "photos"))
	require.Regexp(t, `(?s)tmp/.*after 9d.*keep/.*after 100d`, n.must("bucket", "photos"))
	require.Contains(t, setupProblems(t, n.Node)[0].Message, "a command has made that key")

	n.restartWith("buckets: [photos]")
	require.NoError(t, readPhotoAs(t, n.Node, made.AccessKey.AccessKeyId, made.AccessKey.SecretAccessKey))
	require.Contains(t, n.must("bucket", "photos"), "keep/")
	require.NotContains(t, n.must("bucket", "photos"), "tmp/")
}

func TestAnUnchangedDeclarationUndoesNothing(t *testing.T) {
	n := startDeclaring(t, harness.Options{}, annAndPhotos)
	require.True(t, n.isPublic())
	require.Equal(t, http.StatusForbidden, anonymousGetStatus(t, n.Node, "photos"), "download does not allow listing")
	n.must("user", "remove", "ann")
	n.must("bucket", "photos", "--public", "off")
	n.restartWith(annAndPhotos)
	require.False(t, n.readsAsAnn("first-secret"))
	require.False(t, n.isPublic())
	require.Empty(t, setupProblems(t, n.Node))
}

func TestARemovedLineWithdrawsOnlyWhatItGranted(t *testing.T) {
	n := startDeclaring(t, harness.Options{}, annAndPhotos)
	n.restartWith("")
	require.True(t, n.isPublic(), "an empty file withdraws nothing")
	require.True(t, n.readsAsAnn("first-secret"))

	n.must("policy", "attach", "readonly", "--user", "ann")
	n.restartWith("{users: [{name: ann, secret_key: first-secret}], buckets: [photos]}")
	require.False(t, n.isPublic())
	require.True(t, n.readsAsAnn("first-secret"), "the policy that was attached by hand stays")
	require.Error(t, harness.PutKey(t.Context(), n.AWSAs("ann", "first-secret"), "photos", "dog", nil))

	n.restartWith("buckets: [others]")
	require.False(t, n.readsAsAnn("first-secret"))
	require.Contains(t, n.must("user", "list"), "ann")
	require.Equal(t, "meow", n.must("cat", "photos/cat"))
}

func TestADeclarationErasesNoData(t *testing.T) {
	expiring := func(days string) string {
		return "buckets: [{name: photos, lifecycle: [{Filter: {Prefix: ''}, Expiration: {Days: " + days + "}}]}]"
	}
	n := startDeclaring(t, harness.Options{}, expiring("7"))
	n.restartWith(expiring("365"))
	require.Contains(t, n.must("bucket", "photos"), "365")

	n.restartWith(expiring("1"))
	require.Contains(t, n.must("bucket", "photos"), "365")
	remedy := setupProblems(t, n.Node)[0].Remedy
	require.Equal(t, "minikv bucket photos --expire 1d --yes", remedy)
	n.must(strings.Fields(remedy)[1:]...)
	require.Empty(t, setupProblems(t, n.Node))
}

func TestAChangedSoftDeletePeriodIsApplied(t *testing.T) {
	n := startDeclaring(t, harness.Options{}, annAndPhotos)
	n.must("rm", "photos/cat")
	n.SetEnv("MINIKV_SOFT_DELETE_PERIOD", "30d")
	n.restartWith(annAndPhotos)
	require.Contains(t, n.must("undo", "status"), "30d")

	n.SetEnv("MINIKV_SOFT_DELETE_PERIOD", "off")
	n.restartWith(annAndPhotos)
	require.Contains(t, n.must("undo", "ls", "photos"), "cat")
	require.Contains(t, setupProblems(t, n.Node)[0].Remedy, "minikv undo set")
}
