package objects

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Options configures an Objects. The zero value is valid.
type Options struct {
	// AsMinIO makes IsLikeMinIO true, whatever the store's settings say.
	AsMinIO bool
	// BudgetBytes limits the memory for incoming bodies. Outgoing bodies get an additional half of
	// this amount. Zero means 256 MiB, or a quarter of the process's memory limit if that is less.
	BudgetBytes int64
	// Spool, SpoolBytes and OnSpoolError configure the disk space for slow clients; see
	// payload.Options.
	Spool        payload.SpoolDir
	SpoolBytes   int64
	OnSpoolError func(error)
	// BudgetWait is how long a body waits for memory before it fails with errs.SlowDown. Zero means 30
	// s.
	BudgetWait time.Duration
	// InlineMax is the size of the largest object that is stored in the metadata instead of on
	// volumes. It is capped at object.InlineMax. Zero disables inline storage.
	InlineMax int
	// Staging selects the objects that are first stored in the metadata and later moved to volumes.
	Staging Staging
	// WriteLimit is the timeout of one put, part or batch. Writes must end before their blobs fall
	// behind the garbage collection horizon. Zero means 24 h.
	WriteLimit time.Duration
	// Day is the length of a day in lifecycle rules. Zero means 24 h.
	Day time.Duration
	// VolumeTimeout is the timeout of one call to a volume. A prepare on another node times out only
	// if it makes no progress for that long. Zero means 30 s.
	VolumeTimeout time.Duration
	// OnBadReplica, if not nil, is called for each replica that fails a read or a write, for logs and
	// metrics. It must not block.
	OnBadReplica func(volume uint32, blob object.BlobID, err error)
	// Keys provides the keys that encrypt objects. If it is nil, only SSE-C is available.
	Keys Keys
	// Encrypt is the store's default encryption, which applies if neither the request nor the bucket
	// specifies one.
	Encrypt Encryption
	// Origin reads the objects that are still at their bucket's origin. If it is nil, such reads fail.
	Origin Origin
	// Distance ranks a volume by proximity, so that reads try the nearest one first. If it is nil, all
	// volumes are equally near.
	Distance func(*metapb.VolumeRow) int
	// Slow, if not nil, reports whether requests should avoid a volume.
	Slow func(volume uint32) bool
	// Away and Full, if not nil, report whether a volume is down and whether it has no space.
	Away, Full func(volume uint32) bool
	// OutOfSpace is described in payload.Options.
	OutOfSpace func(volume uint32) bool
	// Claimed, if not nil, reports whether a rebuild needs the free space of a volume.
	Claimed func(volume uint32) bool
	// Unsynced indicates that the volumes run with an fsync policy other than "always".
	Unsynced bool
	// Compression applies to objects for which no storage rule sets one. The zero value means off.
	Compression object.Compression
	// CodedBytesMin is the size of the smallest blob that is erasure-coded. Zero means 64 KiB for each
	// data piece, which is also the lowest value that has an effect.
	CodedBytesMin int
}

// Objects performs a gateway's operations on buckets and objects. It is safe for concurrent use.
type Objects struct {
	meta       Metadata
	store      *payload.Store
	writeLimit time.Duration
	buckets    bucketCache
	documents  documentCache
	day        lifecycle.Day
	space      atomic.Pointer[Space] // see UseSpace
	readers    readers
	inlineMax  int
	staging    staging
	keys       Keys // nil if the gateway has no encryption keys
	encrypt    Encryption
	asMinIO    bool
	origin     Origin

	compression object.Compression
}

