package backups

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/layout"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// A load holds loaders batches in memory, with their parity, but only one for each 64 MiB of the
// memory limit.
const (
	loaders        = 4
	loadBatchBytes = 8 << 20
	loadBatchBlobs = 2048
	// smallBlobMax is the largest blob that a volume accepts together with others.
	smallBlobMax = 64 << 10
	// preparesMax is the number of larger blobs that a batch sends to a volume at once. They share
	// their fsync.
	preparesMax = 16
	// volumeTimeout limits the calls of one batch to one volume.
	volumeTimeout = 2 * time.Minute
)

// loading is a blob on its way from the repository to volumes.
type loading struct {
	backuprepo.Blob
	entry   backuprepo.Entry // has no pack if the catalog lacks the blob
	lacking bool             // some volume does not have it yet
	pieces  [][][]byte       // by slot; nil until the blob has been read
}

// replica is a blob or a piece that belongs on one volume.
type replica struct {
	of    *loading
	id    object.BlobID
	epoch uint64 // of its shard
}

// loader copies batches of blobs, one at a time.
type loader struct {
	*activity
	repository *backuprepo.Repository
	volumes    Volumes
	buffer     []byte
	lost       []object.BlobID
}

// loadBlobs writes every blob that a backup refers to onto all volumes of its shard. It returns the
// blobs that are missing or damaged in the repository.
func loadBlobs(ctx context.Context, a *activity, r *backuprepo.Repository, m *backuprepo.Manifest, db database, v Volumes) (lost []object.BlobID, err error) {
	work, ctx := errgroup.WithContext(ctx)
	batches := make(chan []*loading)
	work.Go(func() error {
		defer close(batches)
		return planLoad(ctx, r.Index(m), db, object.Code(v.Layout().Cluster.DefaultPool), batches)
	})
	all := make([]loader, max(memlimit.Cap(loaders, 64<<20), 1))
	for i := range all {
		all[i] = loader{activity: a, repository: r, volumes: v}
		work.Go(func() error {
			for batch := range batches {
				if err := all[i].load(ctx, batch); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err = work.Wait()
	for i := range all {
		lost = append(lost, all[i].lost...)
	}
	return lost, err
}

func planLoad(ctx context.Context, index *backuprepo.Index, db database, code object.Code, batches chan<- []*loading) error {
	var batch []*loading
	bytes := 0
	send := func() error {
		select {
		case batches <- batch:
			batch, bytes = nil, 0
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for blob, err := range db.blobs(ctx, &code) {
		if err != nil {
			return err
		}
		entry, err := index.Locate(ctx, blob)
		batch, bytes = append(batch, &loading{Blob: blob, entry: entry}), bytes+blob.Len
		if err == nil && (bytes >= loadBatchBytes || len(batch) == loadBatchBlobs) {
			err = send()
		}
		if err != nil {
			return err
		}
	}
	return send()
}

func (l *loader) load(ctx context.Context, batch []*loading) error {
	table := l.volumes.Layout()
	wanted := map[uint32][]replica{}
	for _, b := range batch {
		for slot := range max(1, b.ID.Code().Pieces()) {
			shard := layout.Of(table, b.ID.Sibling(slot))
			if len(shard.GetMembers()) == 0 {
				return errs.E("", errs.Unavailable, "the pool %v has a shard without a volume: see minikv status", b.ID.Code())
			}
			for _, volume := range shard.Members {
				wanted[volume] = append(wanted[volume], replica{b, b.ID.Sibling(slot), shard.Epoch})
			}
		}
	}
	defer func() {
		for _, b := range batch {
			l.Scanned.Add(int64(b.Len))
		}
	}()
	lacking, err := l.findLacking(ctx, table, wanted)
	if err != nil {
		return err
	}
	if err := l.read(ctx, batch); err != nil {
		return err
	}
	return eachVolume(ctx, table, lacking, l.write)
}

// eachVolume calls f concurrently for the volumes that have replicas.
func eachVolume(ctx context.Context, table *metapb.Layout, replicas map[uint32][]replica, f func(context.Context, *metapb.VolumeRow, []replica) error) error {
	limited, cancel := context.WithTimeout(ctx, volumeTimeout)
	defer cancel()
	var calls errgroup.Group
	for _, row := range table.Volumes {
		if own := replicas[row.Number]; len(own) > 0 {
			calls.Go(func() error { return volumeError(row, f(limited, row, own)) })
		}
	}
	err := calls.Wait()
	return cmp.Or(ctx.Err(), err)
}

func volumeError(row *metapb.VolumeRow, err error) error {
	switch {
	case err == nil:
		return nil
	case errs.Is(err, errs.StorageFull):
		return errs.E("", errs.StorageFull, "volume %d is full: free space on its disk and repeat the command, or begin again with larger disks", row.Number)
	}
	return errs.E("", errs.Unavailable, "cannot write to volume %d: %s. A restore needs all volumes; repeat the command to continue", row.Number, errs.Plain(err))
}

// findLacking returns the replicas that their volumes do not have, and marks their blobs.
func (l *loader) findLacking(ctx context.Context, table *metapb.Layout, wanted map[uint32][]replica) (map[uint32][]replica, error) {
	var mu sync.Mutex
	lacking := map[uint32][]replica{}
	return lacking, eachVolume(ctx, table, wanted, func(ctx context.Context, row *metapb.VolumeRow, replicas []replica) error {
		var q object.Check
		for _, r := range replicas {
			q.IDs, q.Lengths = append(q.IDs, r.id), append(q.Lengths, uint32(stripe.StoredLen(r.id.Code(), r.of.Len)))
		}
		found, err := l.volumes.Check(ctx, row, q)
		mu.Lock()
		defer mu.Unlock()
		for i, r := range replicas {
			if i >= len(found.Verdicts) || found.Verdicts[i] != object.Good {
				lacking[row.Number], r.of.lacking = append(lacking[row.Number], r), true
			}
		}
		return err
	})
}

// read reads the lacking blobs from the repository, and computes their pieces.
func (l *loader) read(ctx context.Context, batch []*loading) error {
	batch = slices.DeleteFunc(slices.Clone(batch), func(b *loading) bool { return !b.lacking })
	entries := make([]backuprepo.Entry, len(batch))
	for i, b := range batch {
		entries[i] = b.entry
	}
	blobs, err := l.repository.ReadAnyCopies(ctx, entries, &l.buffer)
	for i, data := range blobs {
		b := batch[i]
		if len(data) != b.Len {
			l.lost = append(l.lost, b.ID)
			continue
		}
		b.pieces = piecesOf(b.ID, data)
		l.CopiedBlobs.Add(1)
		l.CopiedBytes.Add(int64(len(data)))
	}
	return err
}

// piecesOf returns what the volumes store of a blob, by slot.
func piecesOf(id object.BlobID, blob []byte) [][][]byte {
	if !id.Coded() {
		return [][][]byte{{blob}}
	}
	shape := stripe.Of(id.Code(), len(blob))
	return shape.Encode([][]byte{blob}, [][]byte{make([]byte, shape.ParityLen())})
}

func (l *loader) write(ctx context.Context, row *metapb.VolumeRow, replicas []replica) error {
	volume, found := l.volumes.Volume(row.Number)
	if !found {
		return errs.E("", errs.Unavailable, "it is not reachable")
	}
	err := prepare(ctx, volume, l.volumes.Layout().Cluster.Epoch, replicas)
	if errs.Is(err, errs.StaleEpoch) && l.volumes.RefreshLayout(ctx) == nil { // a load can take days
		err = prepare(ctx, volume, l.volumes.Layout().Cluster.Epoch, replicas)
	}
	return err
}

func prepare(ctx context.Context, volume payload.Volume, epoch uint64, replicas []replica) error {
	many, batches := volume.(payload.BatchVolume)
	var calls errgroup.Group
	calls.SetLimit(preparesMax)
	var all, small []object.BlobID
	var epochs []object.Epochs
	var data [][]byte
	for _, r := range replicas {
		if r.of.pieces == nil {
			continue
		}
		all = append(all, r.id)
		piece, ep := r.of.pieces[r.id.Slot()], object.Epochs{Cluster: epoch, Shard: r.epoch}
		if batches && !r.id.Coded() && r.of.Len <= smallBlobMax {
			small = append(small, r.id)
			epochs = append(epochs, ep)
			data = append(data, piece[0])
			continue
		}
		calls.Go(func() error {
			_, err := volume.Prepare(ctx, r.id, ep, piece)
			return err
		})
	}
	var err error
	if len(small) > 0 {
		_, err = many.PrepareMany(ctx, small, epochs, data)
	}
	if err = cmp.Or(err, calls.Wait()); err != nil || len(all) == 0 {
		return err
	}
	return volume.Commit(ctx, all...)
}
