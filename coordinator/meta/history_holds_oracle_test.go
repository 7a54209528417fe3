package meta

import (
	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// datum is a run, a body or inline bytes, with the references that the oracle finds in the rows of
// objects. The oracle does not use the stored holds.
type datum struct {
	size         uint64
	references   uint64
	live         bool
	kept, spared map[string]bool // IDs of the buckets whose histories reference the data
}

// historyOracle recomputes the usage totals of the histories from all rows.
type historyOracle struct {
	data    map[string]*datum // by the key of the row that counts the references
	kept    map[string]*metapb.UsageRow
	spared  uint64 // bytes in spared PastRows without holds
	unheld  int    // PastRows without holds that may share their data
	ordered int
}

func (o *historyOracle) datum(key []byte, size uint64) *datum {
	if o.data[string(key)] == nil {
		o.data[string(key)] = &datum{size: size, kept: map[string]bool{}, spared: map[string]bool{}}
	}
	d := o.data[string(key)]
	d.references++
	return d
}

func (o *historyOracle) dataOf(row *metapb.ObjectRow) *datum {
	switch run := object.RunOf(row); {
	case run != nil:
		return o.datum(runKey(run.Base), run.Length)
	case len(row.BodyId) > 0:
		return o.datum(bodyKey(row.BodyId), 0)
	case row.Inline:
		return o.datum(sharedKey(inlineOf(row)), row.Size)
	}
	return &datum{kept: map[string]bool{}, spared: map[string]bool{}}
}

// setting adds a PastSettingRow to the expected totals.
func (o *historyOracle) setting(t require.TestingT, h *harness, k, v []byte) {
	row, id := new(metapb.PastSettingRow), string(k[1:objectKeyAt])
	require.NoError(t, decodeRow(v, row))
	name, at, _ := cutEscaped(k[objectKeyAt:])
	if _, found, _ := h.db.Get(nil, orderKey([]byte(id), at, pastSetting, name)); found {
		o.ordered++
	}
	if o.kept[id] == nil {
		o.kept[id] = new(metapb.UsageRow)
	}
	if !row.Spared {
		o.kept[id].KeptMetadataBytes += uint64(pastRowBytes + 2*len(name) + len(v))
	}
}

// past adds a PastRow to the expected totals. A row without a hold counts the size of its data
// itself.
func (o *historyOracle) past(t require.TestingT, h *harness, k, v []byte) {
	row, id := new(metapb.PastRow), string(k[1:objectKeyAt])
	require.NoError(t, decodeRow(v, row))
	key, rest, _ := cutEscaped(k[objectKeyAt:])
	if _, found, _ := h.db.Get(nil, orderKey([]byte(id), rest[1:], rest[0], key)); found {
		o.ordered++
	}
	if o.kept[id] == nil {
		o.kept[id] = new(metapb.UsageRow)
	}
	d, sum := o.dataOf(row.Was), o.kept[id]
	if !row.Spared {
		sum.KeptRows++
		sum.KeptMetadataBytes += uint64(pastRowBytes + 2*len(key) + len(v))
	}
	switch {
	case row.Held && row.Spared:
		d.spared[id] = true
	case row.Held:
		d.kept[id] = true
	case row.Spared:
		o.spared += row.Was.Size
	case row.Last && row.Was.Inline:
		sum.KeptMetadataBytes += row.Was.Size
	case row.Last:
		sum.KeptBytes += row.Was.Size
	}
	if !row.Held {
		d.live = true
		shared := new(metapb.SharedRow)
		if _, err := load(h.db, sharedKey(inlineOf(row.Was)), shared); err != nil || !row.Was.Inline || shared.References > 0 || !row.Last {
			o.unheld++
		}
	}
}

// part passes the references to a body on to the runs of one of its parts.
func (o *historyOracle) part(t require.TestingT, h *harness, k, v []byte) {
	p, stored, id := new(metapb.PartRow), new(metapb.BodyRow), k[1:1+idLen]
	require.NoError(t, decodeRow(v, p))
	_, err := load(h.db, bodyKey(id), stored)
	require.NoError(t, err)
	for _, s := range p.Slices {
		run := object.RunOfSlice(s)
		d, body := o.datum(runKey(run.Base), run.Length), o.data[string(bodyKey(id))]
		if body == nil { // an open upload, or a body that awaits its release
			d.live = d.live || stored.PartsHold == nil
			continue
		}
		d.live = d.live || body.live
		for id := range body.kept {
			d.kept[id] = true
		}
		for id := range body.spared {
			d.spared[id] = true
		}
	}
}

// auditHistory recounts the shared inline bytes and the usage totals of the histories, and compares
// them with the stored values (M10).
func auditHistory(t require.TestingT, h *harness) {
	o := historyOracle{data: map[string]*datum{}, kept: map[string]*metapb.UsageRow{}}
	each := func(table byte, f func(k, v []byte)) {
		require.NoError(t, scanTable(h.db, []byte{table}, func(k, v []byte) (bool, error) {
			f(k, v)
			return true, nil
		}))
	}
	for _, table := range []byte{tableObjects, tableVersions} {
		each(table, func(_, v []byte) {
			row := new(metapb.ObjectRow)
			require.NoError(t, decodeRow(v, row))
			o.dataOf(row).live = true
		})
	}
	each(tablePast, func(k, v []byte) { o.past(t, h, k, v) })
	each(tableParts, func(k, v []byte) { o.part(t, h, k, v) })
	each(tablePastSettings, func(k, v []byte) { o.setting(t, h, k, v) })
	require.Equal(t, []int{o.ordered, o.ordered}, []int{h.countRows(tablePast) + h.countRows(tablePastSettings), h.countRows(tablePastOrder)})

	// Data that is in several histories may be charged to any one of them.
	var once Space
	most, shared, spared := map[string]Space{}, 0, o.spared
	for key, d := range o.data {
		inline := key[0] == tableShared
		if inline {
			row := new(metapb.SharedRow)
			_, err := load(h.db, []byte(key), row)
			require.NoError(t, err)
			require.Equal(t, d.references, 1+row.References)
			if d.references > 1 || !d.live {
				shared++
			}
		}
		switch {
		case d.live:
		case len(d.spared) > 0:
			spared += d.size
		case len(d.kept) > 0:
			once.add(d.size, inline)
			for id := range d.kept {
				s := most[id]
				s.add(d.size, inline)
				most[id] = s
			}
		}
	}
	require.Equal(t, shared, h.countRows(tableShared))
	s := h.stats()
	require.EqualValues(t, h.countRows(tableUncounted), s.Uncounted)
	_, recounting, _ := h.db.Get(nil, recountKey)
	if h.m.cluster.Level >= levelRecovery && !recounting {
		require.Zero(t, o.unheld, "rows that may share their data have no hold")
	}
	require.Less(t, max(s.KeptBytes, s.KeptMetadataBytes, s.SnapshotBytes), uint64(1<<40), "a sum is below 0")
	if s.Uncounted > 1 || s.Uncounted == 1 && !recounting { // the totals lag while bodies wait for countBody
		return
	}
	want, rows, buckets := once, uint64(0), Space{}
	for id, sum := range o.kept {
		u := new(metapb.UsageRow)
		_, err := load(h.db, []byte(keptUsageKey([]byte(id))), u)
		require.NoError(t, err)
		own, got := Space{sum.KeptBytes, sum.KeptMetadataBytes}, Space{u.KeptBytes, u.KeptMetadataBytes}
		require.Equal(t, sum.KeptRows, u.KeptRows)
		require.Zero(t, own.Minus(got).Plus(got.Minus(own.Plus(most[id]))), "bucket %x has %v", id, got)
		want, rows, buckets = want.Plus(own), rows+sum.KeptRows, buckets.Plus(got)
	}
	require.Equal(t, []any{rows, want, want, spared}, []any{s.KeptRows, Space{s.KeptBytes, s.KeptMetadataBytes}, buckets, s.SnapshotBytes})
	inQuotas := uint64(0)
	each(tableUsage, func(k, v []byte) {
		u := new(metapb.UsageRow)
		require.NoError(t, decodeRow(v, u))
		if k[1] == 'b' {
			inQuotas += u.SnapshotBytes
		}
	})
	require.LessOrEqual(t, inQuotas, spared)
}
