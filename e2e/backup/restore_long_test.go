//go:build e2e && long

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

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

func TestUpgradedStoreIsRestoredFromMinIO(t *testing.T) {
	t.Parallel()
	r := onServer(t, harness.StartMinIO(t), false)
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease, Disks: 6, Env: map[string]string{},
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

func TestStatusNamesCoordinatorsThatWereLeftInPlace(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	original := r.newStore()
	putMany(t, original, "data", 2, 500_000)
	want := objectsIn(t, original, "data")
	backUp(t, original)
	original.Kill()

	nodes := harness.StartClusterWithDisks(t, 3, 1, r.serveFlags()...).Nodes
	file := filepath.Join(t.TempDir(), "loaded")
	run(t, nodes[0], 0, "repo", "load", file)
	for _, n := range nodes {
		n.Kill()
	}
	require.NoError(t, os.RemoveAll(filepath.Join(nodes[0].Data, "coordinator")))
	require.Zero(t, harness.Command(t, nil, "restore", file, "--data", nodes[0].Data).Code)
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	await(t, "the node answers", func() bool { return nodes[1].CLI(t, "status").Out != "" })
	harness.StatusShows(t, nodes[1], "only the two others are outdated", func(a ops.StatusAnswer) bool {
		var outdated []string
		for _, p := range a.Problems {
			if p.Code == ops.ProblemCoordinatorOutdated.Code {
				outdated = append(outdated, strings.Fields(p.Message)[1])
			}
		}
		return slices.Equal(outdated, []string{"n2", "n3"})
	})
	for _, n := range nodes[1:] {
		n.Kill()
		require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	}
	for _, n := range nodes[1:] {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
		require.Equal(t, want, objectsIn(t, n, "data"))
	}
}
