package spaceplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func TestWritesWaitForAnUnevenVolumeThatTheQuorumNeeds(t *testing.T) {
	l := &metapb.Layout{Shards: []*metapb.ShardRow{{Members: []uint32{1, 2, 3}}}}
	volumes := []Volume{{number: 1, size: 600}, {number: 2, size: 600, writable: 50}, {number: 3, size: 600, writable: 50}}
	require.Equal(t, []uint32{1}, NewSurvey(l, 50, volumes).Skippable())

	thirdIsSilent := NewSurvey(l, 50, volumes[:2])
	require.Equal(t, []uint32{1}, thirdIsSilent.uneven, "no history is dropped for it")
	require.Empty(t, thirdIsSilent.Skippable())
}
