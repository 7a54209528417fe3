package origin

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// copier copies the keys of one pass.
type copier struct {
	*pass
	margin  margin
	group   *errgroup.Group
	running sync.WaitGroup
	// moved is the size of what a move has begun since it last waited for space in vain.
	moved uint64
}

// copyKeys copies the keys that fit. all is the result of the survey.
func (p *pass) copyKeys(ctx context.Context, all size) error {
	p.update(func(c *ops.FolderCopy) { c.State, c.MissingBytes = ops.FolderCopying, 0 })
	c := &copier{pass: p, margin: tenthMargin}
	if p.s.folder.space.isNegligible(all) {
		c.margin = noMargin
	} else if p.moves && p.s.folder.space.bearsGrowth(all) {
		c.margin = moveMargin
	}
	at, err := p.stage(ctx)
	if err != nil {
		return err
	}
	c.group, ctx = errgroup.WithContext(ctx)
	c.group.SetLimit(copiersMax)
	err = p.eachPage(ctx, func(page []folderKey) error { return c.startPage(ctx, page, at) })
	return cmp.Or(c.group.Wait(), err)
}

func (c *copier) startPage(ctx context.Context, page []folderKey, at stage) error {
	if err := c.s.CheckFolderUnchanged(ctx); err != nil {
		return err
	}
	// An operator may have accepted MinIO's changes since the survey.
	if err := ignoreFull(c.takeInventory(ctx, page, at)); err != nil {
		return err
	}
	for _, k := range page {
		if k.known {
			continue
		}
		if err := c.start(ctx, k.Key); err != nil {
			return err
		}
	}
	return nil
}

// start begins to copy a key, unless it has a loss or does not fit.
func (c *copier) start(ctx context.Context, k *miniofolder.Key) error {
	if lost := rows.Losses(k); c.blocks(lost) {
		return c.count(k, lost, false, nil)
	}
	want := claim{sizeOf(k), c.margin}
	if c.moves && c.margin == tenthMargin && c.growthOf(k) <= 0 {
		want.margin = moveMargin
	}
	release, err := c.s.folder.space.reserve(ctx, want)
	if errs.Is(err, errs.StorageFull) && want.margin == moveMargin {
		release, err = c.awaitSpace(ctx, want)
	}
	if errs.Is(err, errs.StorageFull) {
		return c.leave(ctx, k, want)
	}
	if err != nil {
		return err
	}
	c.moved += uint64(k.DiskBytes())
	c.running.Add(1)
	c.group.Go(func() error {
		defer c.running.Done()
		defer release()
		err := c.copyKey(ctx, k)
		if c.moves && errs.Is(err, errs.StorageFull) { // Clients have taken the space.
			c.s.folder.space.forget()
			return c.leave(ctx, k, want)
		}
		return err
	})
	return ctx.Err()
}

// freedShowsWithin is how long volumes take to report the space that a move has freed.
const freedShowsWithin = 3 * time.Second

// awaitSpace waits for the space that earlier keys of the move give back, if that can be enough.
func (c *copier) awaitSpace(ctx context.Context, want claim) (release func(), err error) {
	c.running.Wait()
	space := &c.s.folder.space
	for began := time.Now(); ; {
		release, refusal := space.reserve(ctx, want)
		if !errs.Is(refusal, errs.StorageFull) {
			return release, refusal
		}
		lacking, err := space.lacks(ctx, want)
		if err != nil {
			return nil, err
		}
		if lacking > c.moved || time.Since(began) > freedShowsWithin {
			c.moved = 0
			return nil, refusal
		}
		if err := throttle.Sleep(ctx, measureEvery/10); err != nil {
			return nil, err
		}
		space.forget()
	}
}

// leave records a key that does not fit. A move also names it, because such keys are exceptions.
func (c *copier) leave(ctx context.Context, k *miniofolder.Key, want claim) error {
	lacking, err := c.s.folder.space.lacks(ctx, want)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left.add(want.size)
	if !c.moves {
		return nil
	}
	if c.left.keys == 1 || lacking < c.lacking {
		c.nearest, c.lacking = want, lacking
	}
	return c.name(ops.FoundNoSpace, k.Name, fmt.Sprintf("its copy needs %s more disk space", ops.BytesText(lacking)))
}

func (p *pass) copyKey(ctx context.Context, k *miniofolder.Key) error {
	lost, written, err := p.lockAndImport(ctx, k)
	switch errs.KindOf(err) {
	case errs.SourceChanged, errs.NoSuchBucket, errs.StorageFull: // the other keys would fail too
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := p.count(k, lost, written, err); err != nil || !p.moves {
		return err
	}
	return p.release(ctx, k.Name)
}

func (p *pass) lockAndImport(ctx context.Context, k *miniofolder.Key) (lost []*miniofolder.Loss, written bool, err error) {
	unlock, err := p.lockKey(ctx, k.Name)
	if err != nil {
		return nil, false, err
	}
	defer unlock()
	if p.s.mover() != nil && isKey(k.Name) && !k.Unlisted {
		// If a client has deleted the key since the walk, its files may be gone.
		if known, err := p.isKnown(ctx, k.Name); known || err != nil {
			return nil, false, err
		}
	}
	return p.importKey(ctx, k, p.accepted)
}
