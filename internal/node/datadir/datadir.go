// Package datadir manages the data directory of a node: its format marker, its lock, the stored
// root credentials, and the directories of the roles. Begin reading at Open, which returns a Dir.
// OpenDisks does the same for a node with several disks.
//
//	DATA/minikv.json        format marker, written first
//	DATA/LOCK               held by the running process
//	DATA/node-id            random ID of a cluster node, created at its first start
//	DATA/JOINING, JOINED    mark that a cluster node has not joined a cluster yet, or that it has
//	DATA/FOUNDED            marks that a single process has created a store here
//	DATA/RESTORING          marks an unfinished restore, and holds the reason as text
//	DATA/credentials.json   root credentials generated at the first start, mode 0600
//	DATA/ring.key           unlocks the key ring in the metadata, mode 0600
//	DATA/ring.key.encrypted the same under MinIO's KMS key, for older backups
//	DATA/MINIO-KMS          marks a store that must not create ring.key
//	DATA/acme.json          the certificate of acme.domain and its keys, mode 0600
//	DATA/history.bin        samples of the node's metrics
//	DATA/jobs.json          records of the node's background jobs
//	DATA/coordinator/       Raft log, snapshots, metadata
//	DATA/volume-1/          blobs
//	DATA/DISKS, DISK-ID     only with several disks; see package disks
//
// The package maintains these invariants:
//
//   - D1: Nothing in DATA is modified before the lock is held and the format is known.
//   - D2: A directory of a newer format is refused with an error that names both versions, and is
//     never changed.
//   - D3: A directory that is not empty and has no marker does not belong to minikv. It is refused
//     and not changed. As exceptions, a restore accepts a directory that has only volumes and
//     ring.key, and Claim accepts the names that its caller lists. The files of the platform
//     (vfs.IsPlatformFile) do not count.
//   - D4: Once a restore into a directory has begun, the directory is refused until a restore
//     succeeds. Otherwise an empty store would take the place of the one being restored. RESTORING
//     is made durable before anything else is restored. It is ignored if the coordinator's
//     directory exists, because a restore creates that atomically.
//   - D5: Opening a directory makes its secret files and their copies private, whether or not they
//     are used, and removes their temporary copies. It is refused if credentials or a temporary
//     copy remain readable by other users. For other secret files, that is logged.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"minikv/internal/buildinfo"
	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// Format is the version of the layout of a data directory with one disk. With several disks, the
// version is disks.Format.
const Format = 1

const (
	markerName         = "minikv.json"
	restoringName      = "RESTORING"
	foundedName        = "FOUNDED"
	credentialsName    = "credentials.json"
	historyName        = "history.bin"
	jobsName           = "jobs.json"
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
	Path  string // absolute path of the directory
	Fresh bool   // this process created the directory
	fs    vfs.FS
	lock  io.Closer

	allowedNames []string // existing entries that the caller of Claim allows

	// Disks is nil if the node has one disk. Otherwise, Path is the path of one of the disks.
	Disks *disks.Set
	// Unused lists the other directories that the settings name, if the store has only one disk.
	Unused []disks.Status

	disk        *disks.Disk // with several disks, the disk at Path
	diskOptions disks.Options
	// contents maps the names of the small files of a store with one disk to their content, as first
	// read or last written. ScrubFiles repairs the files from it.
	contents sync.Map
}

// Open creates the data directory if necessary, locks it and checks its format. It returns
// errs.Conflict, naming the holder, if another process has the lock, and errs.Unsupported if the
// format is too new.
func Open(fs vfs.FS, path string) (*Dir, error) {
	return OpenDisks([]string{path}, disks.Options{FS: fs})
}

// OpenToRestore is like Open, for a directory into which a coordinator will be restored. It returns
// errs.Conflict if the directory already has a coordinator with metadata. Open then refuses the
// directory until Restored reports success.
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
	if err := d.checkForeignFiles(restore); err != nil { // checked first, so that a foreign directory gets no LOCK file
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
	if err := protectSecrets(fs, abs, opt.Logf); err != nil {
		return nil, errs.Wrap(op, errors.Join(err, lock.Close()))
	}
	return d, nil
}

// Close releases the lock.
func (d *Dir) Close() error { return d.lock.Close() }

// Coordinator returns the path of the coordinator's directory.
func (d *Dir) Coordinator() string { return filepath.Join(d.Path, "coordinator") }