// New returns an Objects that uses the given coordinator and volumes. The caller must close it.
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
		asMinIO:     opt.AsMinIO,
		origin:      opt.Origin,
		compression: opt.Compression,
		meta:        meta,
		writeLimit:  opt.WriteLimit,
		inlineMax:   min(opt.InlineMax, object.InlineMax),
		staging:     staging{Staging: opt.Staging},
		store: payload.NewStore(placement{meta, volumes}, payload.Options{
			BudgetBytes:   opt.BudgetBytes,
			BudgetWait:    opt.BudgetWait,
			Spool:         opt.Spool,
			SpoolBytes:    opt.SpoolBytes,
			OnSpoolError:  opt.OnSpoolError,
			CodedBytesMin: opt.CodedBytesMin,
			VolumeTimeout: opt.VolumeTimeout,
			OnBadReplica:  opt.OnBadReplica,
			Distance:      opt.Distance,
			Slow:          opt.Slow,
			Away:          opt.Away,
			Full:          opt.Full,
			OutOfSpace:    opt.OutOfSpace,
			Claimed:       opt.Claimed,
			Unsynced:      opt.Unsynced,
			Successor:     successorIn(meta),
		}),
	}
}

// Close sends the pending commit and abort hints, and stops the background goroutines. All calls
// must have returned, all Readers must be closed, and the volumes must still be open.
func (o *Objects) Close() {
	o.buckets.refreshing.Wait()
	o.store.Close()
}

// Memory returns statistics about the memory that request and response bodies use.
func (o *Objects) Memory() payload.Memory { return o.store.Memory() }

// Hold reserves about n bytes of the body memory budget for a request body that is read into memory
// as a whole; see payload.Store.Hold.
func (o *Objects) Hold(ctx context.Context, account string, interrupt func(), n int64) (*payload.Held, error) {
	return o.store.Hold(ctx, account, interrupt, n)
}

// Receive lets a request body wait for a slow client before Hold; see payload.Store.Receive.
func (o *Objects) Receive(ctx context.Context, d payload.Document, r io.Reader, limit, heldBytes int64) (io.Reader, func(), error) {
	return o.store.Receive(ctx, d, r, limit, heldBytes)
}

// Send writes a response without holding its memory for a slow client; see payload.Store.Send.
func (o *Objects) Send(w io.Writer, d payload.Document, body []byte, moved func()) error {
	return o.store.Send(w, d, body, moved)
}

// placement adapts Metadata and Volumes to the interface that package payload needs.
type placement struct {
	meta    Metadata
	volumes Volumes
}

func (p placement) Layout() *metapb.Layout                  { return p.meta.Layout() }
func (p placement) RefreshLayout(ctx context.Context) error { return p.meta.RefreshLayout(ctx) }
func (p placement) Volume(number uint32) (payload.Volume, bool) {
	return p.volumes.Volume(number)
}

// reauthorizeMax limits how often one write is authorized again and retried. Several retries can be
// needed, because tools set a bucket's documents in quick succession.
const reauthorizeMax = 10

// propose submits the command that build returns. If the coordinator reports that a bucket or the
// caller's permissions have changed, propose reauthorizes the permits and calls build again. If
// build returns nil, nothing is proposed. The result refused reports that no attempt took effect or
// ever will.
func (o *Objects) propose(ctx context.Context, op string, build func() *metapb.Command, permits ...*Permit) (res *metapb.Result, refused bool, err error) {
	for try := 0; ; try++ {
		for _, p := range permits {
			if p.callerRules != p.ask.Who.Rules() { // the caller's permissions were reloaded after the permit was granted
				if err := o.reauthorize(ctx, p); err != nil {
					return res, true, errs.Wrap(op, err)
				}
			}
		}
		cmd := build()
		if cmd == nil {
			return nil, true, nil
		}
		if len(permits) > 0 || cmd.GetSetStorage() != nil {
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
		if errs.Is(err, errs.QuotaExceeded) {
			err = o.explainQuota(ctx, err, cmd, permits)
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

// clientOf returns a description of the client that sent the request, if the bucket of a permit has
// a change feed to record it. Otherwise it returns nil.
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

// Refused reports whether an error from Metadata.Do guarantees that the command did not take effect
// and never will. It returns false when in doubt (O2), as after a lost session, a timeout or an
// unclassified error.
func Refused(err error) bool {
	switch errs.KindOf(err) {
	case errs.Other, errs.Unavailable, errs.SlowDown, errs.Corrupt, errs.UnknownSession, errs.BlobMissing,
		errs.Conflict, // may mean that the run is already published, so its blobs are in use
		errs.Canceled, errs.Timeout, errs.IndeterminateResult:
		return false
	}
	return err != nil
}
