// Package datadir manages the data directory of a node: its format marker, its lock, the stored
// root credentials, and the directories of the roles.
//
//	DATA/minikv.json        format marker, written first
//	DATA/LOCK               held by the running process
//	DATA/node-id            id of a node of a cluster, drawn at its first start
//	DATA/FOUNDED            a process alone has had metadata and a volume here
//	DATA/RESTORING          a restore began and has not succeeded: why, as text
//	DATA/credentials.json   root credentials made at the first start, mode 0600
//	DATA/ring.key           opens the key ring of the metadata, mode 0600
//	DATA/history.bin        samples of the node's metrics
//	DATA/jobs.json          records of its background jobs
//	DATA/coordinator/       Raft log, snapshots, metadata
//	DATA/volume-1/          blobs
//	DATA/DISKS, DISK-ID     with several disks: see package disks
//
//	D1 Nothing below DATA is touched before the lock is held and the format is known.
//	D2 A directory of a newer format is refused, with both versions; it is never changed.
//	D3 A directory that is not empty and has no marker is refused: it is not ours, and is not changed. A restore takes one that has only volumes
//	   and ring.key, and Claim one with names that its caller knows.
//	D4 A directory into which a restore began is refused until one succeeds: an empty store would take the place of the one that was to be
//	   restored. RESTORING is durable before anything else of a restore is, and means nothing beside a coordinator's folder, which appears
//	   whole, in one step.
package datadir

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"minikv/internal/buildinfo"
	"minikv/internal/disks"
	"minikv/internal/errs"
	"minikv/internal/integrity"
	"minikv/internal/vfs"
)

// Format is the version of the layout above with one disk. With several, it is disks.Format.
const Format = 1

const (
	markerName         = "minikv.json"
	restoringName      = "RESTORING"
	foundedName        = "FOUNDED"
	credentialsName    = "credentials.json"
	coordinatorBallast = "BALLAST"
	smallFileMax       = 64 << 10
)

// Marker is the content of minikv.json.
type Marker struct {
	Format    int       `json:"format"`
	CreatedBy string    `json:"created_by"`
	Created   time.Time `json:"created"`
}

// Dir is an open data directory.
type Dir struct {
	Path  string // absolute
	Fresh bool   // this process made it
	fs    vfs.FS
	lock  io.Closer

	allowedNames []string // names that Claim found harmless

	Disks  *disks.Set     // nil: the store has one disk. Otherwise Path is that of one of them
	Unused []disks.Status // with one disk, the further directories of the settings

	disk        *disks.Disk // at Path
	diskOptions disks.Options
	contents    sync.Map // of the small files of a store with one disk, as first read or last written
}

// Open makes the directory if need be, takes its lock and checks its format. A second process is
// refused with errs.Conflict and told who holds it; a newer format with errs.Unsupported.
func Open(fs vfs.FS, path string) (*Dir, error) {
	return OpenDisks([]string{path}, disks.Options{FS: fs})
}

// OpenToRestore is Open for a directory that a coordinator is to be restored into. errs.Conflict:
// there is one. The directory is refused by Open from then on, until Restored.
func OpenToRestore(fs vfs.FS, path string) (*Dir, error) {
	return OpenDisksToRestore([]string{path}, disks.Options{FS: fs})
}

func openDir(opt disks.Options, path string, restore bool, allowedNames []string) (*Dir, error) {
	const op = "datadir.Open"
	fs := opt.FS
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, errs.WrapKind(op, errs.Invalid, err)
	}
	if err := vfs.MkdirAll(fs, abs, 0o700); err != nil {
		return nil, errs.WrapKind(op, errs.Unavailable, err)
	}
	d := &Dir{Path: abs, fs: fs, allowedNames: allowedNames, diskOptions: opt}
	if err := d.checkForeignFiles(restore); err != nil { // and gets no LOCK
		return nil, errs.Wrap(op, err)
	}
	lock, err := vfs.LockDir(fs, abs)
	if err != nil {
		if errs.Is(err, errs.Conflict) {
			err = fmt.Errorf("%w (stop that pid, or choose another --data)", err)
		}
		return nil, errs.Wrap(op, err)
	}
	d.lock = lock
	if err := d.checkFormat(restore); err != nil {
		lock.Close()
		return nil, errs.Wrap(op, err)
	}
	return d, nil
}

