package simulator

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"syscall"
	"time"

	"minikv/gateway/takeover"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/minio/setupimport"
	"minikv/internal/ops"
	"minikv/internal/testutil/foldertest"
)

// A single process can have a bucket whose origin is MinIO's data folder. The model begins with the
// folder's versions, and the client works as usual while a storm hits the copy. In a move, no
// power cut undoes the removal of a file, which is the worst case for a copy that was not durable.

const (
	folderBucket = "moved"
	folderKeys   = 3 * keysPerBucket
	// folderDelay is how long the folder takes to open a key, so that the copy lasts most of a storm.
	folderDelay = 150 * time.Millisecond
)

// fillFolder creates the folder, and returns its bucket. It returns nil if the plan has no folder.
func (s *sim) fillFolder() *bucket {
	if !s.plan.has(minioFolder) {
		return nil
	}
	b := s.newBucket(folderBucket, pick(s.rng, []versioning{unversioned, enabled, enabled, suspended}))
	s.buckets = nil // attachFolder adds the bucket
	folder := foldertest.New(foldertest.Layout{})
	s.folder = &foldertest.WritableDrive{Files: folder.Drives[0]}
	folder.Bucket(b.name, miniofolder.Settings{})
	for i := range folderKeys {
		key := keyNumbered(i)
		count, null := b.importedChainShape()
		var all []foldertest.Version
		for n := range count {
			v, stored := version{}, foldertest.Version{DeleteMarker: true}
			if n == 0 || b.rng.IntN(4) > 0 {
				c := b.newContent()
				v.serial = b.newSerial(c)
				stored = foldertest.Version{Data: c.bytes(), Metadata: map[string]string{"X-Amz-Meta-Serial": strconv.Itoa(v.serial)}}
			}
			if n != null {
				stored.UUID = foldertest.UUID(1 + n)
			}
			v.id, all = foldertest.VersionID(stored.UUID), append(all, stored)
			b.set(key, append(chain{v}, b.keys[key]...))
		}
		folder.Put(b.name, key, all...)
	}
	return b
}

// slowDrive is the folder as one process sees it. It delays the opening of each key.
type slowDrive struct {
	*foldertest.WritableDrive
	process *process
}

// Remove fails for a killed process, which may go on copying to disks that nothing reads.
func (d slowDrive) Remove(name string) error {
	if d.process.dead.Load() {
		return syscall.EIO
	}
	return d.WritableDrive.Remove(name)
}

func (d slowDrive) Open(name string) (fs.File, error) {
	if path.Base(name) == "xl.meta" {
		time.Sleep(folderDelay)
	}
	return d.WritableDrive.Open(name)
}

// folderOptions takes over no bucket at the first start, or the copy would end before any fault.
func (s *sim) folderOptions(p *process) *takeover.Folder {
	if s.folder == nil {
		return nil
	}
	return &takeover.Folder{
		Move: s.plan.has(folderMove),
		Open: func() (*miniofolder.Deployment, error) {
			return miniofolder.OpenFS([]miniofolder.Drive{{Name: "/minio", FS: slowDrive{s.folder, p}}}, miniofolder.Secrets{})
		},
		Prepare: func(context.Context, *miniofolder.Deployment, setupimport.Store) (*setupimport.Result, error) {
			return new(setupimport.Result), nil
		},
	}
}

// attachFolder creates the bucket, with the folder as its origin.
func (b *bucket) attachFolder() {
	b.primary, b.hasOrigin, b.buckets = b.home, true, append(b.buckets, b)
	b.create()
	if b.mode == suspended {
		b.setVersioning(suspended)
	}
	b.must(b.home.gateway().running().gateway.Origins.SetFolder(context.Background(), b.name), "attaching the folder")
}

// discardMovedFlag returns the flag for minikv resume. Restored or salvaged metadata may precede
// the move, and the audit checks for lost keys.
func (s *sim) discardMovedFlag() string {
	return fmt.Sprint("--discard-moved=", s.plan.has(folderMove))
}

// settleFolder waits until the worker has copied the bucket and removed its origin.
func (b *bucket) settleFolder() {
	if !b.hasOrigin {
		return
	}
	b.eventually(5*time.Minute, func() error {
		if left := mustCall(b.home, ops.OriginList, nil).Origins; len(left) > 0 {
			return fmt.Errorf("the copy from MinIO's folder does not end: %+v", left)
		}
		return nil
	})
	b.count("outcome: a bucket is copied from MinIO's folder")
	b.hasOrigin, b.copiedAt = false, time.Now()
	b.auditFolder()
}

// auditFolder checks that a move empties the folder, and that a copy leaves it whole.
func (b *bucket) auditFolder() {
	want := folderKeys
	if b.plan.has(folderMove) {
		want = 0
		b.count("outcome: a bucket is moved out of MinIO's folder")
	}
	b.eventually(5*time.Minute, func() error {
		var left []string
		err := fs.WalkDir(b.folder, b.name, func(name string, _ fs.DirEntry, err error) error {
			if path.Base(name) == "xl.meta" {
				left = append(left, name)
			}
			return err
		})
		if len(left) != want {
			return fmt.Errorf("MinIO's folder should have %d keys, but has %q", want, left)
		}
		return err
	})
}
