package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"minikv/internal/vfs"
)

// loopDisk is an ext4 file system on a loop device, so that it can be filled, and so that all its
// writes can be counted. It needs root.
type loopDisk struct {
	dir     string // the mount point
	device  string // such as /dev/loop0
	mounted bool
}

func (d *loopDisk) image() string { return d.dir + ".img" }

// mount creates and mounts the disk. The caller must call remove, also after an error.
func (d *loopDisk) mount(bytes int64) (err error) {
	if err := os.Mkdir(d.dir, 0o700); err != nil {
		return err
	}
	if err := d.writeImage(bytes); err != nil {
		return err
	}
	// Without direct I/O, the image would be a second page cache.
	if d.device, err = runTool("losetup", "--find", "--show", "--direct-io=on", d.image()); err != nil {
		return err
	}
	// Discarding and zeroing through the device would punch holes into the image.
	if _, err := runTool("mkfs.ext4", "-q", "-m", "0", "-b", "4096", "-E", "nodiscard,lazy_journal_init=1", d.device); err != nil {
		return err
	}
	err = unix.Mount(d.device, d.dir, "ext4", 0, "noinit_itable")
	d.mounted = err == nil
	return err
}

// writeImage writes every block, so that a store's first write to it costs no more than later ones.
func (d *loopDisk) writeImage(bytes int64) error {
	f, _, err := vfs.OpenDirect(vfs.OS(), d.image(), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(vfs.WriteZeros(f, 0, bytes), f.Sync(), f.Close())
}

func (d *loopDisk) remove() (err error) {
	if d.mounted {
		err = unix.Unmount(d.dir, unix.MNT_DETACH)
	}
	if d.device != "" {
		_, detachErr := runTool("losetup", "--detach", d.device)
		err = errors.Join(err, detachErr)
	}
	return errors.Join(err, os.RemoveAll(d.image()), os.Remove(d.dir))
}

// bytesWritten syncs the file system, and returns the bytes that the device has received so far.
func (d *loopDisk) bytesWritten() (float64, error) {
	const sectorsField, sectorBytes = 6, 512
	if _, err := runTool("sync", "--file-system", d.dir); err != nil {
		return 0, err
	}
	stat, err := os.ReadFile(filepath.Join("/sys/block", filepath.Base(d.device), "stat"))
	if err != nil {
		return 0, err
	}
	sectors, err := strconv.ParseFloat(strings.Fields(string(stat))[sectorsField], 64)
	return sectors * sectorBytes, err
}

// evict drops the data of all files from the page cache.
func (d *loopDisk) evict() error {
	return filepath.WalkDir(d.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = evictFile(path)
		}
		if vfs.IsNotExist(err) { // the store has just removed it
			return nil
		}
		return err
	})
}

func evictFile(path string) error {
	f, err := vfs.OpenFile(vfs.OS(), path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	vfs.DropCache(f)
	return f.Close()
}

func runTool(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
