package miniofolder

import (
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

func isBucketName(name string) bool {
	// Some files of the platform, such as desktop.ini, have names that a bucket can have too.
	if vfs.IsPlatformFile(name) && strings.ContainsAny(name, "+@#$~ ") {
		return false
	}
	return name != "" && name[0] != '.' && !strings.Contains(name, "/")
}

// Buckets returns the sorted names of the buckets. It omits a deleted bucket that only stale drives
// still have.
func (d *Deployment) Buckets() ([]string, error) {
	if err := d.checkPresent(); err != nil {
		return nil, err
	}
	top, err := d.scan(d.root(), everyEntry)
	if err != nil {
		return nil, err
	}
	if loss := d.hidden(top.node); loss != nil {
		return nil, errs.E(op, errs.Unavailable, "cannot list MinIO's folder: %v", loss)
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(top.entries)) {
		ks := top.child(name).kinds
		mayBeDirectory := ks.has(isDirectory) || ks.has(isLink)
		if !isBucketName(name) || !mayBeDirectory {
			continue
		}
		exists := slices.ContainsFunc(d.sets, func(s erasureSet) bool {
			return s.of(ks).count(isDirectory)+s.of(ks).count(isLink) >= s.half()
		})
		if !exists {
			settings, err := d.lookup(systemBucket, settingsPath(name))
			if err != nil {
				return nil, err
			}
			exists = settings.Exists()
		}
		if exists {
			names = append(names, name)
		}
	}
	return names, nil
}

func (d *Deployment) checkPresent() (err error) {
	for _, drive := range d.drives {
		if drive.FS == nil {
			continue
		}
		if _, err = fs.Lstat(drive.FS, formatPath); err == nil {
			return nil
		}
	}
	return errs.E(op, errs.Unavailable, "MinIO's folder %s is no longer there: %v", d.given[0].Name, err)
}

func errNoDirectory(bucket string) error {
	return errs.E(op, errs.Unavailable, "MinIO's folder has no directory for the bucket %q", bucket)
}

// bucket returns the directory of a bucket, or errs.Unavailable if too few drives have it.
func (d *Deployment) bucket(name string) (node, error) {
	if err := d.checkPresent(); err != nil {
		return node{}, err
	}
	n, err := d.resolve(d.root(), name)
	if err != nil {
		return n, err
	}
	if n.cause == nil && !n.kinds.has(isDirectory) && !n.kinds.has(isLink) {
		return n, errNoDirectory(name)
	}
	// A drive that lacks the whole bucket was replaced or emptied, and says nothing about its keys.
	before := d.top.child(name)
	for _, s := range d.sets {
		ks := s.of(n.kinds)
		expected := ks.has(isDirectory) || s.of(before.kinds).has(isDirectory)
		for i, k := range ks {
			if expected && (k == isNothing || k == isFile) {
				ks[i] = isUnknown
			}
		}
	}
	if loss := d.hidden(n); loss != nil {
		return n, errs.E(op, errs.Unavailable, "the directory %q in MinIO's folder is unavailable: %v", name, loss)
	}
	return n, nil
}

// SettingsChanged returns when MinIO last stored the settings of a bucket, or the zero time.
func (d *Deployment) SettingsChanged(bucket string) time.Time {
	k, err := d.lookup(systemBucket, settingsPath(bucket))
	if err != nil || k == nil || len(k.Versions) == 0 {
		return time.Time{}
	}
	return k.Versions[0].Modified
}
