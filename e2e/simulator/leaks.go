package simulator

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	backupfile "minikv/coordinator/backupfile"
	"minikv/coordinator/kv"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// objectTables lists the one-byte key prefixes of the metadata tables that hold objects, references
// to their data, and their history. coordinator/meta/keys.go describes the tables.
const objectTables = "ovnuypriWfqmXhOIQN34"

// auditLeaks deletes all objects, uploads, snapshots and history, and checks that the store retains
// no data or metadata rows for them.
func (s *sim) auditLeaks() {
	s.logf("audit", "deleting everything")
	for _, b := range append(s.buckets, &bucket{sim: s, name: restBucket, primary: s.home}) {
		b.removeSnapshots()
		b.removeAll("")
		// Audits abort uploads only at the primary site, so they miss those of a site that was the
		// standby at the time.
		b.abortUploads()
	}
	s.home.mustRun("undo", "purge", "--all", "--yes")
	s.eventually(10*time.Minute, func() error {
		time.Sleep(10 * time.Second)
		st, found := mustCall(s.home, ops.Status, nil), mustCall(s.home, ops.Verify, &ops.VerifyRequest{})
		if st.Counts == nil {
			return fmt.Errorf("the store has no leader: %q", st.Reasons)
		}
		c, kept := st.Counts, *cmp.Or(st.SoftDelete, new(ops.StatusSoftDelete))
		if c.Objects+c.Bytes+c.InlineObjects+c.InlineBytes+c.StagedObjects+c.StagedBytes+c.Uploads+c.UploadBytes+c.UnderReplicated+c.Queued > 0 ||
			kept.Objects+kept.Bytes+kept.MetadataBytes+kept.SnapshotBytes > 0 || found.Runs+found.Held > 0 {
			return fmt.Errorf("something is left: %+v\nsoft delete: %+v\nverify: %+v", c, kept, found)
		}
		if rows := s.home.rowsIn(objectTables); len(rows) > 0 {
			return fmt.Errorf("rows are left in the metadata: %q", rows[:min(len(rows), 10)])
		}
		return nil
	})
}

// rowsIn takes a backup of the metadata, and returns its keys that begin with one of the bytes in
// tables.
func (st *site) rowsIn(tables string) (keys []string) {
	fs := vfs.NewMem()
	st.must(unpack(st.mustRun("backup", "-").out, fs, "/db"), "unpacking a backup")
	db, err := kv.Open(fs, "/db", kv.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10})
	st.must(err, "opening a backup")
	rows, err := db.Iter(nil, nil)
	st.must(err, "reading a backup")
	for rows.First(); rows.Valid(); rows.Next() {
		if strings.IndexByte(tables, rows.Key()[0]) >= 0 {
			keys = append(keys, string(rows.Key()))
		}
	}
	st.must(errors.Join(rows.Close(), db.Close()), "reading a backup")
	return keys
}

// unpack extracts the database files of a backup into dir.
func unpack(backup string, fs vfs.FS, dir string) error {
	body, err := backupfile.NewReader(strings.NewReader(backup))
	if err != nil {
		return err
	}
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for files := tar.NewReader(body); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		f, err := fs.Create(fs.PathJoin(dir, header.Name), "")
		if err != nil {
			return err
		}
		_, err = io.Copy(f, files)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}
