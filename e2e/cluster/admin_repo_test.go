//go:build !e2e

package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// repositoryAt returns the settings for a repository in a new bucket of another store.
func repositoryAt(t *testing.T, other *site.Site) []string {
	site.PutAllSizes(t, other.S3, "backups")
	file := filepath.Join(t.TempDir(), "passphrase")
	require.NoError(t, os.WriteFile(file, []byte("correct horse battery"), 0o600))
	return []string{
		"MINIKV_BACKUP_TO=" + other.Node.S3URL() + "/backups/repo", "MINIKV_BACKUP_PASSWORD_FILE=" + file,
		"MINIKV_BACKUP_EVERY=off", "MINIKV_BACKUP_ACCESS_KEY=" + inproc.RootKey, "MINIKV_BACKUP_SECRET_KEY=" + inproc.RootSecret,
	}
}

// repository backs up the cluster, and restores the backup into a new store. It restarts the nodes.
func (x *adminSuite) repository(t *testing.T) {
	settings := repositoryAt(t, x.other)
	for _, n := range site.Running(x.cluster) {
		n.Env = append(n.Env, settings...)
		require.NoError(t, n.Stop())
		require.NoError(t, n.Open())
	}
	x.useFollower(t)
	site.CreateBucket(t, x.S3, "backed-up")
	site.Put(t, x.S3, "backed-up", "key", []byte("body"))
	site.Do(t, x.Site, ops.RepoInit, &ops.RepoInitRequest{})
	made := site.Do(t, x.Site, ops.RepoBackup, &ops.RepoBackupRequest{}).Backup
	require.Empty(t, made.Lacks)
	require.Contains(t, site.Do(t, x.Site, ops.RepoList, &ops.RepoListRequest{}).Backups, made)
	site.Await(t, x.Site, ops.RepoStatus, nil, func(a *ops.RepoStatusAnswer) bool { return a.LastGood != nil && a.LastGood.ID == made.ID })
	x.Remove(t, "backed-up", "key")
	site.DoWithEvents[ops.RepoRestored](t, x.Site, ops.RepoRestore, &ops.RepoRestoreRequest{Bucket: "backed-up"})
	require.Equal(t, "body", string(site.Get(t, x.S3, "backed-up", "key")))
	require.True(t, site.Do(t, x.Site, ops.RepoHold, &ops.RepoHoldRequest{Backup: made.ID}).Held)

	n := inproc.NewNode(t, x.network, "restored", site.TwoDisks...)
	n.Env = append(n.Env, settings...)
	require.NoError(t, n.Open())
	restored := site.At(n, x.client)
	restored.Admin = recorder{restored.REST, x.api, &x.succeeded}
	require.Equal(t, made, site.Do(t, restored, ops.RepoLoad, &ops.RepoLoadRequest{}).Backup)
	var metadata download
	_, err := restored.Admin.Operate(t.Context(), ops.RepoLoaded.Spec, nil, &metadata)
	require.NoError(t, err)
	restore(t, &inproc.Cluster{Nodes: []*inproc.Node{n}}, &metadata)
	site.RequireAllSizes(t, restored.S3, "before")
	site.Do(t, restored, ops.RepoAdopt, &ops.RepoAdoptRequest{})
	site.RequireRefused(t, x.Site, ops.RepoBackup, &ops.RepoBackupRequest{}, "belongs to another store")
}
