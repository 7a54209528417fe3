package repair

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"go.uber.org/zap"

	"minikv/coordinator/upkeep"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// reportUnnoticed writes missing rows for the suspects that have none, and whose volumes still lack
// them. It reports whether all these volumes have responded.
//
// The volumes are asked after the rows were read. In the other order, a replica whose repair ends
// in between would look like a loss that nothing had noticed.
func (c *Comparer) reportUnnoticed(ctx context.Context, suspects []Finding) (responded bool, err error) {
	suspects, err = withoutMissingRow(ctx, c.Metadata, suspects)
	if err != nil || len(suspects) == 0 {
		return true, err
	}
	bad, responded, err := c.checkAgain(ctx, suspects)
	if err != nil || len(bad) == 0 {
		return responded, err
	}
	if bad, err = confirm(ctx, c.Metadata, bad); err != nil {
		return responded, err
	}
	n, err := ReportFindings(ctx, c.Metadata, bad)
	if n > 0 {
		c.noteFound(n)
	}
	return responded, err
}

func (c *Comparer) noteFound(replicas int) {
	c.mu.Lock()
	c.stats.Found += int64(replicas)
	c.mu.Unlock()
	c.Log.Warn("replicas lack blobs that they should have", zap.Int("replicas", replicas))
	if c.Found != nil {
		c.Found()
	}
}

// withoutMissingRow returns the suspects that have no missing row. It reads one page of rows at a
// time, each from the first suspect that no page has covered.
func withoutMissingRow(ctx context.Context, m upkeep.Metadata, suspects []Finding) ([]Finding, error) {
	rest := slices.SortedFunc(slices.Values(suspects), func(a, b Finding) int { return a.replica().compare(b.replica()) })
	var without []Finding
	for len(rest) > 0 {
		justBefore := &metapb.MissingRow{Blob: rest[0].Blob[:], Volume: rest[0].Volume - 1}
		a, err := m.Read(ctx, &metapb.Query{Q: &metapb.Query_Missing{Missing: &metapb.MissingQuery{After: justBefore, Limit: pageRows}}})
		if err != nil {
			return nil, err
		}
		page := a.GetMissing()
		hasRow := map[replica]bool{}
		for _, row := range page.GetRows() {
			hasRow[replicaOf(row)] = true
		}
		isCovered := func(r replica) bool { return page.GetNext() == nil || r.compare(replicaOf(page.GetNext())) <= 0 }
		for ; len(rest) > 0 && isCovered(rest[0].replica()); rest = rest[1:] {
			if !hasRow[rest[0].replica()] {
				without = append(without, rest[0])
			}
		}
	}
	return without, nil
}

func (f *Finding) replica() replica { return replica{f.Blob, f.Volume} }

// compare orders replicas like their missing rows.
func (r replica) compare(other replica) int {
	return cmp.Or(bytes.Compare(r.blob[:], other.blob[:]), cmp.Compare(r.volume, other.volume))
}

// checkAgain asks the volumes for the suspects whose blobs are alive, and returns those that are
// still missing or damaged. It also reports whether all these volumes have responded.
func (c *Comparer) checkAgain(ctx context.Context, suspects []Finding) (bad []Finding, responded bool, err error) {
	t, err := readTopology(ctx, c.Metadata)
	if err != nil {
		return nil, false, err
	}
	ids := make([]object.BlobID, len(suspects))
	for i := range suspects {
		ids[i] = suspects[i].Blob
	}
	known, err := readLiveness(ctx, c.Metadata, ids)
	if err != nil {
		return nil, false, err
	}
	by := map[uint32]*volumeCheck{}
	for i, f := range suspects {
		if !known[i].alive || t.volumes[f.Volume] == nil {
			continue
		}
		if by[f.Volume] == nil {
			by[f.Volume] = &volumeCheck{}
		}
		e := by[f.Volume]
		e.ids, e.lengths = append(e.ids, f.Blob), append(e.lengths, uint32(known[i].length))
	}
	responded = true
	for v, e := range by {
		if !e.check(ctx, c.Volumes, t.volumes[v], false, nil) {
			responded = false
		}
	}
	return findingsOf(by), responded, nil
}
