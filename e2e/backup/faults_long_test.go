//go:build e2e && long

package backup

import (
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func (r repository) startFleet(p harness.Plan, flags ...string) *harness.Fleet {
	p.Args, p.Change = r.serveFlags(flags...), func(_ string, o *harness.Options) { maps.Copy(o.Env, r.env) }
	return harness.StartFleet(r.t, p)
}

// successorOf waits until another node leads.
func successorOf(t *testing.T, f *harness.Fleet, old *harness.Node) (leader *harness.Node) {
	await(t, "a new leader", func() bool {
		leader, _ = f.FindLeader()
		return leader != nil && leader != old
	})
	return leader
}

// backUpUntil starts a backup, and returns when it has reached the gate. It starts another one if
// an election, as on a busy machine, has ended the backup before that.
func backUpUntil(t *testing.T, f *harness.Fleet, g *gate) <-chan harness.Ran {
	for deadline := time.After(patience); ; {
		done := inBackground(t, f.Leader(), "repo", "backup")
		select {
		case <-g.reached:
			return done
		case ran := <-done:
			require.Equal(t, 5, ran.Code, "%s%s", ran.Out, ran.Err)
		case <-deadline:
			t.Fatal("no request has reached the gate")
		}
	}
}

// TestLeaderFailsAtEachWrite tries to break I36. The write of the failed leader arrives only after
// its successor has made a backup and deleted the previous one.
func TestLeaderFailsAtEachWrite(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]struct{ begin, end func(*harness.Node) }{
		"killed": {(*harness.Node).Kill, (*harness.Node).Run}, "frozen": {(*harness.Node).Freeze, (*harness.Node).Thaw},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, p := behindProxy(t)
			f := r.startFleet(harness.Plan{Nodes: 3}, "--backup.keep=last=1", "--soft-delete.period=off", "--queue.delay=0s")
			run(t, f.Leader(), 0, "repo", "init")
			putMany(t, f.Leader(), "data", 2, 5000)
			backUp(t, f.Leader())
			for _, method := range []string{http.MethodPut, http.MethodDelete} {
				for _, folder := range []string{"/packs/", "/catalog/", "/metadata/", "/manifests/", "/heads/"} {
					t.Log(method, folder)
					put(t, f.Leader(), "data", "0", harness.ForVolumes(method+folder))
					g := p.holdAfter(t, 0, func(r *http.Request) bool { return r.Method == method && strings.Contains(r.URL.Path, folder) })
					interrupted := backUpUntil(t, f, g)
					old := f.Leader()
					fault.begin(old)
					p.gate.Store(nil)
					r.offline(0, "repo", "verify", "--deep")
					ran := successorOf(t, f, old).Ask(t, "repo", "backup")
					require.Zero(t, ran.Code, ran.Err)
					g.open()
					fault.end(old)
					<-interrupted
					r.offline(0, "repo", "verify", "--deep")
				}
			}
			require.Equal(t, objectsIn(t, f.Leader(), "data"), objectsIn(t, r.serve(r.restore()), "data"))
		})
	}
}

// TestLoadContinuesAfterRestarts also shows that a leader needs no gateway for a load or a backup.
func TestLoadContinuesAfterRestarts(t *testing.T) {
	t.Parallel()
	r, p := behindProxy(t)
	n := r.newStore("--encrypt")
	putMany(t, n, "data", manyObjects, 1<<20)
	want := objectsIn(t, n, "data")
	backUp(t, n)
	n.Kill()

	f := r.startFleet(harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 1}, append([]string{harness.StableLeader}, eagerCollection...)...)
	nodes, gateway := slices.Concat(f.Coordinators(), f.Volumes(), f.Gateways()), f.Gateways()[0]
	file, g := filepath.Join(t.TempDir(), "loaded"), p.holdAfter(t, firstReads, readsPack)
	load := inBackground(t, gateway, "repo", "load", file)
	g.awaitRequest(t)
	requireRefusesClients(t, gateway)
	f.Volumes()[0].Kill()
	g.open()
	require.Contains(t, (<-load).Err, "repeat the command")
	require.NoFileExists(t, file)
	for _, n := range nodes {
		n.Kill()
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
	}
	requireRefusesClients(t, gateway)
	awaitCollection(t, gateway)
	require.Less(t, answer[ops.RepoLoadAnswer](t, gateway, 0, "repo", "load", file).CopiedBlobs, int64(manyObjects))
	finishLoad(t, file, nodes)
	run(t, gateway, 0, "resume", "--yes")
	awaitCollection(t, gateway)
	require.Equal(t, want, objectsIn(t, gateway, "data"))
	run(t, gateway, 0, "verify", "--deep")

	run(t, gateway, 0, "repo", "adopt")
	put(t, gateway, "data", "sse-s3", harness.ForVolumes("new"))
	require.EqualValues(t, 1, backUp(t, gateway).CopiedBlobs)
	require.Equal(t, objectsIn(t, gateway, "data"), objectsIn(t, r.serve(r.restore()), "data"))
}

func TestErasureDoesNotWaitForSlowBackup(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--backup.limit=2MiB")
	putMany(t, n, "data", 32, 1<<20)
	const name = "person-to-forget"
	put(t, n, "data", name, harness.ForVolumes(name))
	began, backup := time.Now(), inBackground(t, n, "repo", "backup")
	await(t, "the copy", func() bool {
		p := repoStatus(n).Running
		return p != nil && p.Step == "copying data"
	})
	remove(t, n, "data", name)
	run(t, n, 0, "undo", "purge", "data/"+name, "--exact", "--erase", "--yes")
	require.Empty(t, backup, "the backup is still running")
	ran := <-backup
	require.Zero(t, ran.Code, ran.Err)
	require.Greater(t, time.Since(began), 12*time.Second, "backup.limit applies")
	require.Equal(t, objectsIn(t, n, "data"), objectsIn(t, r.serve(r.restore()), "data"))
	require.NoError(t, n.Stop())
	for file, content := range filesIn(t, n.Data) {
		require.False(t, strings.Contains(content, name), file)
	}
}
