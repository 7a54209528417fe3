package repair

import (
	"context"
	"fmt"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// siblings returns, by slot, the usable volumes that hold the other pieces of a piece's stripe. The
// entry of any other slot is 0. enough reports whether there are at least k such volumes, and
// waiting whether an unusable one may return. For a replicated blob, it returns nil.
func (t *topology) siblings(id object.BlobID, usable func(uint32) bool) (volumes []uint32, enough, waiting bool) {
	if !id.Coded() {
		return nil, false, false
	}
	group, count := layout.Group(t.Layout, id.Shard(t.Pools[0].Shards)), 0
	volumes = make([]uint32, len(group))
	for slot, row := range group {
		switch v := t.volumes[row.Members[0]]; {
		case slot == id.Slot() || v == nil || v.State == meta.VolumeRemoved:
		case usable(v.Number):
			volumes[slot] = v.Number
			count++
		case v.State < meta.VolumeOut:
			waiting = true
		}
	}
	return volumes, count >= id.Code().Data(), waiting
}

// A deep verification checks the parity of one in paritySample stripes.
const paritySample = 64

// paritySampler returns a function that checks the parity of the first stripe that it is called
// with, and of a sample of the rest. The sample differs between verifications.
func (v *Verifier) paritySampler() func(context.Context, *topology, object.BlobID, uint32) error {
	seen, offset := uint64(0), uint64(v.Clock.Now().UnixMilli())
	return func(ctx context.Context, t *topology, id object.BlobID, length uint32) error {
		if seen++; seen > 1 && (seen+offset)%paritySample != 0 {
			return nil
		}
		code := id.Code()
		bytes := int64(code.Parity()) * int64(code.Data()) * int64(length)
		if err := v.pace.Wait(ctx, bytes, nil); err != nil {
			return err
		}
		return v.checks.Go(bytes, func(ctx context.Context) func() error {
			piece, wrong := v.findWrongParity(ctx, t, id, length)
			return func() error {
				if !wrong {
					return nil
				}
				v.result.WrongSums++
				text := fmt.Sprintf("the parity piece %s does not belong to the data of its stripe: write the object again", piece)
				return v.problem(Problem{Kind: "checksum", Text: text})
			}
		})
	}
}

// findWrongParity makes the volume of each parity piece recompute that piece from the data pieces,
// and compare the result with the writer's checksums. Unreadable pieces are ignored here, because
// the walk reports them.
func (v *Verifier) findWrongParity(ctx context.Context, t *topology, id object.BlobID, length uint32) (_ object.BlobID, found bool) {
	code := id.Code()
	for slot := code.Data(); slot < code.Pieces(); slot++ {
		piece := id.Sibling(slot)
		siblings, _, _ := t.siblings(piece, anyVolume)
		if len(siblings) == 0 {
			return id, false
		}
		clear(siblings[code.Data():])
		var sources []*metapb.VolumeRow
		for _, n := range siblings[:code.Data()] {
			if n == 0 {
				return id, false
			}
			sources = append(sources, t.volumes[n])
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		want := object.Want{ID: piece, Length: int64(length), Siblings: siblings, DryRun: true}
		got, err := v.Volumes.Fetch(call, t.volumes[t.shard(piece).Members[0]], []object.Want{want}, sources)
		cancel()
		if err == nil && len(got) == 1 && errs.Is(got[0].Err, errs.Corrupt) && len(got[0].Away)+len(got[0].LackingSlots) == 0 {
			return piece, true
		}
	}
	return id, false
}

// nameObjects reports a problem for each object that uses one of the runs.
func (v *Verifier) nameObjects(ctx context.Context, runs [][]byte, kind, why string) error {
	if len(runs) == 0 {
		return nil
	}
	q := &metapb.AuditQuery{Limit: walkRuns, LostRuns: runs}
	for {
		a, err := v.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Audit{Audit: q}})
		if err != nil {
			return err
		}
		for _, name := range a.GetAudit().GetLost() {
			if err := v.problem(Problem{Kind: kind, Text: name + ": " + why}); err != nil {
				return err
			}
		}
		if q.After = a.GetAudit().GetNext(); len(q.After) == 0 {
			return nil
		}
	}
}
