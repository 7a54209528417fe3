package backuprepo

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
)

// Checker finds the missing and damaged files of a repository. It checks each file once, however
// many backups share it.
type Checker struct {
	r     *Repository
	state *State
	deep  bool

	Files, BytesRead atomic.Int64

	mu      sync.Mutex
	results map[string]error
}

// NewChecker returns a Checker. Unless deep is set, it checks packs only by their size, apart from
// those in which a backup has found damage.
func (r *Repository) NewChecker(s *State, deep bool) *Checker {
	return &Checker{r: r, state: s, deep: deep, results: map[string]error{}}
}

// CheckRepository returns the damage of the files that belong to no backup in State.Backups.
func (c *Checker) CheckRepository(ctx context.Context) (damage []error, err error) {
	for _, name := range keyNames {
		switch k, err := readKeyFile(ctx, c.r.target, name, c.state.files); {
		case errs.Is(err, errs.Corrupt):
			damage = append(damage, err)
		case err != nil:
			return nil, err
		case !slices.Equal(k, c.r.keyFile):
			damage = append(damage, errs.E("", errs.Corrupt, "%s belongs to another repository", name))
		}
	}
	if c.state.HeadErr != nil {
		damage = append(damage, c.state.HeadErr)
	}
	for _, f := range c.state.unreadable {
		damage = append(damage, errDamaged(f.Name))
	}
	return damage, nil
}

// CheckBackup returns the damage of the files that a manifest lists.
func (c *Checker) CheckBackup(ctx context.Context, m *Manifest) (damage []error, err error) {
	checks, ctx := errgroup.WithContext(ctx)
	checks.SetLimit(workers)
	for f := range m.files() {
		checks.Go(func() error { return cmp.Or(c.check(ctx, f), ctx.Err()) })
	}
	if err := checks.Wait(); err != nil {
		return nil, err
	}
	for f := range m.files() {
		if err := c.results[f.Name]; err != nil {
			damage = append(damage, err)
		}
	}
	return damage, nil
}

func (c *Checker) check(ctx context.Context, f *File) error {
	c.mu.Lock()
	_, checked := c.results[f.Name]
	c.mu.Unlock()
	if checked {
		return nil
	}
	err := c.state.checkSize(f)
	if err == nil && (c.deep || !isIn(packsFolder, f.Name) || slices.Contains(c.state.head.Damaged, f.Name)) {
		if err = c.r.checkFile(ctx, *f); err != nil && !errs.Is(err, errs.Corrupt) {
			return err
		}
		c.BytesRead.Add(f.Size)
	}
	c.Files.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[f.Name] = err
	return nil
}

// Readable reports whether any copy of the blob of an entry is intact. It reads the blob only if
// CheckBackup has not found its pack to be intact.
func (c *Checker) Readable(ctx context.Context, e Entry) (bool, error) {
	if err, checked := c.results[e.Pack]; checked && err == nil {
		return true, nil
	}
	if _, exists := c.state.files[e.Pack]; !exists {
		e = Entry{Key: e.Key, Len: e.Len}
	}
	blobs, err := c.r.ReadAnyCopies(ctx, []Entry{e}, new([]byte))
	return err == nil && blobs[0] != nil, err
}

// OnlyReplaced reports whether a later backup has replaced each file of m in which CheckBackup has
// found damage.
func (c *Checker) OnlyReplaced(m *Manifest) bool {
	for f := range m.files() {
		if c.results[f.Name] != nil && !slices.Contains(c.state.head.Replaced, f.Name) {
			return false
		}
	}
	return true
}
