package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// These constants describe the model of a hard disk. It serves one request at a time, and has no
// cache. A request that begins within gapMax after the previous one waits for the gap to pass, and
// any other for a seek.
const (
	modelDiskBytes = 64 << 30
	modelRate      = 180e6 // bytes per second
	seekTime       = 8 * time.Millisecond
	flushTime      = 4 * time.Millisecond
	gapMax         = 1 << 20
)

// diskCounts is the work that a model disk has done.
type diskCounts struct {
	seeks, flushes, readBytes int64
	busy                      time.Duration
}

func (c diskCounts) since(before diskCounts) diskCounts {
	return diskCounts{c.seeks - before.seeks, c.flushes - before.flushes, c.readBytes - before.readBytes, c.busy - before.busy}
}

// modelDisk is ext4 on a loop device, whose image is a FUSE file with the delays of a hard disk. It
// needs root.
type modelDisk struct {
	fs.Inode
	loopDisk
	backing     *os.File
	server      *fuse.Server
	formerAhead []byte // the read-ahead of the loop device, which outlasts the disk

	mu     sync.Mutex // held while a request is served
	head   int64
	counts diskCounts
}

// mount mounts a new disk at dir, and keeps its own files under work. The caller must call remove,
// also after an error.
func (d *modelDisk) mount(dir, work string, aheadKiB int) (err error) {
	d.dir = dir
	if work, err = os.MkdirTemp(work, "model"); err != nil {
		return err
	}
	if err := d.format(filepath.Join(work, "backing")); err != nil {
		return err
	}
	root := new(fs.Inode)
	d.server, err = fs.Mount(work, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, DisableSplice: true, MaxWrite: 1 << 20},
		OnAdd: func(ctx context.Context) {
			root.AddChild("image", root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return err
	}
	if d.device, err = runTool("losetup", "--find", "--show", filepath.Join(work, "image")); err != nil {
		return err
	}
	if err := d.setReadAhead(aheadKiB); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	_, err = runTool("mount", "-t", "ext4", "-o", "noinit_itable", d.device, dir)
	d.mounted = err == nil
	return err
}

// format creates the file system in a sparse file, which then has no name.
func (d *modelDisk) format(path string) (err error) {
	if d.backing, err = os.Create(path); err != nil {
		return err
	}
	if err := d.backing.Truncate(modelDiskBytes); err != nil {
		return err
	}
	if _, err := runTool("mkfs.ext4", "-q", "-N", "100000", "-E", "lazy_journal_init=1", path); err != nil {
		return err
	}
	return os.Remove(path)
}

// readAheadFile returns the file that holds the kernel's read-ahead for the disk, in KiB.
func (d *modelDisk) readAheadFile() string {
	return filepath.Join("/sys/block", filepath.Base(d.device), "queue/read_ahead_kb")
}

// setReadAhead must be called before a file is opened, because each keeps the value of that time.
func (d *modelDisk) setReadAhead(kib int) (err error) {
	if d.formerAhead, err = os.ReadFile(d.readAheadFile()); err != nil {
		return err
	}
	return os.WriteFile(d.readAheadFile(), fmt.Append(nil, kib), 0o600)
}

func (d *modelDisk) remove() (err error) {
	if d.mounted {
		_, err = runTool("umount", d.dir)
	}
	if d.formerAhead != nil {
		err = errors.Join(err, os.WriteFile(d.readAheadFile(), d.formerAhead, 0o600))
	}
	if d.device != "" {
		_, detachErr := runTool("losetup", "--detach", d.device)
		err = errors.Join(err, detachErr)
	}
	if d.server != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		err = errors.Join(err, retry(ctx, d.server.Unmount)) // the loop device lets go in the background
	}
	if d.backing != nil {
		err = errors.Join(err, d.backing.Close())
	}
	return err
}

func (d *modelDisk) snapshot() diskCounts {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counts
}

// spend counts and waits the time of a request. The caller must hold d.mu.
func (d *modelDisk) spend(took time.Duration) {
	d.counts.busy += took
	time.Sleep(took)
}

// transfer moves the head over n bytes at off. The caller must hold d.mu.
func (d *modelDisk) transfer(off int64, n int) {
	passing := func(bytes int64) time.Duration {
		return time.Duration(float64(bytes) / modelRate * float64(time.Second))
	}
	approach := seekTime
	if gap := off - d.head; gap >= 0 && gap <= gapMax {
		approach = passing(gap)
	} else {
		d.counts.seeks++
	}
	d.head = off + int64(n)
	d.spend(approach + passing(int64(n)))
}

// Getattr implements fs.NodeGetattrer.
func (d *modelDisk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, modelDiskBytes
	return fs.OK
}

// Open implements fs.NodeOpener. The image gets no page cache of its own.
func (d *modelDisk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, fs.OK
}

// Read implements fs.NodeReader.
func (d *modelDisk) Read(_ context.Context, _ fs.FileHandle, dst []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.backing.ReadAt(dst[:min(int64(len(dst)), modelDiskBytes-off)], off)
	d.counts.readBytes += int64(n)
	d.transfer(off, n)
	return fuse.ReadResultData(dst[:n]), fs.ToErrno(err)
}

// Write implements fs.NodeWriter.
func (d *modelDisk) Write(_ context.Context, _ fs.FileHandle, data []byte, off int64) (uint32, syscall.Errno) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.backing.WriteAt(data, off)
	d.transfer(off, n)
	return uint32(n), fs.ToErrno(err)
}

// Fsync implements fs.NodeFsyncer.
func (d *modelDisk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.counts.flushes++
	d.spend(flushTime)
	return fs.OK
}
