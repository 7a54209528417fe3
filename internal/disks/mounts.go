package disks

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Mounts is what is mounted, and what /etc/fstab says should be. A nil Mounts knows nothing.
type Mounts struct {
	mounted []mount // in the order of mounting
	listed  []string
}

type mount struct{ point, kind, source string }

// ReadMounts returns the mounts of this process, or nil where the system does not list them.
func ReadMounts() *Mounts {
	mountinfo, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil
	}
	fstab, _ := os.ReadFile("/etc/fstab") // a container may have none
	return ParseMounts(string(mountinfo), string(fstab))
}

// ParseMounts reads the formats of proc_pid_mountinfo(5) and fstab(5).
func ParseMounts(mountinfo, fstab string) *Mounts {
	m := &Mounts{}
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		if a, b := strings.Fields(before), strings.Fields(after); len(a) > 4 && len(b) > 1 {
			m.mounted = append(m.mounted, mount{unescape(a[4]), b[0], unescape(b[1])})
		}
	}
	for line := range strings.Lines(fstab) {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasPrefix(f[0], "#") && filepath.IsAbs(f[1]) {
			m.listed = append(m.listed, filepath.Clean(unescape(f[1])))
		}
	}
	return m
}

var octalEscape = regexp.MustCompile(`\\[0-3][0-7]{2}`)

func unescape(field string) string {
	return octalEscape.ReplaceAllStringFunc(field, func(s string) string {
		b, _ := strconv.ParseUint(s[1:], 8, 8) // the pattern has checked it
		return string([]byte{byte(b)})
	})
}

// resolve follows the symbolic links in that part of a path that exists.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}

const linksMax = 4

// resolveOnRoot follows up to so many symbolic links in an absolute path, as far as they are on the
// root file system. It touches no other file system.
func (m *Mounts) resolveOnRoot(path string, links int) string {
	if path == "/" {
		return path
	}
	parent := m.resolveOnRoot(filepath.Dir(path), links)
	path = filepath.Join(parent, filepath.Base(path))
	if links == 0 || m.mountOf(path).point != "/" {
		return path
	}
	target, err := os.Readlink(path)
	if err != nil {
		return path
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(parent, target)
	}
	return m.resolveOnRoot(filepath.Clean(target), links-1)
}

func within(path, dir string) bool { return dir == "/" || strings.HasPrefix(path+"/", dir+"/") }

// depth counts the names in an absolute path.
func depth(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }

// mountOf returns the mount that holds a resolved path.
func (m *Mounts) mountOf(path string) mount {
	best := mount{point: "/"}
	for _, x := range m.mounted {
		if within(path, x.point) && len(x.point) >= len(best.point) {
			best = x
		}
	}
	return best
}

// device names what fails as a whole, for file systems that give each subvolume or dataset its own
// device number. It is "" for all others.
func (x mount) device() string {
	switch x.kind {
	case "btrfs":
		return "btrfs " + x.source
	case "zfs":
		pool, _, _ := strings.Cut(x.source, "/")
		return "zfs " + pool
	}
	return ""
}

// location is where a directory is mounted.
type location struct {
	known  bool
	path   string // without symbolic links
	mount  mount
	listed string // a mount point of /etc/fstab that should hold it, and is not mounted
}

func (m *Mounts) locationOf(path string) location {
	if m == nil {
		return location{}
	}
	p := location{known: true, path: resolve(path)}
	p.mount = m.mountOf(p.path)
	for _, point := range m.listed {
		if within(path, point) { // only then is it safe to touch: another disk may hang
			point = resolve(point)
		} else {
			point = m.resolveOnRoot(point, linksMax)
		}
		if within(p.path, point) && len(point) > len(p.mount.point) {
			p.listed = point
		}
	}
	return p
}

// Unmounted returns the mount point of /etc/fstab that should hold an absolute path and is not
// mounted, or "".
func (m *Mounts) Unmounted(path string) string { return m.locationOf(path).listed }

// SameDevice reports whether two absolute paths are subvolumes or datasets of one device or pool.
func (m *Mounts) SameDevice(a, b string) bool { return m.locationOf(a).sharesDevice(m.locationOf(b)) }

func (p location) sharesDevice(q location) bool {
	return p.mount.device() != "" && p.mount.device() == q.mount.device()
}

func (p location) onRoot() bool { return p.known && p.mount.point == "/" }

// formerMount returns the mount point that a disk had at this path, if nothing is mounted there.
func (p location) formerMount(e Entry) string {
	names := strings.Split(p.path, "/")
	if !p.known || e.Mount <= depth(p.mount.point) || e.Mount >= len(names) {
		return ""
	}
	return strings.Join(names[:e.Mount+1], "/")
}

// points returns the mount points of block devices, without the root file system.
func (m *Mounts) points() (all []string) {
	for _, x := range m.mounted {
		if (strings.HasPrefix(x.source, "/dev/") || x.kind == "zfs") && x.point != "/" && !slices.Contains(all, x.point) {
			all = append(all, x.point)
		}
	}
	return all
}
