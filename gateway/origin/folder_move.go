package origin

// A move is a copy that removes each key from MinIO's folder as soon as the store no longer needs
// it, so it needs room for one key instead of a bucket. Three callers lead to release:
//
//   - a pass, for each key that it has copied;
//   - releaseWritten, for the keys that clients write or delete;
//   - sweep, for whatever those two have missed, as after a crash.
//
// A move does not store its progress. A key leaves the folder only when it is known locally,
// so a reader that asks the folder first and the store afterward never misses it.

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// writtenMax limits the keys that wait for releaseWritten, to about 16 MiB. A sweep finds the rest.
const writtenMax = 16 << 10

type bucketKey struct{ bucket, key string }

// mover is the state of a move.
type mover struct {
	written  chan bucketKey
	sweepDue atomic.Bool
	urgent   atomic.Bool // makes the worker repeat a failed sweep at once
	marking  throttle.Mutex
	survey   atomic.Pointer[moveSurvey] // the last one

	mu      sync.Mutex
	readers map[bucketKey]int
	paused  error // why the last sweep has failed
}

func newMover() *mover {
	m := &mover{written: make(chan bucketKey, writtenMax), readers: map[bucketKey]int{}}
	m.sweepDue.Store(true)
	return m
}

// mover returns nil unless the operator has asked for a move.
func (s *Store) mover() *mover {
	if s.folder == nil {
		return nil
	}
	return s.folder.mover
}

// MovePaused returns the reason why a move removes nothing from MinIO's folder at present, or nil.
func (s *Store) MovePaused() error {
	m := s.mover()
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.paused
}

func (s *Store) isMoving() bool { return s.mover() != nil && s.MovePaused() == nil && s.isMarked() }

// offer asks releaseWritten to look at a key.
func (m *mover) offer(k bucketKey) {
	select {
	case m.written <- k:
	default:
		m.sweepDue.Store(true)
	}
}

// addReaders changes the number of open readers of a key's files, and returns the result.
func (m *mover) addReaders(k bucketKey, n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers[k] += n
	if m.readers[k] == 0 {
		delete(m.readers, k)
	}
	return m.readers[k]
}

// pin keeps a key's files until unpin is called. It returns errs.SourceChanged if a move may have
// begun to remove them, so that the caller reads the copy.
func (f *folderBucket) pin(ctx context.Context, key string) (unpin func(), err error) {
	m := f.s.mover()
	if m == nil {
		return func() {}, nil
	}
	name := bucketKey{f.row.Name, key}
	m.addReaders(name, 1)
	unpin = sync.OnceFunc(func() {
		m.addReaders(name, -1)
		m.offer(name)
	})
	if err := f.checkStillInFolder(ctx, key); err != nil {
		unpin()
		return nil, err
	}
	return unpin, nil
}

// checkStillInFolder returns errOriginChanged if a move may have removed files of a key.
func (f *folderBucket) checkStillInFolder(ctx context.Context, key string) error {
	if f.s.mover() == nil {
		return nil
	}
	known, err := f.isKnown(ctx, key)
	if known {
		return errOriginChanged
	}
	return err
}

// checkSafeToMove returns an error unless the store can be trusted with the only copy of a key.
func (s *Store) checkSafeToMove(ctx context.Context) error {
	if s.isPaused(ctx) {
		return ErrStorePaused
	}
	if err := s.folder.space.checkSafe(ctx); err != nil {
		return err
	}
	return s.CheckFolderUnchanged(ctx)
}

// checkMayBegin returns an error unless it is safe to end the way back to MinIO.
func (s *Store) checkMayBegin(ctx context.Context, from *miniofolder.Deployment) error {
	if err := s.checkSafeToMove(ctx); err != nil {
		return err
	}
	if err := from.CheckMovable(); err != nil { // A missing drive must not look like a loss.
		return err
	}
	return s.checkMoveCanFinish(ctx)
}

// checkMayRemove returns an error unless it is safe to remove files. Its first success ends the way
// back to MinIO.
func (s *Store) checkMayRemove(ctx context.Context, from *miniofolder.Deployment) error {
	if !from.IsMoved() {
		if err := s.checkMayBegin(ctx, from); err != nil {
			return err
		}
	}
	if err := s.checkSafeToMove(ctx); err != nil { // A survey can take long.
		return err
	}
	if err := s.mover().mark(from); err != nil {
		return err
	}
	return ignoreFull(s.recordMark(ctx))
}

func (m *mover) mark(from *miniofolder.Deployment) error {
	m.marking.Lock()
	defer m.marking.Unlock()
	return from.MarkMoved()
}

