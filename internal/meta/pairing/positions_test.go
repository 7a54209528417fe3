package pairing

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"minikv/proto/metapb"
)

func positionAt(timeline, index uint64) *metapb.LogPosition {
	return &metapb.LogPosition{Timeline: timeline, Index: index}
}

func list(all ...*metapb.LogPosition) []*metapb.LogPosition { return all }

func TestHoldKeepsTheNewestPositionOfEachTimeline(t *testing.T) {
	held := list(positionAt(1, 5), positionAt(2, 5))
	assert.Equal(t, list(positionAt(1, 5), positionAt(2, 6), positionAt(3, 1)), Hold(held, positionAt(1, 4), positionAt(2, 6), positionAt(3, 1)))
	assert.Equal(t, list(positionAt(1, 5), positionAt(2, 5)), held)
}

func TestBeyondComparesWithinATimeline(t *testing.T) {
	held := list(positionAt(1, 5), positionAt(2, 5), positionAt(3, 5))
	assert.Equal(t, list(positionAt(2, 5), positionAt(3, 5)), Beyond(held, list(positionAt(1, 5), positionAt(2, 4), positionAt(4, 9))))
	assert.Equal(t, list(positionAt(1, 5), positionAt(2, 5), positionAt(3, 5)), held)
}

// Dropping a held position before the other site has checked it would hide a rollback.
func TestFollowDropsOnlyPositionsThatWereChecked(t *testing.T) {
	primary, standby := site(stateIn(Primary, 2)), site(stateIn(Standby, 2))
	waiting, held := with(standby.State, isBehind), list(positionAt(1, 5))
	for name, c := range map[string]struct {
		own           *pair
		peer          *state
		now           *metapb.LogPosition
		checked, want []*metapb.LogPosition
	}{
		"the same timeline":         {primary, standby.State, positionAt(1, 9), nil, held},
		"a new timeline, unchecked": {primary, standby.State, positionAt(2, 9), nil, held},
		"checked only in part":      {primary, standby.State, positionAt(2, 9), list(positionAt(1, 4)), held},
		"checked":                   {primary, standby.State, positionAt(2, 9), held, list(positionAt(2, 9))},
		"the primary has diverged":  {standby, stateIn(Diverged, 2), positionAt(2, 9), held, held},
		"a site without timelines":  {primary, standby.State, nil, held, held},
		"which starts over":         {primary, waiting, nil, nil, nil},
		"which is partial":          {standby, with(stateIn(Diverged, 2), isPartial), nil, nil, nil},
		"which has only diverged":   {standby, stateIn(Diverged, 2), nil, nil, held},
		"whose walk runs":           {with(primary, walking), waiting, nil, nil, held},
		"whose walk has ended":      {site(with(primary.State, hasWalked)), waiting, nil, nil, held},
	} {
		got, changed := Follow(c.own, held, c.peer, &metapb.PeerPosition{Now: c.now, Checked: c.checked})
		assert.Equal(t, c.want, got, name)
		assert.Equal(t, !assert.ObjectsAreEqual(held, c.want), changed, name)
	}
	got, changed := Follow(primary, nil, standby.State, &metapb.PeerPosition{Now: positionAt(1, 9)})
	assert.Equal(t, list(positionAt(1, 9)), got, "the first exchange")
	assert.True(t, changed)
}

func TestRolledBack(t *testing.T) {
	stopped := with(site(with(stateIn(Diverged, 2), isPartial)), wasRolledBack)
	waiting := with(site(with(stateIn(Standby, 2), isBehind)), wasRolledBack)
	for name, c := range map[string]struct {
		own, peer *state
		want      *pair
	}{
		"a standby waits for a walk":     {stateIn(Standby, 2), stateIn(Primary, 2), waiting},
		"and withdraws its handover":     {with(stateIn(Standby, 2), handsOver), stateIn(Standby, 1), waiting},
		"a new standby has no past":      {newStandby(), stateIn(Primary, 2), site(with(newStandby(), isBehind))},
		"a primary stops":                {stateIn(Primary, 2), stateIn(Standby, 2), stopped},
		"a diverged site stays so":       {stateIn(Diverged, 2), stateIn(Primary, 3), stopped},
		"a promoted site keeps its role": {stateIn(Primary, 3), stateIn(Primary, 2), site(with(stateIn(Primary, 3), isPartial))},
	} {
		t.Run(name, func(t *testing.T) {
			own := site(c.own)
			before := with(own, func(*pair) {})
			assertProto(t, c.want, RolledBack(own, c.peer, []byte("wait")))
			assertProto(t, before, own)
		})
	}
}
