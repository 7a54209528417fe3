package payload

import (
	"context"
	"time"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Volume stores blobs. See objects.Volume for the contract of its methods.
type Volume interface {
	Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error)
	Commit(ctx context.Context, ids ...object.BlobID) error
	Abort(ctx context.Context, ids ...object.BlobID) error
	ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error)
}

// Placement provides the layout, which maps blobs to volumes, and access to those volumes.
type Placement interface {
	Layout() *metapb.Layout
	RefreshLayout(ctx context.Context) error
	Volume(number uint32) (Volume, bool)
}

// Options configures a Store. The zero value is valid.
type Options struct {
	// BudgetBytes is the memory for uploads. Downloads have a separate budget of half this size. The
	// default is 256 MiB, or a quarter of the process's memory limit if that is less. With the
	// default, a large machine has further memory for slow downloads.
	BudgetBytes int64
	// Spool, if not nil, is where the data of slow clients waits (P11). SpoolBytes limits it: the
	// default is 64 times BudgetBytes, and a negative value turns it off. OnSpoolError, if not nil, is
	// told why it cannot be used for a few seconds.
	Spool        SpoolDir
	SpoolBytes   int64
	OnSpoolError func(error)
	// BudgetWait is how long a request waits for memory before it gets errs.SlowDown. The default is
	// 30 s.
	BudgetWait    time.Duration
	VolumeTimeout time.Duration // limit for a read, and for a prepare without progress; the default is 30 s
	// CodedBytesMin is the size in bytes below which a blob that is not full is replicated instead of
	// erasure-coded. It is raised to stripe.BlobMin.
	CodedBytesMin int
	// OnBadReplica, if not nil, is called when a volume fails a read or write of a blob, or lags too
	// far behind.
	OnBadReplica func(volume uint32, blob object.BlobID, err error)
	// Distance returns how far away a volume is. Reads try the nearest volume first. If it is nil, all
	// volumes are equally near.
	Distance func(*metapb.VolumeRow) int
	// Slow, if not nil, reports whether the leader has found a volume to be slow. Reads try such a
	// volume last, and writes do not wait for it once they have a quorum (P1, P9).
	Slow func(volume uint32) bool
	// Away and Full, if not nil, report whether the leader has found a volume to be down, or out of
	// space. Stripes avoid such volumes.
	Away, Full func(volume uint32) bool
	// OutOfSpace, if not nil, is like Full, but never waits for the leader, and includes the volumes
	// on which space is being freed.
	OutOfSpace func(volume uint32) bool
	// Claimed, if not nil, reports whether a rebuild needs the free space of a volume. New blobs are
	// written to shards and groups without such a volume, or are refused with errs.StorageFull.
	Claimed func(volume uint32) bool
	// Successor, if not nil, returns the run with which a conversion has replaced another one, or nil.
	// Reads whose blobs are gone continue in that run.
	Successor func(context.Context, object.RunBase) *metapb.Run
	// Unsynced accepts blobs that are not synced yet, although the store was created with the fsync
	// policy "always". It is needed because a single process may be started with a different policy.
	Unsynced bool
}
