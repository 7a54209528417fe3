package meta

import (
	"bytes"
	"encoding/binary"
	"slices"

	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// damageRowsMax limits the rows that one damage query scans, because a status request must be
// answered within a second.
const damageRowsMax = 100_000

// damage determines which blobs with missing rows are unreadable and which can be repaired,
// assuming that the volumes in away are unreachable. nowMs may be 0; see StatsQuery.
func (v *view) damage(away []uint32, nowMs int64) (*metapb.Damage, error) {
	l, err := v.layout()
	if err != nil {
		return nil, err
	}
	d := damageCount{
		v: v, layout: l, away: away, answer: new(metapb.Damage),
		lacking: map[object.BlobID][]missingAt{}, kept: map[string]uint64{}, overdue: map[object.BlobID]bool{},
	}
	var run []byte
	rows := 0
	row := new(metapb.MissingRow)
	err = scanTable(v.s, []byte{tableMissing}, func(k, value []byte) (bool, error) {
		// Collect the missing rows run by run. The rows of one stripe are not adjacent, but those of one
		// run in one pool are.
		if prefix := k[1 : 1+idLen-counterLen]; !bytes.Equal(prefix, run) {
			if err := d.countRun(); err != nil {
				return false, err
			}
			if d.answer.More = rows >= damageRowsMax; d.answer.More {
				return false, nil
			}
			run = append(run[:0], prefix...)
		}
		rows++
		x := missingAt{object.BlobID(k[1 : 1+idLen]), binary.BigEndian.Uint32(k[1+idLen:])}
		d.lacking[x.blob.Sibling(0)] = append(d.lacking[x.blob.Sibling(0)], x)
		if err := decodeRow(value, row); err != nil {
			return false, err
		}
		if !IsOnItsWay(row, nowMs) {
			d.overdue[x.blob.Sibling(0)] = true
		}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	if err := d.countRun(); err != nil {
		return nil, err
	}
	return d.answer, d.countSnapshots()
}

// damageCount holds the state of a damage query.
type damageCount struct {
	v      *view
	layout *metapb.Layout
	away   []uint32 // unreachable volumes
	answer *metapb.Damage
	// lacking has the missing rows of the current run, by blob ID or by the ID of a stripe's first
	// piece.
	lacking map[object.BlobID][]missingAt
	// overdue has the keys of lacking that have a row whose replica is not on its way.
	overdue map[object.BlobID]bool
	// kept counts the unreadable blobs that only soft delete keeps, by the base of their run.
	kept map[string]uint64
	// keepers has the IDs of the buckets whose histories hold the runs in kept. An empty ID stands for
	// any bucket.
	keepers []string
}

// countSnapshots moves the blobs that a snapshot needs from UnreadableKept to Unreadable. It has to
// scan the histories, because the holds of a run do not show that a snapshot needs it until the
// soft delete period has ended. If the histories are too long to scan, all remaining blobs count as
// needed.
func (d *damageCount) countSnapshots() error {
	needed := func(base []byte) bool {
		d.answer.Unreadable += d.kept[string(base)]
		d.answer.UnreadableKept -= d.kept[string(base)]
		delete(d.kept, string(base))
		return len(d.kept) > 0
	}
	if slices.Contains(d.keepers, "") {
		d.keepers = nil
		err := scanTable(d.v.s, []byte{tableSnapshots}, func(k, _ []byte) (bool, error) {
			d.keepers = append(d.keepers, string(k[1:1+bucketIDLen]))
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	slices.Sort(d.keepers)
	left := damageRowsMax
	for _, bucket := range slices.Compact(d.keepers) {
		snapshots, err := snapshotsOf(d.v.s, []byte(bucket))
		if err == nil && len(snapshots) > 0 {
			err = scanTable(d.v.s, tableKey(tablePast, []byte(bucket)), func(k, value []byte) (bool, error) {
				row, place := new(metapb.PastRow), k[len(k)-1-versionLen:]
				err := decodeRow(value, row)
				left--
				if err == nil && inSnapshot(snapshots, row, place[0], place[1:]) {
					var parts int
					parts, err = d.v.runsOf(row.Was, needed)
					left -= parts
				}
				return left > 0 && len(d.kept) > 0, err
			})
		}
		if err != nil {
			return err
		}
	}
	if left <= 0 {
		d.answer.Unreadable, d.answer.UnreadableKept = d.answer.Unreadable+d.answer.UnreadableKept, 0
	}
	return nil
}

func (d *damageCount) countRun() error {
	defer clear(d.lacking)
	defer clear(d.overdue)
	for id, rows := range d.lacking {
		d.countConfined(id, rows)
		if err := d.countBlob(id, rows); err != nil {
			return err
		}
	}
	return nil
}

// countConfined counts a replicated blob whose missing rows leave it in one zone, or on one node.
func (d *damageCount) countConfined(id object.BlobID, rows []missingAt) {
	members := layout.Of(d.layout, id).GetMembers()
	lacks := func(volume uint32) bool { return slices.Contains(rows, missingAt{id, volume}) }
	holders := slices.DeleteFunc(slices.Clone(members), lacks)
	possible := layout.SpreadOf(d.layout, members, nil)
	if len(holders) == 0 || layout.SpreadOf(d.layout, holders, nil) == possible {
		return
	}
	switch {
	case possible == layout.SeveralZones && layout.Volume(d.layout, holders[0]).GetZone() != "":
		d.answer.OneZone++
	case len(holders) > 1: // PoolDamage already describes a last replica
		d.answer.OneNode++
	}
}

// countBlob classifies a replicated blob or a stripe that lacks some replicas or pieces as
// repairable or unreadable.
func (d *damageCount) countBlob(id object.BlobID, rows []missingAt) error {
	spare := -max(1, id.Code().Data())
	for slot := range max(1, id.Code().Pieces()) {
		for _, volume := range layout.Of(d.layout, id.Sibling(slot)).GetMembers() {
			if !slices.Contains(d.away, volume) && !slices.Contains(rows, missingAt{id.Sibling(slot), volume}) {
				spare++
			}
		}
	}
	isAway := func(volume uint32) bool { return slices.Contains(d.away, volume) }
	if spare >= 0 && !d.overdue[id] && !slices.ContainsFunc(layout.Of(d.layout, id).GetMembers(), isAway) {
		d.answer.OnTheirWay += uint64(len(rows))
		return nil
	}
	if spare >= 0 {
		d.countRepairable(uint32(id.Code()), uint32(spare), rows)
		return nil
	}
	run, base := new(metapb.RunRow), id.Run()
	_, err := load(d.v.s, runKey(base[:]), run)
	switch (references{&run.References, &run.Holds}).charge().kind {
	// Data that a snapshot keeps (refSpared) counts like live data. Data that only soft delete
	// keeps (refKept) is counted separately, because trimming the history frees it.
	case refLive, refSpared:
		d.answer.Unreadable++
	case refKept:
		d.answer.UnreadableKept++
		d.kept[string(base[:])]++
		for _, h := range run.Holds {
			d.keepers = append(d.keepers, string(h.BucketId))
		}
	}
	d.answer.UnrepairableRows += uint64(len(rows))
	return err
}

func (d *damageCount) countRepairable(pool, spare uint32, rows []missingAt) {
	i := slices.IndexFunc(d.answer.Pools, func(p *metapb.PoolDamage) bool { return p.Pool == pool })
	if i < 0 {
		i, d.answer.Pools = len(d.answer.Pools), append(d.answer.Pools, &metapb.PoolDamage{Pool: pool, Spare: spare})
	}
	d.answer.Pools[i].Spare = min(d.answer.Pools[i].Spare, spare)
	for _, x := range rows {
		if !slices.Contains(d.answer.Volumes, x.volume) {
			d.answer.Volumes = append(d.answer.Volumes, x.volume)
		}
	}
}
