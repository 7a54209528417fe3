package objects

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds of small bodies that go into the metadata.
const (
	inlineBatchMax    = 512 << 10        // of all bytes that one command may carry
	inlineOverheadMax = 1 << 20          // of the rest of a command that carries some: coordinators take 2 MiB
	raiseInterval     = 10 * time.Second // that a gateway asks the coordinators whether all of them know inline bytes
	raiseTimeout      = 5 * time.Second
)

// inlinePolicy says which bodies go into the metadata.
type inlinePolicy struct {
	max         int
	onRefused   func(error) // may be nil
	begun       time.Time
	nextRaise   atomic.Int64 // nanoseconds after begun, before which nobody asks again; a wall clock that is set back puts it off no further
	raising     sync.WaitGroup
	lastRefusal atomic.Pointer[string] // what was said last about why it is refused
}

// currentMax is the size of the largest body that goes there now. Until every coordinator is known
// to understand that, it is 0, and the first that would like to asks them.
func (i *inlinePolicy) currentMax(m Metadata) int {
	if i.max == 0 || m.Layout().GetCluster().GetLevel() >= object.LevelInline {
		return i.max
	}
	now, next := time.Since(i.begun), i.nextRaise.Load()
	if int64(now) >= next && i.nextRaise.CompareAndSwap(next, int64(now+raiseInterval)) {
		i.raising.Go(func() { i.raiseLevel(m) })
	}
	return 0
}

// inlineShare is the size up to which each body of a batch fits into its command. It is 0 when the
// rest of the command needs the room: what fits without bytes fits.
func inlineShare(ops []BatchOp) int {
	rest, bodies := 0, 0
	for n := range ops {
		op := &ops[n]
		rest += opOverhead + len(op.Key) + len(op.From) + proto.Size(op.Conditions)
		if p := op.Put; p != nil {
			bodies++
			rest += putOverhead + len(p.Owner) + proto.Size(p.Attributes)
			for _, tag := range p.Tags {
				rest += tagOverhead + proto.Size(tag)
			}
		}
	}
	if rest > inlineOverheadMax {
		return 0
	}
	return inlineBatchMax / max(bodies, 1)
}

// Bytes of a command for an operation, a put and a tag beside what is of any length: digests,
// numbers, and what frames them.
const (
	opOverhead  = 16
	putOverhead = 128
	tagOverhead = 8
)

// raiseLevel raises the cluster's level. It fails as long as a coordinator is of an older program,
// or does not answer; each reason is told once.
func (i *inlinePolicy) raiseLevel(m Metadata) {
	ctx, cancel := context.WithTimeout(context.Background(), raiseTimeout)
	defer cancel()
	_, err := m.Do(ctx, &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: object.LevelInline}}})
	if err == nil {
		_ = m.RefreshLayout(ctx) // it comes by itself, later
		return
	}
	why := err.Error()
	if last := i.lastRefusal.Swap(&why); i.onRefused != nil && (last == nil || *last != why) {
		i.onRefused(err)
	}
}

// inlineRange is Range of a version whose bytes are in the metadata: they came with its
// row, or are asked for. Staged bytes may be on volumes by then.
func (obj *Object) inlineRange(ctx context.Context, off, n uint64, opt payload.ReadOptions) (*payload.Reader, error) {
	o, found := obj.objects, &metapb.InlineBytes{Row: obj.inline}
	if obj.inline == nil && n > 0 {
		all, err := o.readInline(ctx, [][]byte{inlineVersion(obj.Row)})
		if err != nil {
			return nil, err
		}
		if found = all[0]; found.Moved != nil {
			return o.store.NewReader(ctx, payload.OneSlice(found.Moved, off, n), n, opt)
		}
		if len(object.InlineBytes(found.Row)) == 0 {
			return nil, errs.E("objects.inlineRange", errs.BlobMissing, "the data of version %x is missing", obj.Row.Version)
		}
	}
	return o.store.NewInlineReader(ctx, found.Row, off, n, opt)
}

// inlineVersion is the version under which the metadata has the bytes of an object.
func inlineVersion(row *metapb.ObjectRow) []byte {
	if len(row.InlineOf) > 0 {
		return row.InlineOf
	}
	return row.Version
}

// readInline reads the bytes of the first versions: of as many as fit into an answer, and only of
// one if the leader runs an older program.
func (o *Objects) readInline(ctx context.Context, versions [][]byte) ([]*metapb.InlineBytes, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Inlines{Inlines: &metapb.InlinesQuery{Versions: versions}}})
	if found := a.GetInlines().GetFound(); len(found) > 0 || err != nil && !errs.Is(err, errs.Unsupported) {
		return found, err
	}
	a, err = o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Inline{Inline: &metapb.InlineQuery{Version: versions[0]}}})
	return []*metapb.InlineBytes{{Row: a.GetInline()}}, err
}

// fetchInline gives entries the inline bytes that they lack, with one query, and reports whether
// another call would get more. Errors are left to OpenRow, which asks for what is still lacking.
func (o *Objects) fetchInline(ctx context.Context, entries []ListEntry) (more bool) {
	var lacking []*ListEntry
	var versions [][]byte
	for i := range entries {
		if e := &entries[i]; e.Row.GetInline() && e.Inline == nil {
			lacking, versions = append(lacking, e), append(versions, inlineVersion(e.Row))
		}
	}
	if len(lacking) == 0 {
		return false
	}
	found, err := o.readInline(ctx, versions)
	if err != nil {
		return false
	}
	more = len(found) > 1 && len(found) < len(lacking)
	for i, f := range found {
		switch e := lacking[i]; {
		case f.Moved != nil:
			e.Row.Inline, e.Row.Staged, e.Row.InlineOf = false, false, nil
			object.SetRun(e.Row, f.Moved)
		case len(object.InlineBytes(f.Row)) > 0:
			e.Inline = f.Row
		default:
			more = false
		}
	}
	return more
}
