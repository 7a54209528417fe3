//go:build e2e && long

package backups

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

//ci:part backups
func TestClusterIsRestoredOntoSeveralDisks(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	e := backUpEverything(t, r)
	for _, disks := range []int{2, 4} { // replicas, and another code
		own, data := r, filepath.Join(t.TempDir(), "data")
		own.url = copyOf(t, r.url)
		args := []string{"restore", "--disks.shared", "--data", data}
		for i := 2; i <= disks; i++ {
			args = append(args, "--data", fmt.Sprintf("%s-%d", data, i))
		}
		own.offline(0, args...)
		n := harness.Start(t, harness.Options{Data: data, Disks: disks, Args: own.serveFlags(eagerCollection...)})
		e.takeOver(t, n)
		run(t, n, 0, "status")
		n.Kill()
	}
}

//ci:part backups
func TestUpgradedStoreIsRestoredFromMinIO(t *testing.T) {
	t.Parallel()
	r := onServer(t, harness.StartMinIO(t), false)
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: "599c349", Disks: 6, Env: map[string]string{},
		Args: []string{"--code", "4+2", "--customer-keys-plaintext"}})
	e := fillWithEverything(t, n)
	require.NoError(t, n.Stop())
	n.SetRelease(false)
	n.Set(r.serveFlags()...)
	for name, value := range r.env {
		n.SetEnv(name, value)
	}
	n.Run()
	require.Contains(t, n.CLI(t, "repo", "init").Err, "minikv format raise")
	run(t, n, 0, "format", "raise")
	run(t, n, 0, "repo", "init")
	backUp(t, n)
	n.Kill()
	e.requireIn(t, r.serve(r.restore()))
}
