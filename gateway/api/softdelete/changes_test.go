package softdelete

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/metadata"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// deletions is a store whose history has one deletion in each log entry from 1 to count.
type deletions struct {
	metadata.Store
	count, everyMs, actors uint64
}

func (d deletions) RefreshLayout(context.Context) error { return nil }

func (d deletions) Layout() *metapb.Layout {
	return &metapb.Layout{Cluster: &metapb.ClusterRow{}}
}

func (d deletions) Read(_ context.Context, query *metapb.Query) (*metapb.Answer, error) {
	q, a := query.GetLosses(), new(metapb.LossesAnswer)
	if q == nil {
		return &metapb.Answer{A: &metapb.Answer_Moment{Moment: &metapb.MomentAnswer{Bucket: new(metapb.BucketRow)}}}, nil
	}
	for i := d.count; i > 0 && a.Next == nil; i-- {
		switch at := commandMoment(i, 0); {
		case q.Until != nil && string(at) >= string(q.Until), string(at) < string(q.From):
		case a.Examined == min(q.Limit, 30_000):
			a.Next = commandMoment(i+1, 0)
		default:
			a.Examined++
			a.Changes = append(a.Changes, &metapb.Change{
				Key: fmt.Sprint("logs/", i), Kind: object.ChangeDeleted, TimeMs: int64(i * d.everyMs), By: fmt.Sprint(i % d.actors), Before: at,
			})
		}
	}
	return &metapb.Answer{A: &metapb.Answer_Losses{Losses: a}}, nil
}

func TestPagesOfGroupsAreBoundedAndLoseNoChange(t *testing.T) {
	for name, c := range map[string]struct {
		store   deletions
		pages   []int
		partial bool
	}{
		"two callers at once": {deletions{count: 100, everyMs: groupGapMs / 2, actors: 2}, []int{2}, false},
		"pauses":              {deletions{count: groupsPage + 1, everyMs: groupGapMs + 1, actors: 1}, []int{groupsPage, 1}, false},
		"many callers":        {deletions{count: groupsMax + 1, everyMs: 1, actors: 1000}, []int{groupsMax, 1}, true},
		"a flood":             {deletions{count: lossRowsMax + 1, everyMs: 1, actors: 1}, []int{1, 1}, true},
	} {
		u, q, total := undo{ctx: t.Context(), meta: c.store}, &ops.ChangeGroupsRequest{Bucket: "b"}, uint64(0)
		for i, groups := range c.pages {
			a, err := u.changes(q)
			require.NoError(t, err)
			require.Len(t, a.Groups, groups, name)
			for _, g := range a.Groups {
				require.Equal(t, c.partial && i == 0, g.Partial, name)
				total += g.Deleted
			}
			q.Token = a.Next
		}
		require.Empty(t, q.Token, name)
		require.Equal(t, c.store.count, total, name)
	}
}

func TestALargeGroupIsSelectedByItsActorAndPrefix(t *testing.T) {
	u := undo{ctx: t.Context(), meta: deletions{count: lossRowsMax + 1, everyMs: 1, actors: 1}}
	a, err := u.changes(&ops.ChangeGroupsRequest{Bucket: "b"})
	require.NoError(t, err)
	q := &ops.RestoreRequest{Bucket: "b", Group: a.Groups[0].ID}
	require.NoError(t, u.narrow(q))
	require.Equal(t, []string{"logs/", a.Groups[0].Before}, []string{q.Prefix, q.To})
	require.Equal(t, &metapb.RestoreFilter{OneActor: true, Actor: "0", KeepNew: true}, u.filter)
}

func TestSharedPrefixSplitsNoCharacter(t *testing.T) {
	require.Equal(t, "a/", sharedPrefix("a/ä", "a/ö"))
}

func FuzzParseGroupID(f *testing.F) {
	f.Add(groupID("b", "", commandMoment(1, 0), commandMoment(1<<40, 0xffff)))
	f.Add("1.0-")
	f.Fuzz(func(t *testing.T, id string) {
		if first, last, ok := parseGroupID("b", "", id); ok {
			require.Equal(t, id, groupID("b", "", first, last))
		}
	})
}
