package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/progress"
	"minikv/coordinator"
	"minikv/coordinator/backupfile"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
	"minikv/internal/node/tempdir"
	"minikv/internal/ops"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

func newBackup(e *env) *cobra.Command {
	var conn connection
	c := &cobra.Command{
		Use: "backup FILE", Short: "Back up only the metadata; for a full backup, use repo", Args: oneArg("file"),
		Example: "  minikv backup /backup/minikv-$(date +%F)\n  minikv backup - | ssh elsewhere 'cat >minikv-backup'",
		Long: "Back up the metadata of a running store: buckets, object records, uploads, users and the " +
			"cluster layout. The data of small objects that are stored inline is included. " +
			"All other object data stays on the volumes and is not part of the backup. For a backup of everything, see minikv repo.\n\n" +
			"Writes continue during the backup, which contains every write that was acknowledged before " +
			"it started. FILE is created only after the backup is complete and verified. Use - for " +
			"standard output.\n\n" +
			"The backup contains object names, user metadata and the contents of small objects, " +
			"so protect it like the store itself. Requires root credentials.",
	}
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		e.interrupted = "no backup was written"
		line := e.progress()
		defer line.End()
		fetch := func(w io.Writer) error {
			_, err := cl.Operate(cmd.Context(), ops.Backup.Spec, []byte("{}"), &chunkWriter{io.MultiWriter(w, line.Counter("backing up", -1))})
			line.End()
			return err
		}
		if args[0] == "-" {
			_, err := checkedBackup(e.out, "", fetch)
			return err
		}
		h, size, err := backupTo(args[0], fetch)
		if err != nil {
			return err
		}
		if e.json {
			h.Outer = nil // only a restore needs these encrypted keys
			return printJSON(e.out, h)
		}
		fmt.Fprintln(e.err, "minikv: this file has only the metadata, and no data of the volumes; minikv repo backs up everything")
		_, err = fmt.Fprintf(e.out, "%s: %d objects in %d buckets as of entry %d of cluster %s; %s\n",
			args[0], h.Objects, h.Buckets, h.Index, h.Cluster, bytesText(size))
		return err
	}
	return c
}

// chunkWriter is an ops.Sink that writes the bytes of a response to w and ignores events.
type chunkWriter struct{ w io.Writer }

func (*chunkWriter) Event([]byte) error { return nil }

func (c *chunkWriter) Chunk(b []byte) error {
	_, err := c.w.Write(b)
	return err
}

// checkedBackup calls fetch to write a backup to w, and returns the backup's header. It parses the
// stream while it is written, so a backup that was truncated or corrupted in transit is an error.
// Unless dir is empty, it stops after the header if the backup does not fit into that directory.
func checkedBackup(w io.Writer, dir string, fetch func(io.Writer) error) (h backupfile.Header, err error) {
	r, in := io.Pipe()
	read := make(chan error, 1)
	go func() {
		var err error
		h, err = readWholeBackup(r, dir)
		r.CloseWithError(err) // makes further writes by fetch fail
		read <- err
	}()
	err = fetch(io.MultiWriter(w, in))
	in.CloseWithError(err)
	rerr := <-read
	if err == nil || vfs.IsNoSpace(rerr) {
		err = rerr
	}
	return h, err
}

// readWholeBackup reads a backup to its end, which verifies it, and returns its header.
func readWholeBackup(r io.Reader, dir string) (backupfile.Header, error) {
	b, err := backupfile.NewReader(r)
	if err != nil {
		return backupfile.Header{}, err
	}
	h := b.Header
	if dir != "" {
		if err := space.CheckCopy(vfs.OS(), dir, h.Size); err != nil {
			return h, err
		}
	}
	_, err = io.Copy(io.Discard, b)
	return h, err
}

