package datadir

import (
	"crypto/rand"
	"path/filepath"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

const (
	ringKeyName  = "ring.key"
	ringKeyBytes = 32
)

// RingKeyPath returns the path of ring.key.
func (d *Dir) RingKeyPath() string { return filepath.Join(d.Path, ringKeyName) }

// ReadRingKey is like Dir.RingKey, but does not open or lock the data directory.
func ReadRingKey(fs vfs.FS, path string) ([]byte, error) {
	return (&Dir{Path: path, fs: fs}).RingKey()
}

// RingKey returns the key in DATA/ring.key, which unlocks the key ring in the metadata. It returns
// nil if the file does not exist.
func (d *Dir) RingKey() ([]byte, error) {
	return d.readHex("datadir.RingKey", ringKeyName, ringKeyBytes, "restore it from a copy")
}

// RepairRingKey finds the first copy of ring.key for which isCorrect returns true, and writes it to
// all disks. It is needed because the file has no checksum, so the disk set cannot choose among
// copies that have no majority. The replaced copies are kept under another name.
func (d *Dir) RepairRingKey(isCorrect func(key []byte) bool) {
	if d.Disks == nil {
		return
	}
	for _, disk := range d.Disks.InUse() {
		if key, err := ReadRingKey(disk.FS, disk.Path); err == nil && key != nil && isCorrect(key) {
			if err := d.writeHex(ringKeyName, key); err != nil {
				d.diskOptions.Logf("cannot repair %s: %v", ringKeyName, err)
			}
			return
		}
	}
}

// MakeRingKey returns the key in ring.key, and creates the file with a random key if it does not
// exist.
func (d *Dir) MakeRingKey() ([]byte, error) {
	if key, err := d.RingKey(); key != nil || err != nil {
		return key, err
	}
	key := make([]byte, ringKeyBytes)
	rand.Read(key) // crypto/rand.Read never fails
	return key, errs.Wrap("datadir.MakeRingKey", d.writeHex(ringKeyName, key))
}

// MinIOKeyFile is an empty file in the data directories of a store that was created with MinIO's
// KMS key. It is also written when ring.key is encrypted. Other stores create ring.key.
const MinIOKeyFile = "MINIO-KMS"

// MarkMinIOKey creates MinIOKeyFile on each disk in use, unless one of them has a ring.key.
func MarkMinIOKey(d *Dir) error {
	if d.anyDiskHas(ringKeyName) {
		return nil
	}
	return d.markMinIOKey()
}

func (d *Dir) markMinIOKey() error {
	for _, dir := range d.eachDisk() {
		if err := vfs.AtomicWriteFile(dir.fs, filepath.Join(dir.Path, MinIOKeyFile), nil, 0o600); err != nil {
			return errs.Wrap("datadir.MarkMinIOKey", err)
		}
	}
	return nil
}
