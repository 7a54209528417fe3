package pairing

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

type (
	pair  = metapb.StandbyPair
	state = metapb.PairState
)

func token(b byte) []byte { return bytes.Repeat([]byte{b}, IDLen) }

var pairID = token(0xff)

// stateIn returns the state of a site with a role in a term. Its token is derived from the term, so
// that all sites in one term agree.
func stateIn(role metapb.PairRole, term uint32) *state {
	return &state{Id: pairID, Role: role, Term: term, Token: token(byte(term))}
}

// with returns a copy of m to which change has been applied.
func with[M proto.Message](m M, change func(M)) M {
	m = proto.CloneOf(m)
	change(m)
	return m
}

func handsOver(s *state)    { s.Handover = true }
func isBehind(s *state)     { s.Behind = []byte("wait") }
func hasWalked(s *state)    { s.Walked = []byte("wait") }
func otherToken(s *state)   { s.Token = token(0xee) }
func isPartial(s *state)    { s.Partial = true }
func newStandby() *state    { return &state{Role: Standby} }
func walking(p *pair)       { p.Walking = []byte("wait") }
func site(s *state) *pair   { return &pair{State: s, PeerTerm: s.Term} }
func wasRolledBack(p *pair) { p.RolledBack = true }

func assertProto(t *testing.T, want, got proto.Message) {
	t.Helper()
	assert.True(t, proto.Equal(want, got), "want %v\n got %v", want, got)
}

func TestAcceptsOnlyAWellFormedStateOfThePair(t *testing.T) {
	own, peer := stateIn(Standby, 2), stateIn(Primary, 2)
	require.True(t, Accepts(own, peer))
	require.True(t, Accepts(own, stateIn(Diverged, object.TermMax)))
	require.False(t, Accepts(own, nil))
	require.False(t, Accepts(nil, peer), "a bucket that is in no pair")
	require.False(t, Accepts(own, with(peer, func(s *state) { s.Id = token(1) })), "another pair")
	for name, change := range map[string]func(*state){
		"no id":           func(s *state) { s.Id = nil },
		"a short id":      func(s *state) { s.Id = s.Id[1:] },
		"a short token":   func(s *state) { s.Token = s.Token[1:] },
		"too high a term": func(s *state) { s.Term = object.TermMax + 1 },
		"no role":         func(s *state) { s.Role = metapb.PairRole_ROLE_NONE },
		"an unknown role": func(s *state) { s.Role = Diverged + 1 },
		"a long behind":   func(s *state) { s.Behind = make([]byte, IDLen+1) },
		"a long walked":   func(s *state) { s.Walked = make([]byte, IDLen+1) },
	} {
		assert.False(t, Accepts(own, with(peer, change)), name)
		assert.False(t, Accepts(newStandby(), with(peer, change)), name)
	}
	for role, want := range map[metapb.PairRole]bool{Primary: true, Leaving: true, Standby: false, Diverged: false} {
		assert.Equal(t, want, Accepts(newStandby(), stateIn(role, 2)), "a new standby meets a %s", RoleName(role))
	}
	assert.False(t, HasID(newStandby(), nil), "an empty id must not match that of a new standby")
}

// Each site begins only its own terms, so promotions at both sites never choose the same term.
func TestNextTermIsOwnAndAboveAllKnownTerms(t *testing.T) {
	for own := range uint32(4) {
		for peer := range uint32(4) {
			odd := NextTerm(&pair{State: stateIn(Standby, own), PeerTerm: peer, Odd: true})
			even := NextTerm(&pair{State: stateIn(Standby, own), PeerTerm: peer})
			top := max(own, peer)
			assert.ElementsMatch(t, []uint32{top + 1, top + 2}, []uint32{odd, even})
			assert.EqualValues(t, 1, odd%2)
		}
	}
}

