package miniofolder

import (
	"cmp"
	"io/fs"
	"math"
	"slices"
	"strings"
)

// This file merges the directory trees of all drives into one.

// kind is what one drive has at a path.
type kind uint8

const (
	isNothing kind = iota
	isDirectory
	isFile
	isLink    // The path or one of its parents is a symbolic link or a special file.
	isUnknown // The drive is missing, or has returned an error.
)

func kindOf(mode fs.FileMode) kind {
	switch {
	case mode.IsDir():
		return isDirectory
	case mode.IsRegular():
		return isFile
	}
	return isLink
}

// kinds has an element for each drive.
type kinds []kind

func (ks kinds) has(k kind) bool { return slices.Contains(ks, k) }

func (ks kinds) count(wanted kind) (n int) {
	for _, k := range ks {
		if k == wanted {
			n++
		}
	}
	return n
}

func (ks kinds) unreadable() int { return ks.count(isLink) + ks.count(isUnknown) }

// below returns the kinds of a child that no drive is known to have.
func (ks kinds) below() kinds {
	child := make(kinds, len(ks))
	for i, k := range ks {
		if k == isLink || k == isUnknown {
			child[i] = k
		}
	}
	return child
}

// node is a path, and what the drives have there.
type node struct {
	path  string
	kinds kinds
	cause error // why a drive is unknown, if it is not simply missing
}

func (n node) join(name string) string {
	if n.path == "." {
		return name
	}
	return n.path + "/" + name
}

// fail records the error of drive i, or returns it if it is transient.
func (n *node) fail(i int, err error) error {
	switch {
	case isTransient(err):
		return unavailable(err)
	case isAbsent(err):
		n.kinds[i] = isNothing
	default:
		n.kinds[i], n.cause = isUnknown, err
	}
	return nil
}

func (d *Deployment) root() node {
	n := node{path: ".", kinds: make(kinds, len(d.drives))}
	for i, drive := range d.drives {
		n.kinds[i] = isDirectory
		if drive.FS == nil {
			n.kinds[i] = isUnknown
		}
	}
	return n
}

// hidden returns a loss if the unreadable drives could hide a write at n. Every write that MinIO
// has acknowledged is on more than half of a set.
func (d *Deployment) hidden(n node) *Loss {
	for _, s := range d.sets {
		if 2*s.of(n.kinds).unreadable() > s.size {
			return unreadableLoss(n, s)
		}
	}
	return nil
}

func unreadableLoss(n node, s erasureSet) *Loss {
	if s.of(n.kinds).has(isLink) {
		return lost(LostUnsupported, "its path has a symbolic link or a special file")
	}
	return lost(LostDamaged, "it cannot be read on %d of %d drives", s.of(n.kinds).unreadable(), s.size).because(n.cause)
}

// resolve follows a relative path, which may come from a client, one segment at a time. It never
// follows a link, and finds nothing for a segment that cannot be the name of a file.
func (d *Deployment) resolve(n node, path string) (node, error) {
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." || name == ".." || strings.Contains(name, "\x00") {
			return node{kinds: make(kinds, len(d.drives))}, nil
		}
		var err error
		if n, err = d.child(n, name); err != nil {
			return n, err
		}
	}
	return n, nil
}

func (d *Deployment) child(parent node, name string) (node, error) {
	n := node{parent.join(name), parent.kinds.below(), parent.cause}
	for i, drive := range d.drives {
		if parent.kinds[i] != isDirectory {
			continue
		}
		info, err := fs.Lstat(drive.FS, n.path)
		switch {
		case err != nil:
			if err := n.fail(i, err); err != nil {
				return n, err
			}
		case drive.ignoresCase: // Only the directory has the exact spelling.
			dir, err := d.directory(parent)
			if err != nil {
				return n, err
			}
			return dir.child(name), nil
		default:
			n.kinds[i] = kindOf(info.Mode())
		}
	}
	return n, nil
}

// directory is the merged content of a directory. It never changes once it has been read.
type directory struct {
	node
	entries map[string]kinds
	steps   []step // sorted
	partial bool   // Only some entries were read, and their kinds may be incomplete.
}

// step is a position in the order of keys. A subdirectory has two, because "a-b" sorts between the
// key "a" and the keys below "a/".
type step struct {
	key     string // relative to the directory
	name    string
	descend bool
}

// These are the limits for scan.
const (
	everyEntry = math.MaxInt
	fewEntries = 16 // more than the directory of most objects has
)

// slashSuffix replaces the final slash of a key in the name of its directory.
const slashSuffix = "__XLDIR__"

func (dir *directory) child(name string) node {
	n := node{dir.join(name), dir.kinds.below(), dir.cause}
	for i, k := range dir.entries[name] {
		n.kinds[i] = cmp.Or(k, n.kinds[i])
	}
	return n
}

// scan reads up to limit entries of a directory from each drive.
func (d *Deployment) scan(n node, limit int) (*directory, error) {
	n.kinds = slices.Clone(n.kinds)
	dir := &directory{node: n, entries: map[string]kinds{}}
	for i, drive := range d.drives {
		if n.kinds[i] != isDirectory {
			continue
		}
		partial, err := readEntries(drive.FS, n.path, limit, func(e fs.DirEntry) {
			ks := dir.entries[e.Name()]
			if ks == nil {
				ks = make(kinds, len(d.drives))
				dir.entries[e.Name()] = ks
			}
			ks[i] = kindOf(e.Type())
		})
		if err != nil {
			if err := dir.fail(i, err); err != nil {
				return nil, err
			}
		}
		if partial {
			dir.partial = true
			break
		}
	}
	dir.steps = make([]step, 0, 2*len(dir.entries))
	for name, ks := range dir.entries {
		key := name
		if base, ok := strings.CutSuffix(name, slashSuffix); ok && !d.fsMode {
			key = base + "/"
		}
		dir.steps = append(dir.steps, step{key, name, false})
		if ks.has(isDirectory) {
			dir.steps = append(dir.steps, step{name + "/", name, true})
		}
	}
	slices.SortFunc(dir.steps, func(a, b step) int {
		// The key "a/", which has the longer name, comes before the keys below "a/".
		return cmp.Or(strings.Compare(a.key, b.key), len(b.name)-len(a.name))
	})
	return dir, nil
}
