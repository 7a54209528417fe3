//go:build e2e && long

package miniofolder

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// replacedPolicies are the built-in policies of MinIO that the setup job limits to one bucket.
var replacedPolicies = []string{"readwrite", "writeonly", "diagnostics", "consoleAdmin"}

func (c client) replacePolicies() {
	for _, name := range replacedPolicies {
		c.createPolicy(name, policy("Allow", "s3:*", "media/*"))
	}
}

func (c client) createPolicy(name string, text []byte) {
	file := filepath.Join(c.t.TempDir(), "policy.json")
	require.NoError(c.t, os.WriteFile(file, text, 0o600))
	c.mc("admin", "policy", "create", "m", name, file)
}

func (c client) putPayroll() {
	for _, path := range []string{"media", "payroll", "payroll/a"} {
		c.put(path, "")
	}
}

func (f folder) startImageOf050(t *testing.T) *harness.Node {
	return harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.FifthRelease, Wrap: func(cmd *exec.Cmd) {
		value := func(flag string) string { return cmd.Args[slices.Index(cmd.Args, flag)+1] }
		f.asImage(t, cmd, value("--s3"), value("--rest"))
	}})
}

// attachPolicies gives each of the policies to a user of that name, and returns their rights.
func (c client) attachPolicies(names ...string) map[string]int {
	rights := map[string]int{}
	for _, name := range names {
		c.mc("admin", "user", "add", "m", name, secretOf(name))
		c.mc("admin", "policy", "attach", "m", name, "--user", name)
		c.mc("admin", "group", "add", "m", name, name)
		c.mc("admin", "policy", "attach", "m", name, "--group", name)
		for _, request := range []string{"PUT media/b", "GET payroll/a", "PUT payroll/b", "GET payroll"} {
			method, target, _ := strings.Cut(request, " ")
			rights[name+" "+request] = c.as(name).send(method, target, nil).status
		}
	}
	return rights
}

func TestSetupJobGrantsNothingNewAfterATakeover(t *testing.T) {
	t.Parallel()
	all := append([]string{"readonly"}, replacedPolicies...)
	f := newFolder(t, newest, oneDrive)
	old, stop := f.startMinIO(t)
	old.putPayroll()
	old.replacePolicies()
	want := old.attachPolicies(all...)
	stop()
	requireSameRights := func(t *testing.T, n *harness.Node) {
		c := rootClient(t, n)
		require.Equal(t, want, c.attachPolicies(all...))
		c.replacePolicies()
		n.Restart()
		require.Equal(t, want, c.attachPolicies(all...))
	}
	t.Run("by this release", func(t *testing.T) { requireSameRights(t, f.clone(t).startImage(t)) })
	t.Run("by 0.5.0", func(t *testing.T) {
		n := f.startImageOf050(t)
		require.NotEqual(t, want, rootClient(t, n).attachPolicies(all...))
		n.SetRelease(false)
		n.Restart()
		st := harness.StatusShows(t, n, "the wrong attachments", func(st ops.StatusAnswer) bool { return len(st.Problems) >= 2*len(all) })
		for _, p := range st.Problems {
			if p.Code == ops.ProblemPolicyTooWide.Code {
				requireCode(t, 0, n.CLI(t, strings.Fields(p.Remedy)[1:]...))
			}
		}
		requireSameRights(t, n)
	})
}

func TestUpgradeAddsThePoliciesThatATakeoverLeftOut(t *testing.T) {
	t.Parallel()
	f := newFolder(t, newest, oneDrive)
	old, stop := f.startMinIO(t)
	old.putPayroll()
	old.createPolicy("consoleAdmin", policy("Allow", "s3:*", "media*/"))
	old.createPolicy("ReadWrite", policy("Allow", "s3:*", "*"))
	old.createPolicy("readwrite", policy("Allow", "s3:*", "media/*"))
	old.createPolicy("writeonly", []byte(`{"Version":"2012-10-17","Statement":[`+
		`{"Effect":"Allow","Action":["s3:PutObject"],"NotResource":["arn:aws:s3:::payroll/*"]}]}`))
	stop()
	n := f.startImageOf050(t)
	for _, name := range []string{"consoleAdmin", "readwrite", "writeonly"} {
		requireCode(t, 0, n.CLI(t, "user", "add", "old-"+name, "--policy", name))
	}
	n.SetRelease(false)
	n.Restart()
	c := rootClient(t, n)
	var allowed []string
	for request, status := range c.attachPolicies("readwrite", "writeonly", "readonly") {
		if status == http.StatusOK {
			allowed = append(allowed, request)
		}
	}
	require.ElementsMatch(t, []string{"readwrite PUT media/b", "writeonly PUT media/b", "readonly GET payroll/a"}, allowed)
	require.Regexp(t, "old-consoleAdmin has.*old-readwrite has.*old-writeonly has", n.CLI(t, "status").Out)
	require.Contains(t, n.CLI(t, "policy", "attach", "writeonly", "--user", "readonly").Err, "attach minio-writeonly")
	require.Contains(t, n.CLI(t, "user", "add", "ann", "--policy", "writeonly").Err, "attach minio-writeonly")

	c.mc("admin", "policy", "rm", "m", "consoleAdmin")
	n.Restart()
	require.NotContains(t, n.CLI(t, "policy", "list").Out, "minio-consoleAdmin")
}

func TestMinIOImportsHiddenBuiltinPolicies(t *testing.T) {
	t.Parallel()
	f := newFolder(t, newest, oneDrive)
	old, stop := f.startMinIO(t)
	old.putPayroll()
	stop()
	n := f.clone(t).startImage(t)
	c := rootClient(t, n)
	want := c.attachPolicies(append([]string{"AmazonS3ReadOnlyAccess"}, replacedPolicies...)...)
	c.replacePolicies()
	archive := filepath.Join(t.TempDir(), "iam.zip")
	c.mc("admin", "cluster", "iam", "export", "m", "--output", archive)
	old, stop = f.startMinIO(t)
	defer stop()
	old.mc("admin", "cluster", "iam", "import", "m", archive)
	for request, status := range want {
		words := strings.Fields(request)
		require.Equal(t, status, old.as(words[0]).send(words[1], words[2], nil).status, request)
	}
}
