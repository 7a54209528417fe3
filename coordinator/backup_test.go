package coordinator_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"minikv/coordinator"
	"minikv/coordinator/backupfile"
	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

func layoutOf(t *testing.T, c *coordinator.Coordinator) *metapb.Layout {
	t.Helper()
	a, err := c.Read(t.Context(), &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	must(t, err)
	return a.GetLayout()
}

// TestBackupRestoresAsNewCluster checks that a restore has all objects of the backup, in a cluster
// with a new ID and higher epochs. A power failure right after the restore, or after the first
// start, loses nothing.
func TestBackupRestoresAsNewCluster(t *testing.T) {
	fs := vfs.NewMem()
	c := open(t, testConfig(t, fs, "/c"))
	m := connect(t, c)
	b := createBucket(t, m, "bucket")
	for i := range 20 {
		must(t, put(t.Context(), m, b, fmt.Sprint("k", i)))
	}
	var file bytes.Buffer
	must(t, c.Backup(t.Context(), &file))
	must(t, put(t.Context(), m, b, "later"))
	if left, err := fs.List("/c"); err != nil || bytes.Contains([]byte(fmt.Sprint(left)), []byte("backup")) {
		t.Fatalf("left behind: %v, %v", left, err)
	}
	was := layoutOf(t, c)

	r, err := coordinator.Restore(fs, "/r", bytes.NewReader(file.Bytes()))
	must(t, err)
	if r.Objects != 20 || r.Buckets != 1 {
		t.Fatalf("%+v", r)
	}
	crashed := fs.CrashClone(vfs.Survival{})
	again := open(t, testConfig(t, crashed, "/r"))
	now := layoutOf(t, again)
	if bytes.Equal(now.Cluster.Id, was.Cluster.Id) || now.Cluster.Epoch <= was.Cluster.Epoch+1000 || now.Shards[0].Epoch <= was.Shards[0].Epoch {
		t.Fatalf("it passes for the old cluster: %v", now.Cluster)
	}
	m = connect(t, again)
	for i := range 20 {
		if !exists(t, m, "bucket", fmt.Sprint("k", i)) {
			t.Fatalf("k%d is lost", i)
		}
	}
	if exists(t, m, "bucket", "later") {
		t.Fatal("a backup holds what came after it")
	}
	must(t, put(t.Context(), m, b, "new"))
	third := open(t, testConfig(t, crashed.CrashClone(vfs.Survival{}), "/r"))
	if m := connect(t, third); !exists(t, m, "bucket", "new") || !exists(t, m, "bucket", "k7") {
		t.Fatal("lost after the second start")
	}
	must(t, third.TickOnce(t.Context()))
}

// TestRestoredClusterDoesNotReuseIDs checks that a restored cluster does not reuse the bucket IDs
// and epochs that the old cluster used after the backup. That must also hold for a backup of a
// restored cluster.
func TestRestoredClusterDoesNotReuseIDs(t *testing.T) {
	fs := vfs.NewMem()
	c := open(t, testConfig(t, fs, "/c0"))
	last, seen := []byte{}, uint64(0)
	for i := range 3 {
		var file bytes.Buffer
		must(t, c.Backup(t.Context(), &file))
		b := createBucket(t, connect(t, c), fmt.Sprint("after-backup-", i))
		epoch := layoutOf(t, c).Cluster.Epoch
		if bytes.Compare(b.Id, last) <= 0 || epoch <= seen {
			t.Fatalf("bucket %x after %x, epoch %d after %d", b.Id, last, epoch, seen)
		}
		last, seen = b.Id, epoch
		must(t, c.Close())
		dir := fmt.Sprint("/c", i+1)
		_, err := coordinator.Restore(fs, dir, &file)
		must(t, err)
		c = open(t, testConfig(t, fs, dir))
	}
}

// TestRestoreRefusesExistingDirAndDamagedBackup checks that Restore refuses an existing directory
// and a truncated or damaged backup, and leaves no files behind.
func TestRestoreRefusesExistingDirAndDamagedBackup(t *testing.T) {
	fs := vfs.NewMem()
	c := open(t, testConfig(t, fs, "/c"))
	var file bytes.Buffer
	must(t, c.Backup(t.Context(), &file))
	_, err := coordinator.Restore(fs, "/c", bytes.NewReader(file.Bytes()))
	if !errs.Is(err, errs.Conflict) {
		t.Fatalf("over a coordinator: %v", err)
	}
	for n := 0; n < file.Len(); n += 1 + file.Len()/50 {
		_, err := coordinator.Restore(fs, "/r", bytes.NewReader(file.Bytes()[:n]))
		if !errs.Is(err, errs.Corrupt) {
			t.Fatalf("cut after %d: %v", n, err)
		}
	}
	flipped := bytes.Clone(file.Bytes())
	flipped[len(flipped)/2] ^= 1
	if _, err := coordinator.Restore(fs, "/r", bytes.NewReader(flipped)); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("damaged: %v", err)
	}
	for _, name := range []string{"/r", "/r.tmp"} {
		if _, err := fs.Stat(name); !vfs.IsNotExist(err) {
			t.Fatalf("%s is left: %v", name, err)
		}
	}
}

// TestGoldenBackup checks that a backup made by release 1df4e69 can be restored and used, and that
// a backup of a newer release is refused with an error that names its version.
func TestGoldenBackup(t *testing.T) {
	file, err := os.ReadFile("testdata/1df4e69.backup")
	must(t, err)
	fs := vfs.NewMem()
	r, err := coordinator.Restore(fs, "/r", bytes.NewReader(file))
	must(t, err)
	if r.Version != "1df4e69" || r.Objects != 58 || r.Buckets != 3 || r.Store != 0 {
		t.Fatalf("%+v", r)
	}
	c := open(t, testConfig(t, fs, "/r"))
	createBucket(t, connect(t, c), "new")

	for _, h := range []backupfile.Header{{Version: "99.0", Store: kv.Format + 1}, {Version: "99.0", Level: meta.Level + 1}} {
		var newer bytes.Buffer
		w, err := backupfile.NewWriter(&newer, h)
		must(t, err)
		must(t, w.Close())
		_, err = coordinator.Restore(fs, "/newer", &newer)
		if _, left := fs.Stat("/newer"); !errs.Is(err, errs.Unsupported) || !strings.Contains(err.Error(), "99.0") || !vfs.IsNotExist(left) {
			t.Fatalf("%+v: %v", h, err)
		}
	}
}
