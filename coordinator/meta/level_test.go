package meta

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// No script can show the lower side of this check: below level 16, each kept byte of metadata
// belongs to a kept row. The test therefore sets the total itself.
func TestKeptMetadataWithoutRowsCountsFromLevel16(t *testing.T) {
	for level, want := range map[uint32]bool{14: false, 15: false, 16: true} {
		m := &Machine{cluster: &metapb.ClusterRow{Level: level}}
		m.stats.KeptMetadataBytes = 1
		assert.Equal(t, want, (&txn{m: m}).canPushOutHistory(), "level %d", level)
	}
}

// No script can show the lower side of this check, because no command stores a SharedRow there.
func TestInlineBytesCanBeSharedFromLevel12(t *testing.T) {
	for level, queued := range map[uint32]uint64{11: 1, 12: 0} {
		s := newScriptStore(t, level)
		s.apply(t, `$cluster()`)
		s.apply(t, `create_bucket{name:"b" owner:"alice"}`)
		s.apply(t, `put_object{bucket:$bucket(b) key:"k" object{$object(one)} written{$inline(one)}}`)
		version := stamp(s.machine.index, 0, 0)
		batch := s.machine.db.NewBatch()
		require.NoError(t, putRow(batch, sharedKey(version), &metapb.SharedRow{References: 1}))
		require.NoError(t, batch.Commit())
		_, result := s.apply(t, `batch{bucket:$bucket(b) ops{key:"k" delete:true}}`)
		require.False(t, result.Failed, result.Message)
		assert.Equal(t, queued, s.machine.m.stats.Queued, "level %d", level)
	}
}

// No script can show the lower side of this check, because no command stores a HistoryRow there.
func TestAHistoryKeepsADeletedBucketFromLevel12(t *testing.T) {
	for level, want := range map[uint32]bool{11: false, 12: true} {
		s := newScriptStore(t, level)
		s.apply(t, `$cluster()`)
		s.apply(t, `create_bucket{name:"b" owner:"alice"}`)
		b := s.bucket(t, "b")
		batch := s.machine.db.NewBatch()
		require.NoError(t, putRow(batch, historyKey(b.Id), &metapb.HistoryRow{Name: b.Name}))
		require.NoError(t, batch.Commit())
		_, result := s.apply(t, `delete_bucket{bucket:$bucket(b)}`)
		require.False(t, result.Failed, result.Message)
		_, kept := s.rows[string(deletedKey(b))]
		assert.Equal(t, want, kept, "level %d", level)
	}
}

// rebasedCluster calls Rebase on the database of s, and returns the new cluster's row.
func rebasedCluster(t *testing.T, s *scriptStore, lost ...uint32) *metapb.ClusterRow {
	require.NoError(t, Rebase(s.machine.db, make([]byte, idLen), plausibleSecondsMin, lost...))
	cluster := new(metapb.ClusterRow)
	_, err := load(s.machine.db, clusterKey, cluster)
	require.NoError(t, err)
	return cluster
}

// A transplanted store has the higher of the two levels, and that level decides.
func TestRestoreWithDataIsRecordedFromLevel20(t *testing.T) {
	for _, c := range []struct {
		backup, destination, level uint32
		recorded                   bool
	}{{18, 19, 19, false}, {19, 18, 19, false}, {19, 20, 20, true}, {20, 19, 20, true}} {
		s := newScriptStore(t, c.backup)
		s.apply(t, `$cluster()`)
		to := Destination{Layout: &metapb.Layout{Cluster: &metapb.ClusterRow{Level: c.destination}}}
		require.NoError(t, Transplant(t.Context(), s.machine.db, to))
		cluster := rebasedCluster(t, s)
		assert.Equal(t, c.level, cluster.Level, "%+v", c)
		assert.Equal(t, c.recorded, cluster.RestoredWithData, "%+v", c)
	}
}

// A gateway below the store's level could admit callers that a bucket's settings deny.
func TestAGatewayBelowTheStoresLevelReadsNothing(t *testing.T) {
	h := harnessAt(t, Level)
	h.bucket("b")
	bucket := &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: "b"}}
	layout := &metapb.Query_Layout{Layout: new(metapb.LayoutQuery)}
	for _, c := range []struct {
		query   *metapb.Query
		refused bool
	}{
		{&metapb.Query{Q: bucket, Asker: &metapb.Asker{Level: Level}}, false},
		{&metapb.Query{Q: bucket, Asker: &metapb.Asker{Level: Level - 1}}, true},
		{&metapb.Query{Q: bucket}, true},
		{&metapb.Query{Q: layout, Asker: &metapb.Asker{Level: Level - 1}}, true},
		{&metapb.Query{Q: layout}, false},
	} {
		_, err := h.m.Read(c.query)
		assert.Equal(t, c.refused, errs.Is(err, errs.StaleIAM), "%v: %v", c.query, err)
	}
}
