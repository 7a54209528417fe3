package store

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"time"

	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Policy is an fsync policy. It determines when a prepared blob is synced to disk.
type Policy uint8

// The fsync policies.
const (
	Always   Policy = iota // sync before the blob is acknowledged
	Interval               // acknowledge without a sync, and sync every Options.FsyncInterval
	Never                  // leave the write-back to the operating system
)

func (p Policy) String() string { return [...]string{"always", "interval", "never"}[p] }

// ParsePolicy returns the policy with the name "always", "interval" or "never".
func ParsePolicy(s string) (Policy, error) {
	for _, p := range []Policy{Always, Interval, Never} {
		if s == p.String() {
			return p, nil
		}
	}
	return 0, errs.E("store.ParsePolicy", errs.Invalid, "%q is not an fsync policy: use always, interval or never", s)
}

// Options configures a Store. A field with the zero value takes its default.
type Options struct {
	FS    vfs.FS // the default is vfs.OS()
	Fsync Policy // the default is Always
	// FsyncInterval is the time between syncs with the policy Interval. The default is 100 ms.
	FsyncInterval time.Duration

	// OwnIDs declares that minikv's gateways generated all blob IDs. Open can then skip scanning an
	// index of version 1 for arbitrary IDs, whose hash differs in later versions.
	OwnIDs bool

	// Volumes is the number of volumes in this process. They share the part of its memory limit that
	// is meant for write buffers and new index entries. The default is 1.
	Volumes int

	// SmallSegment is the size in bytes of a segment for small blobs. The default is 64 MiB.
	SmallSegment int64
	// LargeSegment is the size in bytes of a segment for large blobs. The default is 256 MiB. Both
	// kinds are shorter on a small disk, and longer once a thousand of them would not hold the data.
	LargeSegment int64
	// FirstSegment is the size in bytes of a small segment that is created on demand when the log has
	// no active segment, as on a new volume. The default is 8 MiB, or SmallSegment if that is less.
	FirstSegment int64
	// LargeBlob is the size in bytes from which a blob is stored in large segments. The default is 64
	// KiB. Small segments are filled with zeros first, so the device writes their blobs twice.
	LargeBlob int
	// BlobMax is the maximum size of a blob in bytes. The default and upper limit is record.DataMax (8
	// MiB).
	BlobMax int
	// GroupBytes is the maximum number of bytes of small blobs in one group commit. The default is 4
	// MiB.
	GroupBytes int

	// Reserve is the free space in bytes below which prepares are refused. The default grows with the
	// disk and the data, from 8 MiB to 16 GiB. A negative value disables the reserve.
	Reserve int64
	// Ballast is the size in bytes of a file that is released on a full disk so that deletes keep
	// working. The default grows with the data, from 6 to 256 MiB. A negative value disables it.
	Ballast int64
	// Space, if not nil, makes prepares wait for space that is about to be freed.
	Space Surroundings
	// Holes, if not nil, reports whether the data of deleted blobs may become holes in their segments.
	// Releases up to e603bd8 report those as damaged records. It must not block.
	Holes func() bool

	// Certify is how long a log must be idle before it writes a mark record, which proves that its
	// last group of records was synced. Until then, damage to that group would look like a torn write.
	// The default is 1 s. If it is negative, the mark is written only by Close.
	Certify time.Duration
	// LazyFlush is how long commit and abort hints wait for another write to join before they are
	// written alone. The default is 50 ms.
	LazyFlush time.Duration
	// OverlayMax is the number of index entries newer than the index file that triggers a checkpoint.
	// For a large index, the threshold is 1/24 of its entries instead. The default is 100,000. A
	// low memory limit reduces both.
	OverlayMax int
	// CompactDead is the fraction of dead bytes at which a sealed segment is compacted in the
	// background. The default is 0.5. A negative value disables background compaction, but not
	// CompactNow.
	CompactDead float64
	// CompactRate limits the bytes per second that compaction copies. The default is 64 MiB, and a
	// negative value means no limit.
	CompactRate int64
	// ScrubInterval is the time from the start of one background scrub to the start of the next. The
	// default is 30 days.
	ScrubInterval time.Duration
	// ScrubRate is the number of bytes per second that the background scrub reads. By default, the
	// rate depends on the disk's size and load. A negative value disables that scrub.
	ScrubRate int64
	// ScrubNowRate limits the bytes per second that ScrubNow reads. The default is 128 MiB, and a
	// negative value means no limit.
	ScrubNowRate int64
	// Tidy is the interval of the background maintenance, which checks the free space and removes dead
	// segments. The default is 1 s. If it is negative, maintenance runs only when Store.Tidy is
	// called.
	Tidy time.Duration

	// Logf logs events that an operator should know about. By default, they are discarded.
	Logf func(format string, args ...any)
	// Rand generates random values, such as segment seeds and the volume's ID. The default uses
	// crypto/rand.
	Rand func() uint64

	// zeroCopyMin is the minimum size in bytes of a caller's buffer that is written without a copy.
	// The default is 64 KiB.
	zeroCopyMin int
	// earlyIndexMin is the minimum number of records in a group for which new blobs are indexed during
	// the sync instead of after it. The default is 8.
	earlyIndexMin int
	// noSpares disables creating segments in advance, for tests that count file operations.
	noSpares bool
	noFill   bool // disables filling segments with zeros in advance
}

