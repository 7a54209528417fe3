package disks

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

func (o *Options) mounts() *Mounts {
	if o.Mounts == nil {
		return nil
	}
	return o.Mounts()
}

// checkMounted returns an error if /etc/fstab or the record r shows that path belongs on a disk
// that is not mounted, so that it must not be formatted. r may be nil.
func checkMounted(path string, p location, r *Record) error {
	const harm = "Nothing was written: the data would go to another disk, and mounting would hide it"
	if p.listed != "" {
		return errs.E("", errs.Invalid, "%s is not mounted, although /etc/fstab lists it. %s. Mount it, or remove it from /etc/fstab", p.listed, harm)
	}
	if r == nil {
		return nil
	}
	for _, e := range r.Disks {
		if point := p.formerMount(e); point != "" && e.Path == path {
			return errs.E("", errs.Invalid, "%s is not mounted, although disk %s was mounted there. %s. Mount a disk there, or use another path", point, e.ID, harm)
		}
	}
	return nil
}

// Limits of the search for the other disks of a store: its duration, and the entries examined in
// each parent directory.
const (
	searchTimeout = 2 * time.Second
	searchDirsMax = 1000
)

// CheckNewStore returns an error if a new store must not be created at path, because a missing disk
// belongs there. That is the case if /etc/fstab lists an unmounted disk there, or if a disk mounted
// nearby has a record that lists the path.
func CheckNewStore(path string, opt Options) error {
	m := opt.mounts()
	p := m.locationOf(path)
	if err := checkMounted(path, p, nil); err != nil || m == nil {
		return err
	}
	found := make(chan error, 1)
	go func() { found <- searchOwner(opt.FS, path, m) }() // The search runs on its own goroutine, because a directory may hang.
	select {
	case err := <-found:
		if err != nil {
			return err
		}
	case <-time.After(searchTimeout):
	}
	if p.onRoot() && (within(p.path, "/mnt") || within(p.path, "/media")) {
		opt.Logf("creating a new store in %s, which is on the root file system. If a disk belongs there, stop the server and mount it", path)
	}
	return nil
}

// searchOwner returns an error if it finds a disk whose record lists path. It looks in the siblings
// of path, in directories of the same name below the siblings of its parent, and at the other mount
// points.
func searchOwner(fs vfs.FS, path string, m *Mounts) error {
	var candidates []string
	parent, name := filepath.Dir(path), filepath.Base(path)
	for _, level := range [][2]string{{parent, ""}, {filepath.Dir(parent), name}} {
		names, _ := fs.List(level[0]) // A directory that cannot be read is skipped.
		for _, other := range names[:min(len(names), searchDirsMax)] {
			candidates = append(candidates, filepath.Join(level[0], other, level[1]))
		}
	}
	for _, point := range m.points() {
		candidates = append(candidates, point, filepath.Join(point, name))
	}
	for _, dir := range candidates {
		b, err := vfs.ReadFile(fs, filepath.Join(dir, RecordName), 2*slotBytes)
		if err != nil {
			continue
		}
		l, err := decodeLabel(b)
		if err != nil || l.Record.Forming {
			continue
		}
		at := func(path string) bool {
			return slices.ContainsFunc(l.Record.Disks, func(e Entry) bool { return e.Path == path })
		}
		// The record must also list the directory where it was found, because a copy of a disk elsewhere
		// proves nothing about path.
		if at(path) && at(dir) && dir != path {
			return errs.E("", errs.Invalid, "%s is empty, but %s is a disk of a store that had another disk there. Mount that disk again, or add --data %s "+
				"to start without it. For a new store, move the other disks away, or choose another directory", path, dir, errs.ShellWord(dir))
		}
	}
	return nil
}

// warning returns a message if a disk in use may fail together with another disk, or seems not to
// be mounted. Otherwise it returns "".
func (s *Set) warning(d *Disk, all []*Disk) string {
	i := slices.IndexFunc(all, func(o *Disk) bool { return o != d && o.location.sharesDevice(d.location) })
	switch {
	case d.location.listed != "":
		return fmt.Sprintf("it is not on %s, which /etc/fstab lists and is not mounted", d.location.listed)
	case i >= 0 && !s.opt.Shared:
		device := strings.Replace(d.location.mount.device(), " ", " storage ", 1)
		return fmt.Sprintf("it shares the %s with %s, so both would fail together", device, all[i].Path)
	case d.location.onRoot() && slices.ContainsFunc(all, func(o *Disk) bool { return !o.location.onRoot() }):
		return "it is on the root file system; if a disk belongs there, that disk is not mounted"
	}
	return ""
}

// logWarnings logs the warning of each given disk that has one.
func (s *Set) logWarnings(disks ...*Disk) {
	for _, d := range disks {
		if w := s.warning(d, s.InUse()); w != "" {
			s.opt.Logf("disk %s at %s: %s", d.ID, d.Path, w)
		}
	}
}
