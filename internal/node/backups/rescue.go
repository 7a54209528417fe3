package backups

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/stripe"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

const (
	// rescueOpenFor is how long rescues share an open repository, and the catalogs that it has read.
	rescueOpenFor = time.Minute
	// rescueRetry is how long a blob that no backup has is not looked for again, so that the disk of
	// the repository can sleep.
	rescueRetry = time.Hour
	absentMax   = 16384
)

// rescuer is the state of Service.Rescue.
type rescuer struct {
	outdated atomic.Bool // a backup was made since the repository was opened

	mu          throttle.Mutex // guards the fields below
	repository  *backuprepo.Repository
	newest      *backuprepo.Index // of the newest backup, which spares reading all manifests
	closing     *time.Timer
	absent      map[backuprepo.Key]bool
	erased      map[wantedAt]bool // forgotten together with absent
	absentSince time.Time
}

type wantedAt struct {
	blob   object.BlobID
	volume uint32
}

// Rescue copies blobs or pieces that no volume can supply from the repository to a volume. It
// returns the indexes of the wants that it has copied.
func (s *Service) Rescue(ctx context.Context, to *metapb.VolumeRow, wants []object.Want) (copied []int) {
	if !s.settings.On() {
		return nil
	}
	r := &s.rescuer
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.outdated.Swap(false) || time.Since(r.absentSince) > rescueRetry {
		r.closeLocked()
		r.absent, r.absentSince = map[backuprepo.Key]bool{}, time.Now()
		r.erased = map[wantedAt]bool{}
	}
	for i, want := range wants {
		if r.erased[wantedAt{want.ID, to.Number}] {
			continue
		}
		blob, err := s.readLost(ctx, backuprepo.KeyOf(want.ID))
		if err != nil {
			s.Log.Warn("cannot look for lost data in the backup repository", zap.Error(err))
			r.closeLocked()
			break
		}
		if blob == nil {
			continue
		}
		if err := s.putBack(ctx, to, want, blob); err != nil {
			s.Log.Warn("cannot store lost data from the backup repository", zap.Stringer("blob", want.ID), zap.Error(err))
			continue
		}
		copied = append(copied, i)
	}
	if len(copied) > 0 {
		s.Log.Info("repaired lost data from the backup repository", zap.Int("blobs", len(copied)), zap.Uint32("volume", to.Number))
	}
	return copied
}

// readLost returns nil if no backup has the blob. The caller must hold rescuer.mu.
func (s *Service) readLost(ctx context.Context, key backuprepo.Key) (blob []byte, err error) {
	r := &s.rescuer
	if r.absent[key] {
		return nil, nil
	}
	if r.repository == nil {
		if r.repository, err = s.open(ctx); err != nil {
			return nil, err
		}
		m, err := Select(ctx, r.repository, "")
		if err != nil { // ReadAnyCopies tries the other backups
			m = new(backuprepo.Manifest)
		}
		r.newest = r.repository.Index(m)
		r.closing = time.AfterFunc(rescueOpenFor, r.close)
	}
	entry, _, err := r.newest.Find(ctx, key)
	if err != nil {
		return nil, err
	}
	entry.Key = key
	blobs, err := r.repository.ReadAnyCopies(ctx, []backuprepo.Entry{entry}, new([]byte))
	if err != nil {
		return nil, err
	}
	if blobs[0] == nil && len(r.absent) < absentMax {
		r.absent[key] = true
	}
	return blobs[0], nil
}

func (r *rescuer) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeLocked()
}

func (r *rescuer) closeLocked() {
	if r.repository != nil {
		r.closing.Stop()
		r.repository.Close()
		r.repository = nil
		r.newest = nil
	}
}

// putBack stores a blob, or the wanted piece of it, on a volume.
func (s *Service) putBack(ctx context.Context, to *metapb.VolumeRow, want object.Want, blob []byte) error {
	if int64(stripe.StoredLen(want.ID.Code(), len(blob))) != want.Length {
		return errs.E("", errs.Corrupt, "the copy has another length")
	}
	volume, found := s.Volumes.Volume(to.Number)
	if !found {
		return errs.E("", errs.Unavailable, "volume %d is not reachable", to.Number)
	}
	// Reading the repository may have taken long enough for the object to be erased.
	runs, err := s.Coordinator.RunStates(ctx, []object.RunBase{want.ID.Run()})
	if err != nil {
		return err
	}
	if object.RunLife(runs.States[0].State) != object.RunAlive {
		return errs.E("", errs.Aborted, "its object was deleted")
	}
	if meta.MayHaveBeenDeleted(s.cluster(), runs.States[0]) {
		if err := s.checkNotErased(ctx, to, want); err != nil {
			return err
		}
	}
	if _, err := volume.Prepare(ctx, want.ID, want.Epochs, piecesOf(want.ID, blob)[want.ID.Slot()]); err != nil {
		return err
	}
	return volume.Commit(ctx, want.ID)
}

// checkNotErased returns an error unless the volume still has a damaged copy of the blob. Erased
// data must not return, and its tombstone would also delete the new copy when it is next replayed.
// The caller must hold rescuer.mu.
func (s *Service) checkNotErased(ctx context.Context, at *metapb.VolumeRow, want object.Want) error {
	found, err := s.Volumes.Check(ctx, at, object.Check{IDs: []object.BlobID{want.ID}, Lengths: []uint32{uint32(want.Length)}})
	if err != nil {
		return err
	}
	if len(found.Verdicts) == 1 && found.Verdicts[0] != object.Missing {
		return nil
	}
	if len(s.rescuer.erased) < absentMax {
		s.rescuer.erased[wantedAt{want.ID, at.Number}] = true
	}
	return errs.E("", errs.Aborted, "it may have been erased before the metadata was restored: copy its object with minikv repo serve")
}
