//go:build e2e && long

package miniofolder

import (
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
	file := filepath.Join(c.t.TempDir(), "policy.json")
	require.NoError(c.t, os.WriteFile(file, policy("Allow", "s3:*", "media/*"), 0o600))
	for _, name := range replacedPolicies {
		c.mc("admin", "policy", "create", "m", name, file)
	}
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
	for _, path := range []string{"media", "payroll", "payroll/a"} {
		old.put(path, "")
	}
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
		n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: "09fae68", Wrap: func(cmd *exec.Cmd) {
			value := func(flag string) string { return cmd.Args[slices.Index(cmd.Args, flag)+1] }
			f.asImage(t, cmd, value("--s3"), value("--rest"))
		}})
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
