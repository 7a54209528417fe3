package objects

import (
	"context"
	"time"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Options of an Objects. The zero value works.
type Options struct {
	// BudgetBytes bounds the memory of bodies that come in; half as much again is for bodies
	// that go out. 0: 256 MiB.
	BudgetBytes int64
	// BudgetWait is how long a body waits for memory before errs.SlowDown. 0: 30 s.
	BudgetWait time.Duration
	// InlineMax is the size of the largest object whose bytes go into the metadata instead of volumes.
	// 0: none; most: object.InlineMax.
	InlineMax int
	// OnInlineRefused is told why small bodies go to volumes nevertheless, for logs; may be nil.
	OnInlineRefused func(error)
	// Staging says which objects go into the metadata first, and to volumes later.
	Staging Staging
	// WriteLimit ends a single put, part or batch, as the fencing horizon demands. 0: 24 h.
	WriteLimit time.Duration
	// Day is how long one is for rules by which objects expire. 0: 24 h.
	Day time.Duration
	// VolumeTimeout ends one call to a volume. 0: 30 s.
	VolumeTimeout time.Duration
	// OnBadReplica is told of each replica that failed a read or a write, for logs and counters; may
	// be nil. It must not block.
	OnBadReplica func(volume uint32, blob object.BlobID, err error)
	// Keys seal objects; nil: only clients' own do.
	Keys Keys
	// Encrypt is how objects are sealed of which neither their writer nor their bucket says anything.
	Encrypt Encryption
	// Origin gives the bytes of objects that are still at the origin of their bucket.
	// nil: there are none.
	Origin Origin
	// Distance says how far away a volume is; reads begin at the nearest. nil: all are alike.
	Distance func(*metapb.VolumeRow) int
	// Slow reports whether requests should avoid a volume. nil: none is slow.
	Slow func(volume uint32) bool
	// Away and Full report whether a volume is down, or has no space. nil: none is.
	Away, Full func(volume uint32) bool
	// Claimed reports whether a rebuild needs the free space of a volume. nil: none is.
	Claimed func(volume uint32) bool
	// Unsynced says that the volumes run with an fsync policy other than "always".
	Unsynced bool
	// Compression applies to objects for which no storage rule sets one. Unset: off.
	Compression object.Compression
}

// Objects does with objects what a gateway does. Safe for concurrent use.
type Objects struct {
	meta       Metadata
	store      *payload.Store
	writeLimit time.Duration
	buckets    bucketCache
	documents  documentCache
	day        lifecycle.Day
	readers    readers
	inline     inlinePolicy
	staging    staging
	keys       Keys // nil: there are none
	encrypt    Encryption
	origin     Origin

	compression object.Compression
}

// New makes an Objects over a coordinator and volumes. Close it.
func New(meta Metadata, volumes Volumes, opt Options) *Objects {
	if opt.WriteLimit <= 0 {
		opt.WriteLimit = 24 * time.Hour
	}
	if opt.Day <= 0 {
		opt.Day = 24 * time.Hour
	}
	return &Objects{
		day:         lifecycle.Day(opt.Day),
		keys:        opt.Keys,
		encrypt:     opt.Encrypt,
		origin:      opt.Origin,
		compression: opt.Compression,
		meta:        meta,
		writeLimit:  opt.WriteLimit,
		inline:      inlinePolicy{max: min(opt.InlineMax, object.InlineMax), onRefused: opt.OnInlineRefused, begun: time.Now()},
		staging:     staging{Staging: opt.Staging},
		store: payload.NewStore(placement{meta, volumes}, payload.Options{
			BudgetBytes:   opt.BudgetBytes,
			BudgetWait:    opt.BudgetWait,
			VolumeTimeout: opt.VolumeTimeout,
			OnBadReplica:  opt.OnBadReplica,
			Distance:      opt.Distance,
			Slow:          opt.Slow,
			Away:          opt.Away,
			Full:          opt.Full,
			Claimed:       opt.Claimed,
			Unsynced:      opt.Unsynced,
		}),
	}
}

// Close sends the hints that wait and ends the goroutines. Calls must have ended, Readers be
// closed, and volumes still be open.
func (o *Objects) Close() {
	o.inline.raising.Wait()
	o.store.Close()
}

// Memory is what bodies hold.
func (o *Objects) Memory() payload.Memory { return o.store.Memory() }

// Hold takes memory for a document that is read as a whole; see payload.Store.
func (o *Objects) Hold(ctx context.Context, account string, interrupt func(), n int64) (*payload.Held, error) {
	return o.store.Hold(ctx, account, interrupt, n)
}

// placement shows payload the parts of Metadata and Volumes that it needs.
type placement struct {
	meta    Metadata
	volumes Volumes
}

func (p placement) Layout() *metapb.Layout                  { return p.meta.Layout() }
func (p placement) RefreshLayout(ctx context.Context) error { return p.meta.RefreshLayout(ctx) }
func (p placement) Volume(number uint32) (payload.Volume, bool) {
	return p.volumes.Volume(number)
}

// reauthorizeMax bounds how often one write asks again: tools set a bucket's documents one after
// the other.
const reauthorizeMax = 10

// propose proposes a command, and asks again for its permits when a bucket was made anew or has
// other rules. build may give nil: there is nothing to decide. refused says that no attempt took
// or will take effect.
func (o *Objects) propose(ctx context.Context, op string, build func() *metapb.Command, permits ...*Permit) (res *metapb.Result, refused bool, err error) {
	for try := 0; ; try++ {
		for _, p := range permits {
			if p.callerRules != p.ask.Who.Rules() { // an answer has shown since that he may do other things
				if err := o.reauthorize(ctx, p); err != nil {
					return res, true, errs.Wrap(op, err)
				}
			}
		}
		cmd := build()
		if cmd == nil {
			return nil, true, nil
		}
		if (len(permits) > 0 || cmd.GetSetStorage() != nil) && o.HasLevel(object.LevelSoftDelete) {
			cmd.By = object.ActorOf(ctx)
		}
		if len(permits) > 0 {
			cmd.Caller = permits[0].callerRules.Ref()
			cmd.Client = clientOf(ctx, permits)
		}
		res, err = o.meta.Do(ctx, cmd)
		if err == nil && res.GetFailed() {
			err = errs.E("", errs.Kind(res.Kind), "%s", res.Message)
		}
		if err == nil {
			o.staging.recordResult(res)
			return res, false, nil
		}
		stale := errs.Is(err, errs.StaleBucket) || errs.Is(err, errs.StaleIAM)
		if !stale || len(permits) == 0 || try == reauthorizeMax {
			return res, Refused(err), errs.Wrap(op, err)
		}
		for _, p := range permits {
			if err := o.reauthorize(ctx, p); err != nil {
				return res, true, errs.Wrap(op, err)
			}
		}
	}
}

// clientOf describes the request that makes a command, if a change feed will record that.
func clientOf(ctx context.Context, permits []*Permit) *metapb.Client {
	for _, p := range permits {
		if !p.bucket.GetFeed() {
			continue
		}
		if a, ok := object.ActingOf(ctx).(interface{ Client() *metapb.Client }); ok {
			return a.Client()
		}
	}
	return nil
}

// Refused says whether an error of Metadata.Do means that the command surely neither took
// effect nor ever will. When in doubt it does not (O2): session loss, timeouts and
// unclassified errors are doubt.
func Refused(err error) bool {
	switch errs.KindOf(err) {
	case errs.Other, errs.Unavailable, errs.SlowDown, errs.Corrupt, errs.UnknownSession, errs.BlobMissing,
		errs.Conflict, // "the run is published already": its blobs are alive
		errs.Canceled, errs.Timeout, errs.IndeterminateResult:
		return false
	}
	return err != nil
}
