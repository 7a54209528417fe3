package minio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"minikv/internal/node/datadir"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// MinIO stores each bucket as a directory, so its users create buckets with mkdir, before or after
// the server starts. This file treats a directory in the data directory as a request for such a
// bucket. Once the bucket exists, the directory is removed if it is empty, and otherwise listed in
// bucketDirsFile, because a later start would recreate a deleted bucket.

// bucketDirsFile has a line for each directory that requests no bucket.
const bucketDirsFile = "MINIO-BUCKET-DIRS"

const bucketDirPollInterval = time.Second

// claim prepares the data directory for minikv, and returns the names of the buckets that its
// subdirectories request.
func (p *plan) claim() ([]string, error) {
	if p.takeover != nil {
		p.knownDirs = map[string]bool{}
		for _, name := range p.newBucketDirs() {
			p.knownDirs[name] = true
		}
		return nil, p.takeover.claim()
	}
	if p.disks != nil {
		return nil, p.claimDisks()
	}
	entries, err := os.ReadDir(p.data)
	if err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("%w: uid %d needs read and write permission on the directory", err, os.Getuid())
	}
	if !isStore(p.data) && len(entries) > 0 {
		if err := p.claimBesideOtherFiles(entries); err != nil {
			return nil, err
		}
	}
	if err := p.readBucketDirs(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(p.bucketDirs(), func(name string) bool { return p.knownDirs[name] }), nil
}

// bucketDirs returns the subdirectories of the data directory that have the name of a bucket, and
// do not belong to the server.
func (p *plan) bucketDirs() (names []string) {
	entries, _ := os.ReadDir(p.data) // The directory may not exist yet.
	for _, e := range entries {
		if _, err := object.ParseBucket(e.Name()); err == nil && e.IsDir() && !p.isOwnDir(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names
}

// isOwnDir reports whether a subdirectory of the data directory has the store's files, or is or
// contains the directory of the certificates.
func (p *plan) isOwnDir(name string) bool {
	if datadir.Own(name) {
		return true
	}
	dir, dirErr := filepath.Abs(filepath.Join(p.data, name))
	certs, certsErr := filepath.Abs(p.certsDir)
	return dirErr == nil && certsErr == nil && strings.HasPrefix(certs+string(filepath.Separator), dir+string(filepath.Separator))
}

func isEmptyDir(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// readBucketDirs sets p.knownDirs. In a store without bucketDirsFile, the directories with files
// have never requested a bucket, and an upgrade does not change that.
func (p *plan) readBucketDirs() error {
	p.knownDirs = map[string]bool{}
	text, err := os.ReadFile(filepath.Join(p.data, bucketDirsFile))
	unrecorded := os.IsNotExist(err)
	if err != nil && !unrecorded {
		return err
	}
	listed := strings.Fields(string(text))
	for _, name := range p.bucketDirs() {
		predatesRecord := unrecorded && !p.storeSettings.IsNew && !isEmptyDir(filepath.Join(p.data, name))
		if predatesRecord || slices.Contains(listed, name) {
			p.knownDirs[name] = true
		}
	}
	return nil
}

// writeBucketDirs stores p.knownDirs in bucketDirsFile, unless that is current.
func (p *plan) writeBucketDirs() error {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(p.knownDirs)) {
		text = fmt.Appendln(text, name)
	}
	path := filepath.Join(p.data, bucketDirsFile)
	if stored, err := os.ReadFile(path); err == nil && bytes.Equal(stored, text) {
		return nil
	}
	return vfs.AtomicWriteFile(vfs.OS(), path, text, 0o600)
}

// newBucketDirs returns the directories on MinIO's only drive that are not in p.knownDirs. Those
// that were there at the start may belong to buckets that clients have deleted.
func (p *plan) newBucketDirs() (names []string) {
	if len(p.takeover.drives) != 1 {
		return nil
	}
	entries, _ := os.ReadDir(p.takeover.drives[0]) // The user may have removed the drive.
	for _, e := range entries {
		if _, err := object.ParseBucket(e.Name()); err == nil && e.IsDir() && !p.knownDirs[e.Name()] {
			names = append(names, e.Name())
		}
	}
	return names
}

// watchMinIODrive is like watchBucketDirs, but leaves the directories in place. It ignores those
// that MinIO has created or filled.
func (p *plan) watchMinIODrive(ctx context.Context) {
	for throttle.Sleep(ctx, bucketDirPollInterval) == nil {
		for _, name := range p.newBucketDirs() {
			drive := p.takeover.drives[0]
			within, err := os.ReadDir(filepath.Join(drive, name))
			ofMinIO := err != nil || len(within) > 0 || exists(filepath.Join(drive, minioSystemDir, "buckets", name))
			p.knownDirs[name] = ofMinIO || p.makeBucket(ctx, name)
		}
	}
}

// watchBucketDirs polls the data directory until ctx is done, and turns each new subdirectory into
// a bucket.
func (p *plan) watchBucketDirs(ctx context.Context, log *zap.Logger) {
	if p.takeover != nil {
		p.watchMinIODrive(ctx)
		return
	}
	// Do not poll a store with several disks, because any of them may hang or be unmounted.
	if p.disks != nil || datadir.OneOfSeveral(vfs.OS(), p.data) {
		return
	}
	for unsaved := true; ctx.Err() == nil; _ = throttle.Sleep(ctx, bucketDirPollInterval) {
		if p.makeRequestedBuckets(ctx, log) || unsaved {
			unsaved = p.writeBucketDirs() != nil // The disk may be full.
		}
	}
}

// makeRequestedBuckets creates the buckets of new directories, and reports whether p.knownDirs has
// changed.
func (p *plan) makeRequestedBuckets(ctx context.Context, log *zap.Logger) (changed bool) {
	for name := range p.knownDirs {
		if _, err := os.Stat(filepath.Join(p.data, name)); os.IsNotExist(err) {
			delete(p.knownDirs, name)
			changed = true
		}
	}
	for _, name := range p.bucketDirs() {
		if p.knownDirs[name] || !p.makeBucket(ctx, name) {
			continue
		}
		dir := filepath.Join(p.data, name)
		if syscall.Rmdir(dir) == nil {
			continue
		}
		p.knownDirs[name], changed = true, true
		if !isEmptyDir(dir) {
			log.Warn("the files in a bucket's directory are no objects, and stay as they are; upload them with minikv cp -r",
				zap.String("bucket", name), zap.String("directory", dir))
		}
	}
	return changed
}
