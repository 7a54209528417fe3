//go:build kubernetes

package chart

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestBackupIsRestoredIntoNewReleases follows the section Backups of docs/guides/containers.md. It
// backs up a single pod, and restores it into a single pod and into a cluster with several disks.
func TestBackupIsRestoredIntoNewReleases(t *testing.T) {
	l := newLab(t)
	if l == nil {
		return
	}
	const (
		repository = "\nbackup: {existingClaim: backups, passphraseSecret: minikv-backup}"
		metadata   = "/data/minikv/loaded.backup"
	)
	k := newKubelet(l)
	run := func(args ...string) {
		t.Helper()
		_, err := k.exec(args...)
		require.NoError(t, err, args)
	}
	stop := func() { k.api.kubectl("delete", "statefulset", "minikv", "--cascade=foreground") }
	inPods := func(pattern string) []string {
		paths, err := filepath.Glob(l.dir + "/minikv-*" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, paths)
		return paths
	}
	k.api.kubectl("create", "secret", "generic", "minikv-backup", "--from-literal=passphrase=a passphrase for this test")
	k.release("replicas: 1" + repository + bucketValues)
	k.awaitEndpoints(1)
	load := startLoad(t, k)
	load.finish()
	run("repo", "init")
	run("repo", "backup")
	run("repo", "verify") // It needs a directory for temporary files.

	for _, shape := range []struct{ pods, disks int }{{1, 1}, {3, 2}} {
		stop()
		for _, dir := range inPods("/data/minikv") {
			require.NoError(t, os.RemoveAll(dir))
		}
		values := fmt.Sprintf("replicas: %d\nstorage: {disks: %d}", shape.pods, shape.disks) + repository + bucketValues
		k.release(values)
		run("repo", "load", metadata)

		stop()
		k.release(values + "\nmaintenanceImage: minikv-minio")
		for _, dir := range inPods("/data*/minikv/coordinator") {
			require.NoError(t, os.Rename(dir, dir+".empty"))
		}
		run("restore", metadata, "--data", "/data/minikv")
		require.NoError(t, os.Remove(l.rootDir("minikv-0")+metadata))

		stop()
		k.awaitEndpoints(0)
		k.release(values)
		k.awaitEndpoints(shape.pods)
		load.verify()
		run("verify")
		run("resume", "--yes")
		run("repo", "adopt")
		run("repo", "backup")
		k.awaitHealthy()
	}
}