// Close gives the lock back.
func (d *Dir) Close() error { return d.lock.Close() }

// Coordinator is the folder of the coordinator.
func (d *Dir) Coordinator() string { return filepath.Join(d.Path, "coordinator") }

// HistoryFile is where the samples of the node's metrics are kept.
func (d *Dir) HistoryFile() string { return filepath.Join(d.Path, "history.bin") }

// JobsFile is where the records of the node's background jobs are kept.
func (d *Dir) JobsFile() string { return filepath.Join(d.Path, "jobs.json") }

// HasCoordinator says whether there is anything in the folder of the coordinator.
func (d *Dir) HasCoordinator() (bool, error) {
	if d.Disks != nil {
		return len(d.Disks.Copies()) > 0 && d.Disks.Record().Metadata, nil
	}
	return d.has(d.Coordinator())
}

// HasVolume says whether there is anything in the folder of a volume.
func (d *Dir) HasVolume(number uint32) (bool, error) { return d.has(d.Volume(number)) }

func (d *Dir) has(folder string) (bool, error) {
	entries, err := d.fs.List(folder)
	if vfs.IsNotExist(err) {
		return false, nil
	}
	return len(entries) > 0, errs.Wrap("datadir.has", err)
}

// Founded says whether Found was called, by this process or an earlier one.
func (d *Dir) Founded() (bool, error) {
	_, err := d.fs.Stat(filepath.Join(d.Path, foundedName))
	if vfs.IsNotExist(err) {
		return false, nil
	}
	return err == nil, errs.Wrap("datadir.Founded", err)
}

// Found notes, durably, that there is a store here: should its metadata be gone later, that is a
// loss and no beginning.
func (d *Dir) Found() error {
	there, err := d.Founded()
	if there || err != nil {
		return err
	}
	return errs.Wrap("datadir.Found", vfs.AtomicWriteFile(d.fs, filepath.Join(d.Path, foundedName), nil, 0o600))
}

// Volume is the folder of a volume.
func (d *Dir) Volume(number uint32) string {
	return filepath.Join(d.Path, fmt.Sprintf("volume-%d", number))
}

// Restored ends what OpenToRestore began. With the cause of a failure the directory stays refused,
// and tells the cause.
func (d *Dir) Restored(failed error) error {
	const op = "datadir.Restored"
	name := filepath.Join(d.Path, restoringName)
	if failed != nil {
		return errs.Wrap(op, vfs.AtomicWriteFile(d.fs, name, []byte(failed.Error()+"\n"), 0o600))
	}
	if err := d.useRestored(); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, d.remove(name))
}

// ReplaceCoordinator puts a restored folder, which lies in the directory, in the place of the
// coordinator's. That one, if any, stays under the name that it gives. A crash in between leaves a
// directory that is refused until a restore succeeds.
func (d *Dir) ReplaceCoordinator(restored string) (old string, err error) {
	const op = "datadir.ReplaceCoordinator"
	if old, err = d.nextOldCoordinatorPath(); err != nil {
		return "", errs.Wrap(op, err)
	}
	name := filepath.Join(d.Path, restoringName)
	if err := vfs.AtomicWriteFile(d.fs, name, []byte("the old coordinator is in "+old+"\n"), 0o600); err != nil {
		return "", errs.Wrap(op, err)
	}
	if err := d.useRestored(); err != nil {
		return "", errs.Wrap(op, err)
	}
	if err := d.fs.Rename(d.Coordinator(), old); vfs.IsNotExist(err) { // the source is on another disk
		old = ""
	} else if err != nil {
		return "", errs.Wrap(op, err)
	}
	if err := d.fs.Rename(restored, d.Coordinator()); err != nil {
		return old, errs.Wrap(op, err)
	}
	if err := vfs.SyncDir(d.fs, d.Path); err != nil {
		return old, errs.Wrap(op, err)
	}
	return old, errs.Wrap(op, d.remove(name))
}

func (d *Dir) remove(name string) error {
	if err := d.fs.Remove(name); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	return vfs.SyncDir(d.fs, d.Path)
}