// backupTo writes a backup to a temporary file, and renames that file to name once the backup is
// verified and synced.
func backupTo(name string, fetch func(io.Writer) error) (h backupfile.Header, size uint64, err error) {
	private, err := tempdir.New(filepath.Dir(name), tempdir.Backup)
	if err != nil {
		return h, 0, err
	}
	defer func() { err = errors.Join(err, private.Remove()) }()
	f, err := os.OpenFile(private.Content(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return h, 0, err
	}
	h, err = checkedBackup(f, filepath.Dir(name), fetch)
	if err != nil {
		return h, 0, errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return h, 0, errors.Join(err, f.Close())
	}
	if st, err := f.Stat(); err == nil {
		size = uint64(st.Size())
	}
	if err := f.Close(); err != nil {
		return h, size, err
	}
	if err := os.Rename(f.Name(), name); err != nil {
		return h, size, err
	}
	return h, size, vfs.SyncDir(vfs.OS(), filepath.Dir(name)) // makes the rename survive a power failure
}

func newRestore(e *env) *cobra.Command {
	var (
		to    restoreTarget
		from  string
		yes   bool
		lost  []uint
		whole repoRestore
	)
	c := &cobra.Command{
		Use: "restore FILE", Short: "Rebuild a store from a backup; for objects, use undelete or undo",
		Example: "  minikv restore --repo /mnt/backup --password-file passphrase --data data\n" +
			"  minikv restore backup --data /var/lib/minikv\n" +
			"  minikv restore --from-coordinator /var/lib/minikv --data /var/lib/minikv",
		Long: "With --repo, restore a whole store from a backup repository into empty data directories. The original store " +
			"may have had any number of disks and nodes. Repeat the command to continue after an interruption. It exits with 8 " +
			"if the backup is incomplete or damaged. " + repoAccessHelp + "\n\n" +
			"To restore a cluster, do that on its first node, and then start all nodes with --node and --cluster, the others on empty " +
			"directories. The data is copied to them. If it does not fit on one node, use minikv repo load instead. " +
			"Finally check the store. " + afterRepoRestore + "\n\n" +
			"With FILE, restore a metadata backup into a data directory that has no coordinator: an empty " +
			"directory, or one that contains only volumes. Use - as FILE for standard input. To " +
			"bring back deleted objects, see minikv undelete and minikv undo restore instead.\n\n" +
			"Stop every process of the old cluster first. After the restore, start this node. It " +
			"becomes the only coordinator of a cluster with a new ID. Other coordinators join it with " +
			"empty coordinator directories, and volumes join with their existing data.\n\n" +
			"Objects whose data was deleted after the backup are listed but cannot be read. Objects " +
			"written after the backup are gone. " + pausedAfterRestore + "\n\n" +
			"The backup does not contain the secrets that unlock encrypted objects. The command reports " +
			"which of them are missing, and you can supply them later.\n\n" +
			"If a majority of the coordinators is permanently lost and there is no recent backup, use " +
			"--from-coordinator to rebuild the store from a surviving coordinator. Give it that node's " +
			"data directory, which may be the same as --data, or its coordinator directory. The command " +
			"reports what it found and what may be lost, and changes nothing without --yes. It also " +
			"recovers what can be read of damaged metadata, from which the server refuses to start.\n\n" +
			"Shards that have most of their replicas on permanently lost volumes are read-only. Use " +
			"--lost-volumes to continue with the remaining replicas, from which new ones are created.",
	}
	c.Args = func(cmd *cobra.Command, args []string) error {
		if err := whole.checkFlags(cmd); err != nil {
			return err
		}
		if from != "" || cmd.Flags().Changed("repo") {
			return noArgs(cmd, args)
		}
		return oneArg("file")(cmd, args)
	}
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return usagef("%w. %s", err, notUndoRestore)
	})
	c.Flags().StringArrayVar(&to.paths, "data", nil, "data directory to restore into; repeat it for the disks of a store that has several")
	c.Flags().StringSliceVar(&to.lostDisks, "disks.lost", nil, "ids or paths of permanently lost disks, as for minikv serve")
	c.Flags().StringVar(&from, "from-coordinator", "", "restore from the coordinator in this data directory of a stopped node")
	c.Flags().String("config", "", "configuration file of the node that will serve the store (MINIKV_CONFIG); its secrets are "+
		"tried first to unlock the key ring")
	c.Flags().BoolVar(&yes, "yes", false, "with --from-coordinator, proceed even if data may be lost")
	c.Flags().UintSliceVar(&lost, "lost-volumes", nil, "comma-separated numbers of permanently lost volumes to continue without")
	typeFlags(c, "path", "data", "from-coordinator", "config")
	typeFlags(c, "list", "disks.lost")
	whole.add(c)
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(to.paths) == 0 || slices.Contains(to.paths, "") {
			return usagef("--data: name the data directory to restore into. %s", notUndoRestore)
		}
		data := to.paths[0]
		to.fs, to.warn = e.files(), e.err
		if e.fs == nil {
			to.mounts = disks.ReadMounts
		}
		keys := &keyCheck{data: data, flags: cmd.Flags()}
		for _, path := range to.paths {
			defer giveToOwner(e, path)
		}
		if cmd.Flags().Changed("repo") {
			return whole.run(e, cmd)
		}
		if from != "" {
			return restoreSurvivor(cmd.Context(), e, from, to, yes, volumeNumbers(lost), keys)
		}
		in, size, err := openInput(cmd.Context(), e, args[0])
		if err != nil {
			return err
		}
		defer in.Close()
		e.interrupted = data + " must not be served until a restore succeeds"
		line := e.progress()
		defer line.End()
		h, stream := peekHeader(contextReader{cmd.Context(), line.Reader(in, "restoring", size)})
		if err := keys.reportMissing(cmd.Context(), e, line, h); err != nil {
			return err
		}
		r, err := restoreInto(to, keys, stream, volumeNumbers(lost), line)
		if err != nil {
			return err
		}
		return printRestored(e, r, data, keys.missing)
	}
	return c
}

