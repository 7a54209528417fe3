package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"minikv/cmd/minikv/progress"
	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/internal/node/datadir"
	"minikv/internal/vfs"
)

// survivor is the stopped coordinator from which minikv restore --from-coordinator rebuilds a
// store.
type survivor struct {
	coordinatorDir string
	// dir is the locked data directory that contains coordinatorDir. It is nil if the coordinator's
	// directory is not inside a data directory.
	dir *datadir.Dir
}

// openSurvivor finds the coordinator at path, which is a data directory or the coordinator's own
// directory. It opens and locks the data directory, if there is one.
func openSurvivor(path string, to restoreTarget) (s survivor, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return s, err
	}
	if _, err := to.fs.Stat(path); err != nil {
		return s, err
	}
	root := path
	if filepath.Base(path) == "coordinator" {
		root = filepath.Dir(path)
	}
	s.coordinatorDir = path
	if root != path || exists(to.fs, filepath.Join(path, "coordinator")) {
		s.coordinatorDir = filepath.Join(root, "coordinator")
	}
	if exists(to.fs, filepath.Join(root, "minikv.json")) {
		paths := []string{root}
		// Also open the other disks named by --data, because their paths may have changed.
		for _, other := range to.paths {
			if abs, err := filepath.Abs(other); err == nil && abs != root && len(to.paths) > 1 && datadir.OneOfSeveral(to.fs, root) {
				paths = append(paths, abs)
			}
		}
		if s.dir, err = datadir.OpenDisks(paths, to.options()); err == nil && root == path {
			s.coordinatorDir = s.dir.BestCoordinator(root)
		}
	}
	return s, err
}

func exists(fs vfs.FS, name string) bool {
	_, err := fs.Stat(name)
	return err == nil
}

func (s survivor) close() error {
	if s.dir == nil {
		return nil
	}
	return s.dir.Close()
}

// restoreSurvivor implements minikv restore --from-coordinator. It reports the state of the stopped
// coordinator at from and what may be lost. If yes is true, it then restores that metadata into the
// target to.
func restoreSurvivor(ctx context.Context, e *env, from string, to restoreTarget, yes bool, lost []uint32, keys *keyCheck) (err error) {
	data := to.paths[0]
	s, err := openSurvivor(from, to)
	if err != nil {
		return err
	}
	defer giveToOwner(e, s.coordinatorDir) // reading a coordinator can create files
	defer func() { err = errors.Join(err, s.close()) }()
	h, loss, err := coordinator.SalvageDamaged(to.fs, s.coordinatorDir, io.Discard)
	if err != nil {
		return err
	}
	written := "at an unknown time"
	if h.Made.Unix() > 0 {
		written = h.Made.UTC().Format("2006-01-02 15:04:05 MST")
	}
	fmt.Fprintf(e.err, `%s has %d objects in %d buckets, up to entry %d of term %d, written %s.
If other coordinators or disks have later entries, their writes are lost, and their deletes are undone. Look at each one that is left in the
same way, and take the one with the highest term, and among those the one with the highest entry. Among equals, take an undamaged one.
`, s.coordinatorDir, h.Objects, h.Buckets, h.Index, h.Term, written)
	printLoss(e.err, loss)
	for _, v := range h.Volumes {
		fmt.Fprintf(e.err, "volume %d is on node %s\n", v.Number, orDash(v.Node))
	}
	keys.sourceIsProtected = hasFile(to.fs, filepath.Dir(s.coordinatorDir), KMSFile)
	if err := keys.reportMissing(ctx, e, &progress.Line{}, h); err != nil {
		return err
	}
	if !yes {
		return usagef("nothing was changed. Stop every process of the cluster, then repeat the command with --yes%s", lostVolumesHint(lost))
	}
	abs, err := filepath.Abs(data)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	closed := make(chan struct{}) // closed when Salvage has released the old directory
	go func() {
		defer close(closed)
		_, err := coordinator.Salvage(to.fs, s.coordinatorDir, w)
		w.CloseWithError(err)
	}()
	defer func() { r.Close(); <-closed }()
	e.interrupted = data + " must not be served until a restore succeeds"
	line := e.progress()
	defer line.End()
	in := contextReader{ctx, line.Reader(r, "restoring", -1)}
	if s.dir == nil || !s.dir.Includes(abs) {
		restored, err := restoreInto(to, keys, in, lost, line)
		if err != nil {
			return err
		}
		return printRestored(e, restored, data, keys.missing)
	}
	next := s.dir.Recovered()
	if err := to.fs.RemoveAll(next); err != nil { // an earlier attempt may have left this directory
		return err
	}
	restored, err := coordinator.Restore(to.fs, next, in, lost...)
	if err != nil {
		return err
	}
	line.End()
	r.Close()
	<-closed
	if err := keys.protect(s.dir); err != nil {
		return err
	}
	old, err := s.dir.ReplaceCoordinator(next)
	if err != nil {
		return err
	}
	to.warnOfAbsentVolumes(s.dir, restored.Volumes)
	if old != "" {
		fmt.Fprintf(e.err, "The old coordinator is in %s; remove it once the store is healthy.\n", old)
	}
	return printRestored(e, restored, data, keys.missing)
}

func lostVolumesHint(lost []uint32) string {
	if len(lost) > 0 {
		return ""
	}
	return ". If volumes are permanently lost, add their numbers with --lost-volumes"
}

// printLoss prints the damage in a coordinator's directory, and the writes and objects that are
// lost because of it.
func printLoss(w io.Writer, loss *consensus.Loss) {
	for _, f := range loss.Damage {
		fmt.Fprintf(w, "damaged: %s\n", f)
	}
	if loss.Entries > 0 {
		since := ""
		if !loss.After.IsZero() {
			since = ", the first of them written at or after " + loss.After.UTC().Format("2006-01-02 15:04:05 MST")
		}
		fmt.Fprintf(w, "%d entries of the Raft log cannot be read%s. Their writes are lost, and their deletes are undone.\n", loss.Entries, since)
	}
	if loss.Refused > 0 {
		fmt.Fprintf(w, "%d later changes are refused, and may be lost too: they can depend on a lost one, such as the creation of a bucket.\n", loss.Refused)
		for _, name := range loss.Unchanged {
			fmt.Fprintf(w, "  refused: %q\n", name)
		}
	}
	if len(loss.Copies) > 0 {
		fmt.Fprintf(w, "%d objects were copied or renamed later, and have older data or a wrong ETag if a write of their source is lost. "+
			"Check them:\n", len(loss.Copies))
		for _, name := range loss.Copies {
			fmt.Fprintf(w, "  copied: %q\n", name)
		}
	}
	if loss.RowRanges > 0 {
		fmt.Fprintf(w, "%d ranges of the database cannot be read. Their objects and other records are lost, and the rest may be inconsistent: "+
			"export the restored store to a new one, or restore a backup instead.\n", loss.RowRanges)
	}
	if loss.EndUnknown {
		fmt.Fprintln(w, "The end of the Raft log is missing. Any writes after the entry above are lost, and nothing tells how many there were.")
	}
	if len(loss.Damage) > 0 && !loss.EndUnknown && loss.Entries == 0 && loss.RowRanges == 0 {
		fmt.Fprintln(w, "The damage costs nothing: other files have the same content.")
	}
}
