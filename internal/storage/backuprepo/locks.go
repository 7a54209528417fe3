package backuprepo

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/errs"
)

// A manifest records the locks of its files, but a copy of a repository has none. So a lock counts
// only if the target confirms it.

// lockFiles protects the files of m for at least the lock period. A file gets twice that period, so
// that most backups need not extend it.
func (w *Writer) lockFiles(ctx context.Context, m *Manifest) error {
	if w.o.Lock == 0 {
		return nil
	}
	now := w.o.Now()
	needed, extended := now.Add(w.o.Lock).Unix(), now.Add(2*w.o.Lock).Unix()
	unlocked, err := w.r.unlockedFiles(ctx, m, now)
	if err != nil {
		return err
	}
	first := extended
	var names []string
	for f := range m.files() {
		if f.LockedUntil <= needed || unlocked[f.Name] {
			f.LockedUntil, names = extended, append(names, f.Name)
		}
		first = min(first, f.LockedUntil)
	}
	m.LockedUntil = time.Unix(first, 0).UTC()
	slices.Sort(names)
	return w.lock(ctx, slices.Compact(names)...)
}

func (w *Writer) lock(ctx context.Context, names ...string) error {
	if w.o.Lock == 0 {
		return nil
	}
	return forEach(ctx, names, func(ctx context.Context, name string) error {
		return w.r.target.Lock(ctx, name, w.o.Now().Add(2*w.o.Lock+time.Second).Truncate(time.Second))
	})
}

// unlockedFiles returns the files of m whose recorded lock has not ended, but is not at the target.
func (r *Repository) unlockedFiles(ctx context.Context, m *Manifest, now time.Time) (map[string]bool, error) {
	var names []string
	recorded := map[string]int64{}
	for f := range m.files() {
		if f.LockedUntil > now.Unix() {
			names = append(names, f.Name)
			recorded[f.Name] = f.LockedUntil
		}
	}
	var mu sync.Mutex
	unlocked := map[string]bool{}
	err := forEach(ctx, names, func(ctx context.Context, name string) error {
		until, err := r.target.LockedUntil(ctx, name)
		mu.Lock()
		defer mu.Unlock()
		if until.Unix() < recorded[name] {
			unlocked[name] = true
		}
		return err
	})
	return unlocked, err
}

// confirmLock limits the lock of a backup to that of its manifest, which is locked last.
func (r *Repository) confirmLock(ctx context.Context, b *Backup) error {
	if !b.LockedUntil.After(time.Now()) {
		return nil
	}
	until, err := r.target.LockedUntil(ctx, b.Manifest.Name)
	if until.Before(b.LockedUntil) {
		b.LockedUntil = until.UTC()
	}
	return err
}

// CheckLocks returns a finding if a backup is listed as locked, but some of its files are not. It
// sets m.LockedUntil to what the target confirms.
func (c *Checker) CheckLocks(ctx context.Context, m *Manifest) (findings []error, err error) {
	if err := c.r.confirmLock(ctx, &m.Backup); err != nil || !m.LockedUntil.After(time.Now()) {
		return nil, err
	}
	unlocked, err := c.r.unlockedFiles(ctx, m, time.Now())
	if err != nil || len(unlocked) == 0 {
		return nil, err
	}
	m.LockedUntil = time.Time{}
	return []error{errs.E("", errs.Corrupt, "%d files of the locked backup %s have no lock: run minikv repo backup", len(unlocked), m.ID())}, nil
}
