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

// survivor is a stopped coordinator of which a store is to be made.
type survivor struct {
	coordinatorDir string
	dir            *datadir.Dir // that it is in, locked; nil: the folder lies alone
}

// openSurvivor finds the coordinator's folder in path, which may be it, and takes its data
// directory.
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
		for _, other := range to.paths { // whose paths may have changed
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

// restoreSurvivor says what a stopped coordinator has and, with yes, makes the
// coordinator of data of it.
func restoreSurvivor(ctx context.Context, e *env, from string, to restoreTarget, yes bool, lost []uint32, keys *keyCheck) (err error) {
	data := to.paths[0]
	s, err := openSurvivor(from, to)
	if err != nil {
		return err
	}
	defer giveToOwner(e, s.coordinatorDir) // reading it can create files in it
	defer func() { err = errors.Join(err, s.close()) }()
	h, loss, err := coordinator.SalvageDamaged(to.fs, s.coordinatorDir, io.Discard)
	if err != nil {
		return err
	}
	written := "at an unknown time"
	if h.Made.Unix() > 0 {
		written = h.Made.Format("2006-01-02 15:04:05 MST")
	}
	fmt.Fprintf(e.err, `%s has %d objects in %d buckets, up to entry %d of term %d, written %s.
If other coordinators or disks have later entries, their writes are lost, and their deletes are undone. Look at each one that is left in the
same way, and take the one with the highest term, and among those the one with the highest entry. Among equals, take an undamaged one.
`, s.coordinatorDir, h.Objects, h.Buckets, h.Index, h.Term, written)
	printLoss(e.err, loss)
	for _, v := range h.Volumes {
		fmt.Fprintf(e.err, "volume %d is on node %s\n", v.Number, orDash(v.Node))
	}
	if err := keys.reportMissing(ctx, e, &progress.Line{}, h); err != nil {
		return err
	}
	if !yes {
		return usagef("nothing was changed. Stop every process of the cluster, then repeat the command with --yes. Add --lost-volumes 2,3 with the numbers " +
			"of volumes that are permanently lost")
	}
	abs, err := filepath.Abs(data)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	closed := make(chan struct{}) // the old folder is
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
		restored, err := restoreInto(to, in, lost)
		if err != nil {
			return err
		}
		line.End()
		return printRestored(e, restored, data, keys.missing)
	}
	next := s.dir.Coordinator() + ".restored"
	if err := to.fs.RemoveAll(next); err != nil { // of an earlier attempt
		return err
	}
	restored, err := coordinator.Restore(to.fs, next, in, lost...)
	if err != nil {
		return err
	}
	line.End()
	r.Close()
	<-closed
	old, err := s.dir.ReplaceCoordinator(next)
	if err != nil {
		return err
	}
	if old != "" {
		fmt.Fprintf(e.err, "The old coordinator is in %s; remove it once the store is healthy.\n", old)
	}
	return printRestored(e, restored, data, keys.missing)
}

// printLoss says what the damage in a coordinator's directory costs.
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
