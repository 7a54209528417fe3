package object

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func TestPieceIDsOfStripeDifferOnlyInSlot(t *testing.T) {
	base := NewRunBase(0, [12]byte{1, 2, 3})
	const code, counter = Code(0xc4), StripeCountersMax - 1
	first := base.Piece(code, counter, 0)
	for slot := range code.Pieces() {
		id := base.Piece(code, counter, slot)
		require.Equal(t, first.Sibling(slot), id)
		require.Equal(t, []any{base, uint32(counter), slot, first.Hash()}, []any{id.Run(), id.Counter(), id.Slot(), id.Hash()})
		c, group, s := SplitShard(id.Shard(7))
		require.Equal(t, []any{code, first.Group(), slot}, []any{c, group, s})
	}
	require.Equal(t, base.Blob(CountersMax-1), base.Piece(0, CountersMax-1, 0))
	require.EqualValues(t, CountersMax-1, base.Blob(CountersMax-1).Counter())

	state := RunState{Life: RunAlive, Ranges: []CounterRange{{First: 0, Count: 1, Pool: 0x22}, {First: 1, Count: 1}}}
	require.Equal(t, []RunLife{RunAlive, RunNone, RunNone, RunAlive},
		[]RunLife{state.Of(base.Piece(0x22, 0, 3)), state.Of(base.Blob(0)), state.Of(base.Piece(0x22, 1, 0)), state.Of(base.Blob(1))})
}

func TestParseCode(t *testing.T) {
	for _, s := range []string{"2+1", "2+2", "4+2", "12+4", "15+1"} {
		c, err := ParseCode(s)
		require.NoError(t, err)
		require.Equal(t, s, c.String())
	}
	for _, s := range []string{"", "4", "4+", "+2", "1+1", "2+3", "4+0", "5+5", "15+2", "18+2", "4+2+1", "-4+2", "4++2", "4 + 2"} {
		_, err := ParseCode(s)
		require.Error(t, err, s)
	}
}

func TestTheMostSpecificStorageRuleWins(t *testing.T) {
	l := &metapb.Layout{Pools: []*metapb.PoolRow{{}, {Pool: 0x22}, {Pool: 0x42}}, Cluster: &metapb.ClusterRow{Storage: []*metapb.StorageRule{
		{StorageClass: "GLACIER", Pool: new(uint32(0x42))}, {Compression: uint32(CompressOn)},
	}}}
	bucket := []*metapb.StorageRule{
		{StorageClass: "STANDARD", Compression: uint32(CompressOff), Pool: new(uint32(0x62))}, {Pool: new(uint32(0))},
	}
	fallback := Storage{Code: 0x22}
	require.Equal(t, Storage{0x22, CompressOn}, StorageOf(l, nil, "", fallback))
	require.Equal(t, Storage{0x42, CompressOn}, StorageOf(l, nil, "GLACIER", fallback))
	require.Equal(t, Storage{0, CompressOn}, StorageOf(l, bucket, "GLACIER", fallback))
	require.Equal(t, Storage{0, CompressOff}, StorageOf(l, bucket, "", fallback))
}