func TestMeet(t *testing.T) {
	var (
		ended = &metapb.WorkerRow{Replication: &metapb.ReplicationState{Walk: &metapb.ReplicationWalk{EndedMs: 1}}}

		primary, standby = site(stateIn(Primary, 2)), site(stateIn(Standby, 2))
		waiting          = site(with(stateIn(Standby, 2), isBehind))
		walker           = with(primary, walking)
		offered          = site(with(stateIn(Standby, 3), handsOver))
		walked           = site(with(stateIn(Primary, 2), hasWalked))
	)
	for name, c := range map[string]struct {
		own    *pair
		peer   *state
		worker *metapb.WorkerRow
		want   *pair // nil if the state must not change
	}{
		"a primary meets its standby":    {own: primary, peer: standby.State},
		"a standby meets its primary":    {own: standby, peer: primary.State},
		"a message of an earlier term":   {own: primary, peer: stateIn(Primary, 1)},
		"a new standby, in an even term": {own: site(newStandby()), peer: stateIn(Primary, 2), want: &pair{State: stateIn(Standby, 2), PeerTerm: 2, Odd: true}},
		"a new standby, in an odd term":  {own: site(newStandby()), peer: stateIn(Primary, 3), want: site(stateIn(Standby, 3))},

		"a primary learns of a promotion": {own: primary, peer: stateIn(Primary, 3), want: &pair{State: stateIn(Diverged, 2), PeerTerm: 3}},
		"a standby has missed a term":     {own: standby, peer: stateIn(Primary, 4), want: &pair{State: stateIn(Diverged, 2), PeerTerm: 4}},
		"a term was begun twice":          {own: primary, peer: with(standby.State, otherToken), want: site(stateIn(Diverged, 2))},
		"a diverged site stays so":        {own: site(stateIn(Diverged, 2)), peer: waiting.State},

		"a standby takes over":             {own: standby, peer: offered.State, want: site(stateIn(Primary, 3))},
		"an incomplete one does not":       {own: waiting, peer: offered.State, want: &pair{State: waiting.State, PeerTerm: 3}},
		"a diverged site does not":         {own: site(stateIn(Diverged, 2)), peer: offered.State, want: &pair{State: stateIn(Diverged, 2), PeerTerm: 3}},
		"a handover that skips a term":     {own: standby, peer: with(stateIn(Standby, 5), handsOver), want: &pair{State: stateIn(Diverged, 2), PeerTerm: 5}},
		"a handover is not yet taken":      {own: offered, peer: standby.State},
		"a handover is confirmed":          {own: offered, peer: stateIn(Primary, 3), want: site(stateIn(Standby, 3))},
		"a handover ends with a promotion": {own: offered, peer: with(stateIn(Primary, 3), otherToken), want: site(stateIn(Diverged, 3))},

		"a walk begins":                {own: primary, peer: waiting.State, worker: ended, want: walker},
		"a walk ends":                  {own: walker, peer: waiting.State, worker: ended, want: walked},
		"it is not begun again":        {own: walked, peer: waiting.State, worker: ended},
		"without the worker":           {own: walker, peer: waiting.State},
		"the walk runs":                {own: walker, peer: waiting.State, worker: with(ended, func(w *metapb.WorkerRow) { w.Replication.Walk.EndedMs = 0 })},
		"the walk has parked a key":    {own: walker, peer: waiting.State, worker: with(ended, func(w *metapb.WorkerRow) { w.Replication.Parked = 1 })},
		"the walk has skipped a key":   {own: walker, peer: waiting.State, worker: with(ended, func(w *metapb.WorkerRow) { w.Replication.Skipped = 1 })},
		"the standby becomes complete": {own: with(waiting, wasRolledBack), peer: walked.State, want: standby},
		"not by an earlier walk":       {own: waiting, peer: with(primary.State, func(s *state) { s.Walked = []byte("earlier") })},
	} {
		t.Run(name, func(t *testing.T) {
			require.True(t, Accepts(c.own.State, c.peer))
			before := proto.CloneOf(c.own)
			if c.want == nil {
				c.want = before
			}
			assertProto(t, c.want, Meet(c.own, c.peer, c.worker))
			assertProto(t, before, c.own)
		})
	}
}

// After any sequence of promotions and handovers, and however late or often their messages arrive,
// one exchange of the current states leaves at most one site that accepts writes.
func TestAnExchangeLeavesAtMostOnePrimary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sites := [2]*pair{site(stateIn(Primary, 0)), {State: stateIn(Standby, 0), Odd: true}}
		var sent [2][]*state
		for step := range rapid.IntRange(1, 20).Draw(t, "steps") {
			sent[0], sent[1] = append(sent[0], sites[0].State), append(sent[1], sites[1].State)
			i := rapid.IntRange(0, 1).Draw(t, "site")
			before := sites[i].State
			p := proto.CloneOf(sites[i])
			switch action := rapid.SampledFrom([]string{"promote", "hand over", "hear", "hear"}).Draw(t, "action"); {
			case action == "promote" && !Sends(p.State):
				Begin(p, Primary, NextTerm(p), token(byte(100+step)))
			case action == "hand over" && Sends(p.State):
				Begin(p, Standby, p.State.Term+1, token(byte(100+step)))
				p.State.Handover = true
			default:
				p = Meet(p, rapid.SampledFrom(sent[1-i]).Draw(t, "message"), nil)
				require.False(t, before.Role == Diverged && p.State.Role != Diverged, "a message has ended a divergence")
			}
			sites[i] = p
			require.GreaterOrEqual(t, p.State.Term, before.Term)
			require.True(t, !Sends(p.State) || Owns(p, p.State.Term), "a primary in a term of the other site: %v", p)

			a := Meet(sites[0], sites[1].State, nil)
			b := Meet(sites[1], a.State, nil)
			a = Meet(a, b.State, nil)
			require.False(t, Sends(a.State) && Sends(b.State), "two primaries: %v and %v", a, b)
		}
	})
}

func TestObstacleNamesWhatTheStandbyWillLack(t *testing.T) {
	type replication = metapb.ReplicationState
	for want, w := range map[string]*metapb.WorkerRow{
		"refuses 2 changes":      {Replication: &replication{Parked: 2}},
		"3 changes were skipped": {Replication: &replication{Skipped: 3}},
		"still being sent":       {Replication: &replication{Walk: &metapb.ReplicationWalk{}}},
		"replicate wait":         {LostTotal: 1},
		"were left out (SSE-C)":  {Replication: &replication{Omitted: 1, OmittedReason: "SSE-C"}},
	} {
		assert.Contains(t, Obstacle(w), want)
	}
	assert.Empty(t, Obstacle(&metapb.WorkerRow{LostTotal: 1, Replication: &replication{Missed: 1, Walk: &metapb.ReplicationWalk{EndedMs: 1}}}))
}

func TestBothSitesKnowThatAStandbyIsIncomplete(t *testing.T) {
	assert.True(t, Incomplete(site(with(stateIn(Standby, 2), isBehind))))
	assert.True(t, Incomplete(with(site(stateIn(Primary, 2)), walking)))
	assert.False(t, Incomplete(site(with(stateIn(Primary, 2), hasWalked))))
	assert.False(t, Incomplete(nil))
}
