package objectcmd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Stream is the path of standard input as a source, and of standard output as a target.
var Stream = Path{Key: "-"}

// Mode selects the command that a Copy serves.
type Mode int

// The values of Mode.
const (
	Plain Mode = iota
	Move       // deletes each source after its copy
	Sync       // copies only what differs; it needs Recursive
)

// Copy describes the copies of one command. Targets are named as by aws s3 cp.
type Copy struct {
	Mode    Mode
	Sources []Path
	Target  Path
	// Recursive copies the contents of one folder or directory.
	Recursive bool
	// Header has headers for the new objects, which replace those of their sources.
	Header http.Header
	Filter Filter
	// NoClobber keeps existing targets, even those that appear during the copy.
	NoClobber bool
	// Delete makes a Sync delete what only the target has.
	Delete bool
	// MayMeanDryRun says that NoClobber was given as -n.
	MayMeanDryRun bool
	// Checksum makes a Sync compare contents, even if its record shows them to be equal.
	Checksum bool
	// ReportReplaced looks each target up, to tell whether the copy replaces it.
	ReportReplaced bool

	In io.Reader // the contents of Stream
}

// Check returns a UsageError for copies that are ambiguous, or that could overwrite each other or
// their own sources.
func (c *Copy) Check() error {
	if err := c.checkMode(); err != nil {
		return err
	}
	if c.Mode != Plain && c.Target.isLocal() && strings.HasPrefix(strings.ToLower(c.Target.Key), "s3:") {
		return usagef("%q would be a local path; write s3://BUCKET/KEY, or put ./ before it", c.Target)
	}
	first, to := c.Sources[0], c.Target
	switch {
	case to.isLocal() && len(c.Header) > 0:
		return usagef("a file has no content type, cache control, storage class or metadata; leave those flags out")
	case c.Recursive && (len(c.Sources) > 1 || first == Stream || to == Stream):
		return usagef("--recursive copies one folder or directory into another")
	case len(c.Sources) > 1 && !c.intoFolder():
		return usagef("several sources need a folder as their target; end %q with a slash", to)
	}
	// Sources keep their base names in a target folder, so those names must differ.
	names := map[string]Path{}
	for _, from := range c.Sources {
		if err := c.checkOverlap(from); err != nil {
			return err
		}
		switch other, taken := names[path.Base(from.Key)]; {
		case from.isLocal() && to.isLocal():
			return usagef("%q and %q are both local; write an object as s3://BUCKET/KEY", from, to)
		case from == Stream && c.intoFolder():
			return usagef("standard input has no name; add a key to %q", to)
		case taken:
			return usagef("%q and %q would get the same name in %q; copy them separately", other, from, to)
		}
		names[path.Base(from.Key)] = from
	}
	return nil
}

func (c *Copy) checkMode() error {
	switch {
	case c.Mode == Move:
		return c.checkMove()
	case c.Mode == Sync:
		return c.checkSync()
	case c.Filter.IsSet() && (c.Sources[0] == Stream || c.Target == Stream):
		return usagef("--exclude and --include do not apply to standard input or output")
	}
	return nil
}

// intoFolder reports whether the target is a folder, in which the sources keep their names.
func (c *Copy) intoFolder() bool {
	if c.Recursive || c.Target.isFolder() {
		return true
	}
	if !c.Target.isLocal() || c.Target == Stream {
		return false
	}
	return isDirectory(c.Target.Key)
}

func isDirectory(name string) bool {
	st, err := os.Stat(name)
	return err == nil && st.IsDir()
}

// targetOf returns the target of a source that has the given name inside a target folder.
func (c *Copy) targetOf(name string) Path {
	if !c.intoFolder() {
		return c.Target
	}
	return Path{Bucket: c.Target.Bucket, Key: c.Target.folder().Key + name}
}

// leavesOut reports whether an entry of the source folder is excluded, or is the folder's own
// marker, which has no name at the top of a bucket.
func (c *Copy) leavesOut(e entry) bool {
	return e.excluded || (c.targetOf(e.name).Key == "" && e.size == 0)
}

// item returns the copy of a source.
func (c *Copy) item(e entry) Result {
	item := Result{Source: e.Path, Target: c.targetOf(e.name), Size: e.size, Err: e.err, content: e.Path, seen: e.state}
	switch {
	case e.err != nil || !c.intoFolder():
	case item.Target.Key == "":
		item.Err = errors.New("skipped: its copy would have an empty key; choose a folder as the target")
	case !c.Target.isLocal():
	case c.Mode == Move && item.Target.isPartial():
		item.Err = errors.New("skipped: a sync would remove a file of this name as an unfinished download; move it alone, and name the file")
	case e.isFolder() && e.size > 0:
		item.Err = errors.New("skipped: it has content, but its key ends with a slash; read it with minikv cat")
	case e.name != "" && !isFileName(e.name):
		item.Err = errors.New(`skipped: a part of its key is empty, "." or ".."; copy it alone, and name the file`)
	default:
		_, item.Err = c.locate(&item)
	}
	return item
}

// isFileName reports whether a relative key is a path that no other key leads to. Cleaning a key
// such as a/../b would let it overwrite the copy of b.
func isFileName(name string) bool {
	name = strings.TrimSuffix(name, "/")
	return fs.ValidPath(name) && name != "."
}

// filterFor returns the filter for the names in a source.
func (c *Copy) filterFor(from Path) (Filter, error) {
	filter, local := c.Filter, from
	if c.Recursive && !from.isLocal() {
		local = c.Target
	}
	if !filter.IsSet() || !local.isLocal() {
		return filter, nil
	}
	dir, err := filepath.Abs(local.Key)
	if !c.Recursive {
		dir = filepath.Dir(dir)
	}
	filter.root = Path{Key: dir}.folder().Key
	return filter, err
}

func (r *Run) planCopies(ctx context.Context, c *Copy) plan {
	return func(start starter) error {
		for _, from := range c.Sources {
			if err := r.planSource(ctx, c, from, start); err != nil {
				return err
			}
		}
		return nil
	}
}

// admit returns the copy of an entry of the source folder, unless it is left out.
func (r *Run) admit(c *Copy, e entry) (item Result, ok bool) {
	if c.leavesOut(e) {
		return item, false
	}
	if e.isPartial() {
		r.warnOnce(e.Key, "%q is an unfinished download, and is left out", e.Path)
		return item, false
	}
	return c.item(e), true
}

func (r *Run) planSource(ctx context.Context, c *Copy, from Path, start starter) error {
	filter, err := c.filterFor(from)
	if err != nil {
		return err
	}
	if c.Recursive {
		return r.walk(ctx, from, filter, func(e entry) error {
			item, ok := r.admit(c, e)
			if !ok {
				return nil
			}
			return start(item)
		})
	}
	e := r.lookUp(ctx, from)
	if e.err == nil && filter.excludes(e.name) {
		return nil
	}
	return start(c.item(e))
}