// HistoryFile returns the path of the file with the samples of the node's metrics.
func (d *Dir) HistoryFile() string { return filepath.Join(d.Path, historyName) }

// JobsFile returns the path of the file with the records of the node's background jobs.
func (d *Dir) JobsFile() string { return filepath.Join(d.Path, jobsName) }

// HasCoordinator reports whether the coordinator's directory exists and is not empty. With several
// disks, it reports whether they hold a current copy of it.
func (d *Dir) HasCoordinator() (bool, error) {
	if d.Disks != nil {
		return len(d.Disks.Copies()) > 0 && d.Disks.Record().Metadata, nil
	}
	return d.has(d.Coordinator())
}

// HasVolume reports whether a volume's directory exists and is not empty.
func (d *Dir) HasVolume(number uint32) (bool, error) { return d.has(d.Volume(number)) }

func (d *Dir) has(folder string) (bool, error) {
	entries, err := vfs.ListOwn(d.fs, folder)
	if vfs.IsNotExist(err) {
		return false, nil
	}
	return len(entries) > 0, errs.Wrap("datadir.has", err)
}

// Founded reports whether Found was called, by this process or an earlier one.
func (d *Dir) Founded() (bool, error) {
	_, err := d.fs.Stat(filepath.Join(d.Path, foundedName))
	if vfs.IsNotExist(err) {
		return false, nil
	}
	return err == nil, errs.Wrap("datadir.Founded", err)
}

// Found durably records that a store has been created in the directory. If the metadata is missing
// at a later start, that is then known to be a loss and not a first start.
func (d *Dir) Found() error {
	there, err := d.Founded()
	if there || err != nil {
		return err
	}
	return errs.Wrap("datadir.Found", vfs.AtomicWriteFile(d.fs, filepath.Join(d.Path, foundedName), nil, 0o600))
}

// Volume returns the path of a volume's directory.
func (d *Dir) Volume(number uint32) string {
	return filepath.Join(d.Path, fmt.Sprintf("volume-%d", number))
}

// Restored finishes the restore that OpenToRestore began. If failed is not nil, Open continues to
// refuse the directory, and names failed as the reason.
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

// ReplaceCoordinator replaces the coordinator's directory with restored, which must be inside the
// data directory. The previous directory is kept, and old is its new path, or "" if there was none.
// After a crash between the two renames, the data directory is refused until a restore succeeds.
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
	if err := d.fs.Rename(d.Coordinator(), old); vfs.IsNotExist(err) { // this disk has no coordinator directory to keep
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

// checkRestore enforces D4. If begin is set, it marks the start of a restore. Otherwise, it refuses
// a directory in which a restore has not finished.
func (d *Dir) checkRestore(begin bool) error {
	if begin {
		if err := d.moveBlankCoordinator(); err != nil {
			return err
		}
	}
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

// namesBeforeMarker are the entries that a data directory may have before its marker is written.
// LOCK.held is the lock file on file systems that cannot lock an open file.
var namesBeforeMarker = []string{vfs.LockName, vfs.LockName + ".held", markerName + ".tmp", restoringName, restoringName + ".tmp"}

// checkForeignFiles refuses a directory that has unknown entries and no marker (D3). For a restore,
// it also accepts volumes that were moved into a new directory, and ring.key, which unlocks the
// restored key ring.
func (d *Dir) checkForeignFiles(restore bool) error {
	entries, err := vfs.ListOwn(d.fs, d.Path)
	if err != nil || slices.Contains(entries, markerName) {
		return err
	}
	for _, e := range entries {
		known := slices.Contains(namesBeforeMarker, e) || slices.Contains(d.allowedNames, e)
		forRestore := restore && (isVolume(e) || e == ringKeyName || e == EncryptedRingKeyName)
		if !known && !forRestore {
			advice := ". Set --data to an empty directory or to a new subdirectory of this one, or move the files away"
			if slices.Contains(entries, disks.MetadataDir) || slices.ContainsFunc(entries, isVolume) {
				advice = fmt.Sprintf(". If it is one that has lost only this file, run touch %s, and start again",
					errs.ShellWord(filepath.Join(d.Path, markerName)))
			}
			return errs.E("", errs.Invalid, "%s contains %q but no %s: it is not a minikv data directory%s", d.Path, e, markerName, advice)
		}
	}
	return nil
}

// isVolume reports whether name has the form of a volume's directory, volume-N.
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
