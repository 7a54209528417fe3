package disks

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Mounts lists the mounted file systems, and the mount points in /etc/fstab. A nil *Mounts is
// valid, and means that the mounts are unknown.
type Mounts struct {
	mounted []mount // in the order of mounting
	// the mount points in /etc/fstab
	listed []string
}

type mount struct{ point, kind, source string }

// ReadMounts returns the mounts of this process, or nil where the system does not list them.
func ReadMounts() *Mounts {
	mountinfo, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil
	}
	fstab, _ := os.ReadFile("/etc/fstab") // A container may have no fstab.
	return ParseMounts(string(mountinfo), string(fstab))
}

// ParseMounts parses text in the formats of proc_pid_mountinfo(5) and fstab(5).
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
		b, _ := strconv.ParseUint(s[1:], 8, 8) // octalEscape matches only valid numbers.
		return string([]byte{byte(b)})
	})
}

// resolve follows the symbolic links in the longest prefix of path that exists.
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

// resolveOnRoot follows those symbolic links in an absolute path that are on the root file system.
// The parameter links limits their nesting. It accesses no other file system, because any of them
// may hang.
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

// depth returns the number of elements in an absolute path.
func depth(path string) int { return strings.Count(strings.TrimSuffix(path, "/"), "/") }

// mountOf returns the mount that contains a path without symbolic links.
func (m *Mounts) mountOf(path string) mount {
	best := mount{point: "/"}
	for _, x := range m.mounted {
		if within(path, x.point) && len(x.point) >= len(best.point) {
			best = x
		}
	}
	return best
}

// device identifies the btrfs device or ZFS pool of a mount. These file systems give each subvolume
// or dataset its own device number, although all of them fail together. For other file systems,
// device returns "".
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

// location describes which mount a directory is on.
type location struct {
	known bool
	path  string // without symbolic links
	mount mount
	// listed is a mount point in /etc/fstab that should contain the directory but is not mounted. It
	// is empty if there is none.
	listed string
}

func (m *Mounts) locationOf(path string) location {
	if m == nil {
		return location{}
	}
	p := location{known: true, path: resolve(path)}
	p.mount = m.mountOf(p.path)
	for _, point := range m.listed {
		// Only a mount point that contains path is safe to access, because another disk may hang.
		if within(path, point) {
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

// Unmounted returns the mount point in /etc/fstab that should contain an absolute path but is not
// mounted. It returns "" if there is none.
func (m *Mounts) Unmounted(path string) string { return m.locationOf(path).listed }

// SameDevice reports whether two absolute paths are subvolumes or datasets of one device or pool.
func (m *Mounts) SameDevice(a, b string) bool { return m.locationOf(a).sharesDevice(m.locationOf(b)) }

func (p location) sharesDevice(q location) bool {
	return p.mount.device() != "" && p.mount.device() == q.mount.device()
}

func (p location) onRoot() bool { return p.known && p.mount.point == "/" }

// formerMount returns the mount point that the disk e had when it was at this path, if nothing is
// mounted there any more. Otherwise it returns "".
func (p location) formerMount(e Entry) string {
	names := strings.Split(p.path, "/")
	if !p.known || e.Mount <= depth(p.mount.point) || e.Mount >= len(names) {
		return ""
	}
	return strings.Join(names[:e.Mount+1], "/")
}

// All returns all mount points.
func (m *Mounts) All() (points []string) {
	if m == nil {
		return nil
	}
	for _, x := range m.mounted {
		points = append(points, x.point)
	}
	return points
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
