package disks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"minikv/internal/vfs"
)

// openPasses is the number of passes in which a new copy of the metadata catches up while changes
// continue. A final pass then blocks changes.
const openPasses = 2

// renew creates a new current copy of the metadata on a disk, while the Mirror is in use.
func (m *Mirror) renew(ctx context.Context, d *Disk) (err error) {
	source := m.current()[0]
	c := newCopier(source.disk.tree(MetadataDir), d.tree(MetadataDir))
	defer m.takeTouched(nil)
	defer func() {
		if errors.As(err, new(sourceError)) {
			_ = m.drop(source, err) // drop refuses to drop the last copy, which is fine here.
		}
	}()
	for range openPasses {
		if err := c.pass(ctx, m.takeTouched(map[string]bool{})); err != nil {
			return err
		}
	}
	return m.finishRenewal(ctx, c, source, &replica{disk: d})
}

// takeTouched returns the names that have changed since its last call, and collects further changes
// in next. If next is nil, changes are no longer tracked.
func (m *Mirror) takeTouched(next map[string]bool) map[string]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	touched := m.touched
	m.touched = next
	return touched
}

// finishRenewal blocks changes, copies the files that have changed since the last pass, and makes
// the new copy current. It gives up after m.lag, or one second if that is longer.
func (m *Mirror) finishRenewal(ctx context.Context, c *copier, source, r *replica) error {
	m.gate.Lock()
	defer m.gate.Unlock()
	ctx, cancel := context.WithTimeout(ctx, max(m.lag, time.Second))
	defer cancel()
	changed := m.takeTouched(nil)
	catchUp := func() (map[*mirrorFile]vfs.File, error) {
		if err := c.pass(ctx, changed); err != nil {
			return nil, err
		}
		return m.reopenFiles(r)
	}
	done := make(chan outcome[map[*mirrorFile]vfs.File])
	r.disk.mirrorCalls.Add(1)
	go func() {
		defer r.disk.mirrorCalls.Add(-1)
		var o outcome[map[*mirrorFile]vfs.File]
		o.value, o.err = catchUp()
		select {
		case done <- o:
		case <-ctx.Done():
			closeAll(o.value)
		}
	}()
	select {
	case o := <-done:
		defer closeAll(o.value) // This closes only the files that attach has not taken.
		if o.err != nil {
			return o.err
		}
		return m.attach(source, r, o.value)
	case <-ctx.Done():
		return fmt.Errorf("the copy did not catch up in time: %w", ctx.Err())
	}
}

// closeAll closes files in the background.
func closeAll(files map[*mirrorFile]vfs.File) {
	for _, f := range files {
		go f.Close()
	}
}

// reopenFiles opens each of the Mirror's open files on a new copy of the metadata.
func (m *Mirror) reopenFiles(r *replica) (map[*mirrorFile]vfs.File, error) {
	names := map[*mirrorFile]string{}
	m.mu.Lock()
	for f := range m.files {
		if f.name != "" {
			names[f] = f.name
		}
	}
	m.mu.Unlock()
	opened := map[*mirrorFile]vfs.File{}
	for f, name := range names {
		file, err := f.reopen(r.disk.FS, r.name(name))
		if err != nil {
			return opened, err
		}
		opened[f] = file
	}
	return opened, nil
}

// attach makes a complete new copy current. It adds the files in opened to the Mirror's open files,
// and deletes them from that map.
func (m *Mirror) attach(source, r *replica, opened map[*mirrorFile]vfs.File) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	if source.dropped.Load() {
		return errors.New("the copy that was being read has been dropped")
	}
	if err := m.setCopies(append(slices.Clone(m.current()), r)); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(opened, func(f *mirrorFile, file vfs.File) bool {
		_, open := m.files[f]
		if open {
			f.handles = append(slices.Clone(f.handles), handle{r, file})
		}
		return open
	})
	return nil
}

// close syncs all copies, and makes the Mirror refuse further changes. It reports whether the
// copies are equal and durable.
func (m *Mirror) close() (clean bool) {
	m.gate.Lock()
	defer m.gate.Unlock()
	copies := m.current()
	out := runOnCopies(m, copies, func(i int) (struct{}, error) { return struct{}{}, copies[i].disk.tree(MetadataDir).sync() }, nil)
	m.changing.Lock()
	defer m.changing.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	clean = m.broken == nil && !m.diverged && !slices.ContainsFunc(out, func(o outcome[struct{}]) bool { return o.err != nil })
	m.broken = errClosed
	return clean
}