const (
	mib = int64(1) << 20
	gib = int64(1) << 30
)

func (o Options) withDefaults() Options {
	o.FsyncInterval = cmp.Or(o.FsyncInterval, 100*time.Millisecond)
	o.SmallSegment = cmp.Or(o.SmallSegment, 64*mib)
	o.LargeSegment = cmp.Or(o.LargeSegment, 256*mib)
	o.FirstSegment = cmp.Or(o.FirstSegment, min(8*mib, o.SmallSegment))
	o.LargeBlob = cmp.Or(o.LargeBlob, 64<<10)
	o.BlobMax = cmp.Or(o.BlobMax, record.DataMax)
	o.GroupBytes = cmp.Or(o.GroupBytes, 4<<20)
	o.Certify = cmp.Or(o.Certify, time.Second)
	o.LazyFlush = cmp.Or(o.LazyFlush, 50*time.Millisecond)
	o.Tidy = cmp.Or(o.Tidy, time.Second)
	o.CompactDead = cmp.Or(o.CompactDead, 0.5)
	o.CompactRate = cmp.Or(o.CompactRate, 64*mib)
	o.ScrubRate = cmp.Or(o.ScrubRate, scrubRateAdaptive)
	o.ScrubInterval = cmp.Or(o.ScrubInterval, 30*24*time.Hour)
	o.ScrubNowRate = cmp.Or(o.ScrubNowRate, 128*mib)
	o.Volumes = cmp.Or(o.Volumes, 1)
	o.OverlayMax = cmp.Or(o.OverlayMax, int(max(o.memoryCap(100_000, 4096), 10_000)))
	o.zeroCopyMin = cmp.Or(o.zeroCopyMin, 64<<10)
	o.earlyIndexMin = cmp.Or(o.earlyIndexMin, 8)
	if o.FS == nil {
		o.FS = vfs.OS()
	}
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	if o.Rand == nil {
		o.Rand = func() uint64 {
			var b [8]byte
			rand.Read(b[:])
			return binary.LittleEndian.Uint64(b[:])
		}
	}
	return o
}

// memoryCap is memlimit.Cap for this volume's share of the memory limit.
func (o *Options) memoryCap(n, divisor int64) int64 { return memlimit.Cap(n, divisor*int64(o.Volumes)) }

// validate returns errs.Invalid if the configured sizes do not fit together.
func (o *Options) validate() error {
	const op = "store.Open"
	small, large := record.Layout{Align: segment.Small.Align()}, record.Layout{Align: segment.Large.Align()}
	switch {
	case o.BlobMax < 1 || o.BlobMax > record.DataMax:
		return errs.E(op, errs.Invalid, "the largest blob has 1 to %d bytes, not %d", record.DataMax, o.BlobMax)
	case o.Volumes < 1:
		return errs.E(op, errs.Invalid, "a process has at least 1 volume, not %d", o.Volumes)
	case o.LargeBlob < 1:
		return errs.E(op, errs.Invalid, "large blobs begin with %d bytes", o.LargeBlob)
	case o.smallGroup() < small.Size(min(o.LargeBlob-1, o.BlobMax)):
		return errs.E(op, errs.Invalid, "groups of %d bytes do not hold a small blob", o.GroupBytes)
	case min(o.SmallSegment, o.FirstSegment) < segment.HeaderLen+int64(o.smallGroup())+sealSpace:
		return errs.E(op, errs.Invalid, "small segments of %d and %d bytes do not hold a group", o.FirstSegment, o.SmallSegment)
	case o.LargeSegment < segment.HeaderLen+int64(large.Size(o.BlobMax))+sealSpace:
		return errs.E(op, errs.Invalid, "large segments of %d bytes do not hold the largest blob", o.LargeSegment)
	case max(o.SmallSegment, o.LargeSegment) > segment.CapacityMax:
		return errs.E(op, errs.Invalid, "segments have at most 32 GiB")
	}
	return nil
}

// sealSpace is the number of bytes that a segment needs for the seal record at its start and the
// mark record at its end, with the 4 KiB alignment of large segments.
const sealSpace = 4 * 4096

// smallGroup returns the size in bytes of a batch buffer for small blobs. It is large enough for
// the largest control record.
func (o *Options) smallGroup() int { return max(o.GroupBytes, record.BlockLen+4096) }

// largeGroup returns the size in bytes of a batch buffer for large blobs. It holds one blob of the
// maximum size, or two of half that size.
func (o *Options) largeGroup() int {
	return record.Layout{Align: segment.Large.Align()}.Size(o.BlobMax) + 2*4096
}