// release removes a key from the folder, unless the store may still need it.
func (f *folderBucket) release(ctx context.Context, key string) error {
	if known, err := f.isKnown(ctx, key); !known {
		return err
	}
	unlock, err := f.lockKey(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	k, err := f.lookup(key)
	if k == nil {
		return err
	}
	// The bucket's own pass reports a copy that cannot be read.
	p, err := f.newPass(nil, func(ops.OriginCopied) error { return nil })
	if err != nil {
		return err
	}
	if allowed, err := p.mayRemove(ctx, k); !allowed || err != nil {
		return err
	}
	m := f.s.mover()
	if m.addReaders(bucketKey{f.row.Name, key}, 0) > 0 { // The last reader offers the key again.
		return nil
	}
	if err := f.s.checkMayRemove(ctx, p.from); err != nil {
		return err
	}
	if err := p.from.Remove(f.doc.Bucket, k); err != nil {
		p.log().Error("cannot remove a key from MinIO's folder", zap.String("key", key), zap.Error(err))
		return fmt.Errorf("a file of the bucket %s cannot be removed; the log names it", f.row.Name)
	}
	f.update(func(c *ops.FolderCopy) { c.FolderBytes -= min(c.FolderBytes, uint64(k.DiskBytes())) })
	f.s.folder.space.noteFreed()
	return nil
}

// mayRemove adds a condition to readBackKey, which assumes that clients have deleted the versions
// that the store lacks. That is wrong for MinIO's later writes, and for what an operator gave up.
func (p *pass) mayRemove(ctx context.Context, k *miniofolder.Key) (bool, error) {
	if k.Leftovers > 0 || len(rows.Losses(k)) > 0 {
		return false, nil
	}
	at, err := p.stage(ctx)
	if err != nil {
		return false, err
	}
	base, err := p.baseline(ctx, k.Name)
	if err != nil {
		return false, err
	}
	nothingGivenUp := p.row.Origin != 0 || at == copied
	if nothingGivenUp && p.isAsTakenOver(k, base, at) {
		return p.readBackKey(ctx, k)
	}
	local, err := p.localVersions(ctx, k.Name)
	if err != nil || !bytes.Equal(object.Fingerprint(local...), baselineOf(k).folder) {
		return false, err
	}
	return p.readBackKey(ctx, k)
}

// releaseWritten frees the space of deleted and overwritten keys at once, until ctx ends.
func (s *Store) releaseWritten(ctx context.Context) {
	m := s.mover()
	for {
		select {
		case <-ctx.Done():
			return
		case k := <-m.written:
			if !s.isMoving() || s.releaseNamed(ctx, k) != nil {
				m.sweepDue.Store(true) // The sweep reports the error.
			}
		}
	}
}

func (s *Store) releaseNamed(ctx context.Context, k bucketKey) error {
	f, err := s.counterpart(ctx, k.bucket)
	if f == nil {
		return err
	}
	return f.release(ctx, k.key)
}

func (s *Store) scheduleSweep() {
	if m := s.mover(); m != nil {
		m.sweepDue.Store(true)
	}
}

// sweepIfDue runs a sweep, and pauses the move if it fails.
func (s *Store) sweepIfDue(ctx context.Context) error {
	m := s.mover()
	if m == nil || !m.sweepDue.Swap(false) {
		return nil
	}
	err := s.sweep(ctx)
	if err != nil {
		m.sweepDue.Store(true)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil && m.paused == nil {
		s.folder.Log.Warn("the move from MinIO's folder is paused", zap.Error(err))
	}
	m.paused = err
	return err
}

// sweep releases all keys that are known locally. It works on a full store.
func (s *Store) sweep(ctx context.Context) error {
	from, err := s.folder.deployment()
	if miniofolder.IsGone(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := s.checkMayRemove(ctx, from); err != nil {
		return err
	}
	buckets, err := from.Buckets()
	if err != nil {
		return err
	}
	for _, name := range buckets {
		if err := s.sweepBucket(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) sweepBucket(ctx context.Context, name string) error {
	f, err := s.counterpart(ctx, name)
	if f == nil {
		return err
	}
	err = f.eachPage(ctx, func(page []folderKey) error {
		for _, k := range slices.DeleteFunc(page, func(k folderKey) bool { return !k.known }) {
			if err := f.release(ctx, k.Name); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || f.row.Origin != 0 {
		return err
	}
	return f.logRest(ctx)
}

// logRest names the keys that stay in the folder after the bucket's origin has ended.
func (f *folderBucket) logRest(ctx context.Context) error {
	var first string
	left := 0
	err := f.eachPage(ctx, func(page []folderKey) error {
		if left == 0 {
			first = page[0].Name
		}
		left += len(page)
		return nil
	})
	if err != nil {
		return err
	}
	if left > 0 {
		f.log().Warn("keys stay in MinIO's folder, because they may have data that was never copied",
			zap.Int("keys", left), zap.String("first", first))
	}
	return nil
}

func ignoreFull(err error) error {
	if errs.Is(err, errs.StorageFull) {
		return nil
	}
	return err
}
