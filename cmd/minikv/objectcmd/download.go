package objectcmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

func (r *Run) download(ctx context.Context, c *Copy, item *Result) error {
	name := item.Target.Key
	file, err := c.locate(item)
	if err != nil {
		return err
	}
	if item.makesDirectory() {
		return file.Mkdir()
	}
	out, err := r.Open(ctx, item.Source)
	if err != nil {
		return err
	}
	defer out.Body.Close()
	body := r.metered(out.Body, item)
	if old, err := os.Stat(name); err == nil && !old.Mode().IsRegular() && !c.intoFolder() {
		return WriteFile(name, body, nil)
	}
	err = file.write(body, func(root *os.Root, part string) error {
		if err := root.Chtimes(part, time.Time{}, aws.ToTime(out.LastModified)); err != nil {
			return err
		}
		if c.Mode == Move {
			return r.moved.publish(c, root, part, file.rel)
		}
		return c.rename(root, part, file.rel)
	})
	if err == nil && c.Mode == Sync && plainETag(out.ETag) == item.seen.etag {
		r.recordDownload(item)
	}
	return err
}

// recordDownload need not wait until the file is settled: any write replaces the object's time.
func (r *Run) recordDownload(item *Result) {
	written, err := regularFileState(item.Target.Key)
	if err == nil && written.modified.Equal(item.seen.modified) {
		r.record.add(item, written)
	}
}

// locate returns the place to which a download is written.
func (c *Copy) locate(item *Result) (ConfinedPath, error) {
	name := item.Target.Key
	if !c.intoFolder() {
		// As with cp, a symbolic link that the user named is followed.
		if destination, err := Resolve(name); err == nil {
			name = destination
		}
		return ConfinedPath{filepath.Dir(name), filepath.Base(name)}, nil
	}
	file, err := Confine(c.Target.Key, name, item.Source.isFolder())
	if err != nil || c.Mode == Plain {
		return file, err
	}
	if filepath.Join(c.Target.Key, file.rel) != filepath.Clean(name) {
		return file, errors.New("skipped: its path has a symbolic link to a directory, so it could replace the file of another key")
	}
	return file, nil
}

// rename gives a complete download its name.
func (c *Copy) rename(root *os.Root, part, name string) error {
	if !c.NoClobber {
		return root.Rename(part, name)
	}
	if root.Link(part, name) == nil {
		return root.Remove(part)
	}
	// Either the name is taken, or the file system has no hard links, and an empty file reserves it.
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return errExists
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), root.Rename(part, name))
}

// movedFiles has the files that a move has downloaded, each of which is the only copy of an object.
type movedFiles struct {
	mu  sync.Mutex // also held during a rename
	ids map[fileID]bool
}

// publish renames a download, and makes it survive a power failure.
func (m *movedFiles) publish(c *Copy, root *os.Root, part, name string) error {
	if err := flush(root, part); err != nil {
		return err
	}
	if err := m.rename(c, root, part, name); err != nil {
		return err
	}
	for name != "." {
		name = filepath.Dir(name)
		if err := flush(root, name); err != nil {
			return err
		}
	}
	return nil
}

// rename refuses to replace a moved file. Two keys lead to one file if the file system ignores
// letter case or normalizes Unicode.
func (m *movedFiles) rename(c *Copy, root *os.Root, part, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	target := filepath.Join(root.Name(), name)
	if old, err := regularFileState(target); err == nil && m.ids[old.id] && !isLink(target) {
		return errors.New("skipped: another key was moved to the same file; move it alone, and name the file")
	}
	if err := c.rename(root, part, name); err != nil {
		return err
	}
	written, err := regularFileState(target)
	if err != nil {
		return err
	}
	if m.ids == nil {
		m.ids = map[fileID]bool{}
	}
	m.ids[written.id] = true
	return nil
}

func flush(root *os.Root, name string) error {
	f, err := root.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
