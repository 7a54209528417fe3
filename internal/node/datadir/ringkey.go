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

// RingKeyPath is where that file is.
func (d *Dir) RingKeyPath() string { return filepath.Join(d.Path, ringKeyName) }

// ReadRingKey is RingKey for a data directory that nobody serves.
func ReadRingKey(fs vfs.FS, path string) ([]byte, error) {
	return (&Dir{Path: path, fs: fs}).RingKey()
}

// RingKey is the key in DATA/ring.key that opens the key ring of the metadata; nil:
// there is no such file.
func (d *Dir) RingKey() ([]byte, error) {
	return d.readHex("datadir.RingKey", ringKeyName, ringKeyBytes, "restore it from a copy")
}

// RepairRingKey gives all disks the first copy of the file whose key is right. The file has no
// checksum, so the disks cannot choose among copies that have no majority. The others are kept
// under another name.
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

// MakeRingKey makes the file, if there is none.
func (d *Dir) MakeRingKey() ([]byte, error) {
	if key, err := d.RingKey(); key != nil || err != nil {
		return key, err
	}
	key := make([]byte, ringKeyBytes)
	rand.Read(key) // never fails
	return key, errs.Wrap("datadir.MakeRingKey", d.writeHex(ringKeyName, key))
}