// contextReader is a reader whose reads fail once ctx is done.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (u contextReader) Read(p []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.r.Read(p)
}

// printRestored prints the result of a restore into the directory data. missingKeys describes the
// encryption keys that are unavailable. It appears only in JSON output, because
// keyCheck.reportMissing has already printed it as text.
func printRestored(e *env, r *coordinator.Restored, data, missingKeys string) error {
	defer warnOfMinIOFolder(e, r, data, r.Made)
	if slices.ContainsFunc(r.Volumes, func(v backupfile.Volume) bool { return v.Node != "" }) {
		defer fmt.Fprintln(e.err, "Before you start any node, move the directory coordinator aside on all the other nodes. "+
			"They would go on as a second cluster with it.")
	}
	r.Outer = nil // only the restore itself needs these encrypted keys
	if e.json {
		return printJSON(e.out, struct {
			*coordinator.Restored
			Locked string `json:",omitempty"`
			Paused string
		}{r, missingKeys, pausedAfterRestore})
	}
	made := "an unknown time"
	if !r.Made.IsZero() {
		made = r.Made.UTC().Format("2006-01-02 15:04:05 MST")
	}
	fmt.Fprintf(e.out, "restored %d objects in %d buckets as of %s into %s, as cluster %s\n", r.Objects, r.Buckets, made, data, r.NewCluster)
	for _, v := range r.Volumes {
		of := ""
		if v.Node != "" { // a standalone server has no node name
			of = ", of node " + v.Node
		}
		fmt.Fprintf(e.out, "their data is on volume %d, %s%s\n", v.Number, v.ID, of)
	}
	printRevived(e.out, r.Revived)
	return nil
}

func volumeNumbers(all []uint) (numbers []uint32) {
	for _, n := range all {
		numbers = append(numbers, uint32(min(n, math.MaxUint32)))
	}
	return numbers
}

// restoreTarget is the data directory, or the disks, that a restore writes to.
type restoreTarget struct {
	paths, lostDisks []string
	fs               vfs.FS
	mounts           func() *disks.Mounts
	warn             io.Writer
}

func (t restoreTarget) options() disks.Options {
	return disks.Options{FS: t.fs, Lost: t.lostDisks, MetadataOptional: true, Mounts: t.mounts, Logf: func(format string, args ...any) {
		fmt.Fprintln(t.warn, "minikv:", fmt.Sprintf(format, args...))
	}}
}

func restoreInto(to restoreTarget, keys *keyCheck, in io.Reader, lost []uint32, line *progress.Line) (*coordinator.Restored, error) {
	dir, err := datadir.OpenDisksToRestore(to.paths, to.options())
	if err != nil {
		return nil, err
	}
	r, err := restoreProtected(to.fs, dir, keys, in, lost)
	rerr := dir.Restored(err)
	line.End()
	if err == nil {
		to.warnOfAbsentVolumes(dir, r.Volumes)
		err = rerr
	} else {
		err = fmt.Errorf("%w (%s must not be served until a restore succeeds)", err, to.paths[0])
	}
	return r, errors.Join(err, dir.Close())
}

// restoreProtected restores the coordinator of dir, and keeps the protection of its key ring.
func restoreProtected(fs vfs.FS, dir *datadir.Dir, keys *keyCheck, in io.Reader, lost []uint32) (*coordinator.Restored, error) {
	r, err := coordinator.Restore(fs, dir.Coordinator(), in, lost...)
	if err != nil {
		return nil, err
	}
	return r, keys.protect(dir)
}

// notUndoRestore is for users who mistake minikv restore for the restore of a bucket.
const notUndoRestore = "This command restores a metadata backup; " +
	"for the objects of a bucket, use minikv undelete BUCKET or minikv undo restore BUCKET --to MOMENT"
