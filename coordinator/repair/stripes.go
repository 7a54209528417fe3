package repair

import (
	"context"
	"fmt"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// siblings returns the usable volume of each other slot of a piece's stripe, or 0. enough means
// that there are k of them, and waiting that others may be back soon. A replicated blob has none.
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

// paritySample is how many stripes a deep verification passes for each whose parity it checks.
const paritySample = 64

// paritySampler returns a function that checks the parity of the first stripe and of a sample,
// which differs between verifications.
func (v *Verifier) paritySampler() func(context.Context, *topology, object.BlobID, uint32) error {
	seen, offset := uint64(0), uint64(v.Clock.Now().UnixMilli())
	return func(ctx context.Context, t *topology, id object.BlobID, length uint32) error {
		if seen++; seen > 1 && (seen+offset)%paritySample != 0 {
			return nil
		}
		return v.checkParity(ctx, t, id, length)
	}
}

// checkParity has the volume of each parity piece compute it from the data pieces, and compare the
// result with the writer's checksums. Pieces that cannot be read are left to the walk.
func (v *Verifier) checkParity(ctx context.Context, t *topology, id object.BlobID, length uint32) error {
	code := id.Code()
	for slot := code.Data(); slot < code.Pieces(); slot++ {
		piece := id.Sibling(slot)
		siblings, _, _ := t.siblings(piece, anyVolume)
		if len(siblings) == 0 {
			return nil
		}
		clear(siblings[code.Data():])
		var sources []*metapb.VolumeRow
		for _, n := range siblings[:code.Data()] {
			if n == 0 {
				return nil
			}
			sources = append(sources, t.volumes[n])
		}
		if err := v.pace.Wait(ctx, int64(code.Data())*int64(length), nil); err != nil {
			return err
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		want := object.Want{ID: piece, Length: int64(length), Siblings: siblings, DryRun: true}
		got, err := v.Volumes.Fetch(call, t.volumes[t.shard(piece).Members[0]], []object.Want{want}, sources)
		cancel()
		if err == nil && len(got) == 1 && errs.Is(got[0].Err, errs.Corrupt) && len(got[0].Away)+len(got[0].LackingSlots) == 0 {
			v.result.WrongSums++
			text := fmt.Sprintf("the parity piece %s does not belong to the data of its stripe: write the object again", piece)
			return v.problem(Problem{Kind: "checksum", Text: text})
		}
	}
	return ctx.Err()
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
