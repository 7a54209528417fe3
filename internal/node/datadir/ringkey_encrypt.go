package datadir

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// EncryptedRingKeyName is the file that takes the place of ring.key under MinIO's KMS key. It has
// one line for each file that it has replaced.
const EncryptedRingKeyName = ringKeyName + ".encrypted"

// ReadEncryptedRingKeys is like Dir.EncryptedRingKeys, but does not open or lock the directory.
func ReadEncryptedRingKeys(fs vfs.FS, path string) (string, error) {
	return (&Dir{Path: path, fs: fs}).EncryptedRingKeys()
}

// EncryptedRingKeys returns the content of EncryptedRingKeyName, or "" if there is no such file.
func (d *Dir) EncryptedRingKeys() (string, error) {
	text, err := d.read(EncryptedRingKeyName)
	if vfs.IsNotExist(err) {
		return "", nil
	}
	return string(text), errs.Wrap("datadir.EncryptedRingKeys", err)
}

// plainRingKeys returns ring.key and the copies that repairs have set aside, on all disks in use. A
// link leads to a file that the operator keeps elsewhere, and is left out.
func (d *Dir) plainRingKeys() (files []secretFile, _ error) {
	for _, disk := range d.eachDisk() {
		names, err := disk.fs.List(disk.Path)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			path := filepath.Join(disk.Path, name)
			if isVersionOf(ringKeyName, name) && !isVersionOf(EncryptedRingKeyName, name) && !vfs.IsSymlink(disk.fs, path) {
				files = append(files, secretFile{fs: disk.fs, path: path})
			}
		}
	}
	return files, nil
}

// HasPlainRingKey reports whether EncryptRingKeys has work to do.
func (d *Dir) HasPlainRingKey() (bool, error) {
	files, err := d.plainRingKeys()
	return len(files) > 0, err
}

// EncryptRingKeys replaces each ring.key with a line of EncryptedRingKeyName, and marks the store
// with MinIOKeyFile. encrypt must return the same line for the same content. No file is removed
// before its line has been read back from every disk, so a repeated call completes an interrupted
// one.
func (d *Dir) EncryptRingKeys(encrypt func(content []byte) string) error {
	const op = "datadir.EncryptRingKeys"
	files, err := d.plainRingKeys()
	if err != nil {
		return errs.Wrap(op, err)
	}
	text, err := d.withEncrypted(files, encrypt)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := d.write(EncryptedRingKeyName, text); err != nil {
		return errs.Wrap(op, err)
	}
	for _, disk := range d.eachDisk() {
		path := filepath.Join(disk.Path, EncryptedRingKeyName)
		if stored, err := vfs.ReadFile(disk.fs, path, smallFileMax); err != nil || !bytes.Equal(stored, text) {
			return errs.E(op, errs.Unavailable, "%s does not have what was written to it", path)
		}
	}
	if err := d.markMinIOKey(); err != nil {
		return err
	}
	return errs.Wrap(op, d.removePlainRingKeys(files))
}

// withEncrypted returns the content of EncryptedRingKeyName with a line for each of the files.
func (d *Dir) withEncrypted(files []secretFile, encrypt func([]byte) string) ([]byte, error) {
	stored, err := d.EncryptedRingKeys()
	if err != nil {
		return nil, err
	}
	lines := strings.Fields(stored)
	for _, file := range files {
		content, err := vfs.ReadFile(file.fs, file.path, smallFileMax)
		if err != nil {
			return nil, err
		}
		if line := encrypt(content); !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return []byte(strings.Join(lines, "\n") + "\n"), nil
}

func (d *Dir) removePlainRingKeys(files []secretFile) error {
	remove := func() (all error) {
		for _, file := range files {
			all = errors.Join(all, file.remove())
		}
		return all
	}
	if d.Disks != nil {
		return d.Disks.ForgetFile(ringKeyName, remove)
	}
	defer d.contents.Delete(ringKeyName)
	return remove()
}