// checkRestore keeps D4: it begins a restore, or refuses what an earlier one left.
func (d *Dir) checkRestore(begin bool) error {
	name := filepath.Join(d.Path, restoringName)
	_, err := d.fs.Stat(d.Coordinator())
	switch there := err == nil; {
	case err != nil && !vfs.IsNotExist(err):
		return err
	case begin && there:
		return errs.E("", errs.Conflict, "%s already exists: move it away before you restore a backup", d.Coordinator())
	case begin:
		return vfs.AtomicWriteFile(d.fs, name, []byte("it was interrupted\n"), 0o600)
	case there:
		return d.remove(name)
	}
	why, err := vfs.ReadFile(d.fs, name, smallFileMax)
	if vfs.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return errs.E("", errs.Invalid, "a restore into %s failed: %s. Run minikv restore again, or remove %s to start with an empty store",
		d.Path, strings.TrimSpace(string(why)), name)
}

func (d *Dir) checkFormat(restore bool) error {
	switch format, err := readMarker(d.fs, d.Path); {
	case integrity.IsDamage(err):
		if err := d.repairMarker(err); err != nil {
			return err
		}
	case err != nil:
		return err
	case format == 0:
		return d.create(restore)
	case format != Format:
		return errs.E("", errs.Conflict, "%s has just become one of several disks: try again", d.Path)
	}
	return d.checkRestore(restore)
}

// readMarker returns the format of a directory, or 0 if it has no marker.
func readMarker(fs vfs.FS, dir string) (int, error) {
	name := filepath.Join(dir, markerName)
	b, err := vfs.ReadFile(fs, name, smallFileMax)
	if vfs.IsNotExist(err) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	var m Marker
	if err := json.Unmarshal(b, &m); err != nil || m.Format < 1 {
		return 0, errs.E("", errs.Corrupt, "%s is damaged: restore it, or move the directory away", name)
	}
	if m.Format > disks.Format {
		err := errs.E("", errs.Unsupported, "%s has format %d; this minikv (%s) reads formats up to %d: use a newer minikv", dir, m.Format, version(), disks.Format)
		return 0, disks.NewerOrDamaged(err, name)
	}
	return m.Format, nil
}

func writeMarker(fs vfs.FS, dir string, format int) error {
	b, err := json.MarshalIndent(Marker{format, "minikv " + version(), time.Now().UTC().Truncate(time.Second)}, "", "  ")
	if err != nil {
		return err
	}
	return vfs.AtomicWriteFile(fs, filepath.Join(dir, markerName), append(b, '\n'), 0o600)
}

// namesBeforeMarker are names that may be there before the marker is: LOCK.held is a lock where
// files have none.
var namesBeforeMarker = []string{vfs.LockName, vfs.LockName + ".held", "lost+found", markerName + ".tmp", restoringName, restoringName + ".tmp"}

// checkForeignFiles refuses a directory that holds something and no marker (D3). A restore is for
// volumes, too, that were moved to a place of their own, and for the key that opens what is
// restored.
func (d *Dir) checkForeignFiles(restore bool) error {
	entries, err := d.fs.List(d.Path)
	if err != nil || slices.Contains(entries, markerName) {
		return err
	}
	for _, e := range entries {
		if !slices.Contains(namesBeforeMarker, e) && !slices.Contains(d.allowedNames, e) && !(restore && (isVolume(e) || e == ringKeyName)) {
			advice := ""
			if slices.Contains(entries, disks.MetadataDir) || slices.ContainsFunc(entries, isVolume) {
				advice = fmt.Sprintf(". If it is one that has lost only this file, run touch %s, and start again",
					errs.ShellWord(filepath.Join(d.Path, markerName)))
			}
			return errs.E("", errs.Invalid, "%s contains %q but no %s: it is not a minikv data directory%s", d.Path, e, markerName, advice)
		}
	}
	return nil
}

// isVolume says whether Volume gives folders such a name.
func isVolume(name string) bool {
	number, ok := strings.CutPrefix(name, "volume-")
	_, err := strconv.ParseUint(number, 10, 32)
	return ok && err == nil
}

func (d *Dir) create(restore bool) error {
	if err := d.checkForeignFiles(restore); err != nil {
		return err
	}
	if err := d.checkRestore(restore); err != nil {
		return err
	}
	d.Fresh = true
	return writeMarker(d.fs, d.Path, Format)
}

func version() string {
	v, _ := buildinfo.Get()
	return v
}
