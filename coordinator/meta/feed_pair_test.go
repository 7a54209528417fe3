package meta

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// site is one store of a pair. The test itself does the work of its replication worker.
type site struct {
	*harness
	peer   *site
	number uint64 // number of the last request to the peer
}

const pairWorker = object.Replicator + "/other"

// newSites returns a primary and its standby. The standby's log index is far ahead of the
// primary's.
func newSites(t *testing.T) (a, b *site) {
	a, b = &site{harness: newHarness(t, 1)}, &site{harness: newHarness(t, 1)}
	a.peer, b.peer, b.index, b.seed = b, a, 5000, 5000
	for _, s := range []*site{a, b} {
		s.do(raiseCommand(Level))
		s.do(setSoftDelete("", 3600))
		s.do(claim("g", 0))
		s.lockedBucket("photos", nil)
	}
	b.do(b.setPairCommand(metapb.PairAction_PAIR_STANDBY))
	a.do(a.setPairCommand(metapb.PairAction_PAIR_PRIMARY))
	a.sync()
	return a, b
}

func (s *site) row() *metapb.BucketRow    { return s.bucketRow("photos") }
func (s *site) ref() *metapb.BucketRef    { return refOf(s.row()) }
func (s *site) pair() *metapb.PairState   { return s.row().Pair.GetState() }
func (s *site) role() metapb.PairRole     { return s.pair().GetRole() }
func (s *site) meet() *metapb.Result      { return s.try(s.setPairCommand(metapb.PairAction_PAIR_MEET)) }
func (s *site) worker() *metapb.WorkerRow { return s.changes().Worker }

func (s *site) changes() *metapb.ChangesAnswer {
	q := &metapb.ChangesQuery{BucketId: s.row().Id, Worker: pairWorker, Limit: 1000}
	return s.read(&metapb.Query{Q: &metapb.Query_Changes{Changes: q}}).GetChanges()
}

func (s *site) setPairCommand(action metapb.PairAction) *metapb.Command {
	random := sha256.Sum256(fmt.Append(nil, s.seed))
	op := &metapb.SetPair{Bucket: s.ref(), Action: action, Remote: "other", Random: random[:]}
	if peer := s.peer.pair(); len(peer.GetId()) > 0 {
		op.Peer = peer
	}
	return &metapb.Command{Op: &metapb.Command_SetPair{SetPair: op}}
}

// advance claims the site's replication worker, and records the progress in op.
func (s *site) advance(op *metapb.AdvanceWorker) {
	id := s.row().Id
	w := s.do(&metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{
		BucketId: id, Name: pairWorker, Node: "g", Beat: s.worker().Beat,
	}}}).GetWorker()
	op.BucketId, op.Name, op.Turn = id, pairWorker, w.Turn
	s.do(&metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: op}})
}

// request reads the current state of a version, and returns a function that delivers that state to
// the peer. The function may be called late or repeatedly.
func (s *site) request(key string, id []byte) func() *metapb.Result {
	p, err := placeByID(s.db, s.row(), key, id)
	require.NoError(s.t, err)
	s.number++
	own, to := s.pair(), s.peer
	r := &metapb.Replica{Pair: own.Id, Term: own.Term, Token: own.Token, Lane: uint32(key[0] % 2), Turn: 1, Number: s.number, Version: &metapb.ReplicaVersion{Version: id}}
	if p.row != nil {
		r.Version = pairing.VersionOf(p.row)
	}
	return func() *metapb.Result {
		res := to.try(&metapb.Command{Replica: r, Op: &metapb.Command_AmendReplica{AmendReplica: &metapb.AmendReplica{
			Bucket: to.ref(), Key: key, Remove: p.row == nil, Bypass: true,
		}}})
		if errs.Kind(res.Kind) != errs.NoSuchKey {
			return res
		}
		c := putCommand(to.ref(), key, newObject("other", p.row.Size), to.writeOfSize(p.row.Size), nil)
		c.GetPutObject().Object.Attributes = p.row.Attributes
		c.Replica = r
		return to.try(c)
	}
}

// writeOfSize returns a write of size bytes, which is inline, staged or on volumes depending on the
// size.
func (h *harness) writeOfSize(size uint64) *metapb.Written {
	switch data := string(bytes.Repeat([]byte("x"), int(size))); size % 3 {
	case 1:
		return inlineWrite(data)
	case 2:
		return stagedWrite(data)
	}
	return h.newWrite(size)
}

// sync brings the standby up to date. It exchanges the pair states, completes a walk if one is
// running, and delivers all changes.
func (s *site) sync() {
	s.peer.meet()
	s.meet()
	deliver := func(key string, id []byte) {
		res := s.request(key, id)()
		require.False(s.t, res.Failed, res.Message)
	}
	if w := s.worker(); object.Walking(w) {
		for _, e := range append(s.listing("photos"), s.peer.listing("photos")...) {
			deliver(e.Key, e.Row.Version)
		}
		s.advance(&metapb.AdvanceWorker{Replication: &metapb.ReplicationProgress{Walk: w.Replication.Walk.Id, WalkEnded: true}})
	}
	for _, c := range s.changes().Changes {
		if !c.Replica {
			deliver(c.Key, c.Version)
		}
	}
	s.advance(&metapb.AdvanceWorker{Position: object.FeedPosition(s.changes().Feed.Head, s.moment())})
	s.meet()
	s.peer.meet()
}

func (s *site) listing(bucket string) []*metapb.VersionEntry {
	return s.versions(&metapb.ListVersionsQuery{Bucket: bucket, Limit: 1000}).Entries
}

func (s *site) requireEqual() {
	s.t.Helper()
	own, other := s.listing("photos"), s.peer.listing("photos")
	require.Len(s.t, other, len(own))
	for i, e := range own {
		require.Equal(s.t, []any{e.Key, e.Row.Version, e.Latest, ""}, []any{other[i].Key, other[i].Row.Version, other[i].Latest, pairing.Differs(e.Row, other[i].Row)})
		if i > 0 && own[i-1].Key == e.Key {
			require.Positive(s.t, bytes.Compare(own[i-1].Row.Version, e.Row.Version), "versions sort by id")
		}
	}
}

func (s *site) switchOver() {
	s.do(s.setPairCommand(metapb.PairAction_PAIR_LEAVE))
	s.sync()
	s.do(s.setPairCommand(metapb.PairAction_PAIR_HAND_OVER))
	s.peer.meet()
	s.meet()
}

// write makes a random change to the bucket, as a client would.
func (s *site) write(r *rand.Rand) {
	key, version := modelKeys[r.IntN(len(modelKeys))], ""
	if all := s.listing("photos"); len(all) > 0 && r.IntN(2) == 0 {
		e := all[r.IntN(len(all))]
		key, version = e.Key, object.VersionID(e.Row)
	}
	switch size := r.Uint64N(9); r.IntN(8) {
	case 0, 1:
		s.do(deleteCommand(s.ref(), &metapb.DeleteKey{Key: key, Version: version, Bypass: true}))
	case 2:
		s.try(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{
			Bucket: s.ref(), Key: key, Version: version, Tags: []*metapb.Pair{{Name: "t", Value: fmt.Sprint(size)}},
		}}})
	case 3:
		s.try(setLock(s.ref(), key, version, &metapb.Lock{Hold: 1 + uint32(size%2)}, false))
	case 4:
		s.try(setLock(s.ref(), key, version, &metapb.Lock{Mode: object.Governance, UntilMs: s.time + dayMs*int64(1+size)}, true))
	case 5:
		s.do(packedCommand(s.ref(), key, "one", modelKeys[0], "two"))
	default:
		s.do(putCommand(s.ref(), key, newObject(key, size), s.writeOfSize(size), nil))
	}
}

// Despite late, duplicated and lost requests, and across switches of the roles, both sites end up
// with equal version listings (I19). Aliases, restore jobs and the mover work on versions whose IDs
// are not stamps (I20).
func TestStandbyAgreesWithPrimary(t *testing.T) {
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 19))
		primary, _ := newSites(t)
		var network []func() *metapb.Result
		for range 4 {
			sites, before := []*site{primary, primary.peer}, [2]map[string]seenObject{}
			for i, s := range sites {
				s.do(snapshotCommand(&metapb.SetSnapshot{Bucket: "photos", Name: fmt.Sprint("term", s.pair().Term)}))
				_, before[i], _ = s.copyOf(t, "photos")
			}
			start := primary.moment()
			for range 40 {
				switch changes := primary.changes().Changes; r.IntN(8) {
				case 0, 1:
					if len(changes) > 0 {
						c := changes[r.IntN(len(changes))]
						network = append(network, primary.request(c.Key, c.Version))
					}
				case 2:
					if len(network) > 0 {
						network[r.IntN(len(network))]()
					}
				case 3:
					s := sites[r.IntN(2)]
					s.do(s.moveStagedCommand())
				default:
					primary.write(r)
				}
			}
			primary.sync()
			if r.IntN(2) == 0 {
				primary.finishRestore(primary.do(startRestore("photos", primary.row().Id, &metapb.RestoreSpec{To: start})).GetRestore())
				primary.sync()
			}
			for _, late := range network {
				late()
			}
			primary.requireEqual()
			for i, s := range sites {
				_, then, err := s.copyOf(t, object.Alias("photos", fmt.Sprint("term", s.pair().Term)))
				require.NoError(t, err)
				require.Equal(t, before[i], then)
				auditHistory(t, s.harness)
				auditStaged(t, s.harness)
			}
			primary.switchOver()
			require.Equal(t, []any{pairing.Standby, pairing.Primary, false}, []any{primary.role(), primary.peer.role(), primary.pair().Handover})
			primary = primary.peer
		}
	}
}

func TestStandbyRefusesClientsAndOldGateways(t *testing.T) {
	a, b := newSites(t)
	a.put(a.ref(), "k", 3)
	a.sync()
	ref := b.ref()
	batch := func(op *metapb.BatchOp) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_Batch{Batch: &metapb.Batch{Bucket: ref, Ops: []*metapb.BatchOp{op}}}}
	}
	copyTo := func(to *metapb.BucketRef) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: &metapb.CopyObject{Source: &metapb.Source{Bucket: ref, Key: "k"}, Bucket: to, Key: "c"}}}
	}
	for _, c := range []*metapb.Command{
		putCommand(ref, "k", newObject("k", 0), nil, nil), deleteCommand(ref, &metapb.DeleteKey{Key: "k"}), copyTo(ref),
		setLock(ref, "k", "", &metapb.Lock{Hold: object.HoldOn}, false), batch(&metapb.BatchOp{Key: "k", Op: &metapb.BatchOp_Delete{Delete: true}}),
		{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: ref, Key: "k"}}},
		{Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Bucket: ref, Key: "k"}}},
		packedCommand(ref, "k", "value"),
		expireCommand(ref, &metapb.ExpireItem{What: ExpireObject, Key: "k"}), startRestore("photos", ref.Id, &metapb.RestoreSpec{To: b.moment()}),
	} {
		b.refused(errs.AccessDenied, c)
	}
	b.do(batch(&metapb.BatchOp{Key: "k", Op: &metapb.BatchOp_Get{Get: true}}))
	b.do(copyTo(b.bucket("elsewhere")))
	b.refused(errs.InvalidBucketState, &metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: ref}}})

	stranger := putCommand(ref, "k", newObject("k", 0), nil, nil)
	stranger.Replica = &metapb.Replica{Pair: make([]byte, pairing.IDLen), Token: a.pair().Token}
	require.Equal(t, object.ReplicaOtherPair, b.refused(errs.InvalidBucketState, stranger).Message)
}

func TestHandOverNeedsEveryChange(t *testing.T) {
	a, _ := newSites(t)
	a.put(a.ref(), "k", 3)
	a.do(a.setPairCommand(metapb.PairAction_PAIR_LEAVE))
	shown := a.worker().Pair.State
	require.Equal(t, []any{pairing.Leaving, make([]byte, pairing.IDLen)}, []any{shown.Role, shown.Id})
	a.refused(errs.AccessDenied, putCommand(a.ref(), "k", newObject("k", 0), nil, nil))
	a.refused(errs.InvalidBucketState, a.setPairCommand(metapb.PairAction_PAIR_HAND_OVER))
	a.do(a.setPairCommand(metapb.PairAction_PAIR_STAY))
	a.put(a.ref(), "k", 3)
}

func TestStandbyKeepsCompliance(t *testing.T) {
	a, b := newSites(t)
	lock := &metapb.Lock{Mode: object.Compliance, UntilMs: a.time + dayMs}
	v := a.putLocked(a.ref(), "k", lock).Version
	a.sync()
	amend := func(remove bool) *metapb.Command {
		a.number++
		own := a.pair()
		return &metapb.Command{
			Replica: &metapb.Replica{Pair: own.Id, Token: own.Token, Turn: 1, Number: a.number, Version: &metapb.ReplicaVersion{Version: v}},
			Op:      &metapb.Command_AmendReplica{AmendReplica: &metapb.AmendReplica{Bucket: b.ref(), Key: "k", Remove: remove, Bypass: true}},
		}
	}
	b.do(amend(false))
	b.refused(errs.AccessDenied, amend(true))
	equal(t, lock, b.lockOf(b.ref(), "k", ""))
}

// A standby does not expire an object with a time to live. The object expires once that site
// becomes the primary.
func TestTimeToLiveWaitsForPromotion(t *testing.T) {
	a, b := newSites(t)
	o := newObject("k", 0)
	o.TtlMs = 1000
	a.do(putCommand(a.ref(), "k", o, nil, nil))
	a.sync()
	b.do(expireDueCommand(b.time+2000, 10))
	require.False(t, b.get(b.ref(), "k").DeleteMarker)
	b.do(b.setPairCommand(metapb.PairAction_PAIR_PROMOTE))
	b.do(expireDueCommand(b.time+2000+postponeExpiryMs, 10))
	require.True(t, b.get(b.ref(), "k").DeleteMarker)
}

func TestRejoinSavesVersions(t *testing.T) {
	a, b := newSites(t)
	var lost []*metapb.VersionRef
	for size := range uint64(3) {
		put := a.do(putCommand(a.ref(), "k", newObject("k", 1+size), a.writeOfSize(1+size), nil)).GetPut()
		lost = append(lost, &metapb.VersionRef{Key: "k", Version: put.Version})
	}
	b.do(b.setPairCommand(metapb.PairAction_PAIR_PROMOTE))
	b.put(b.ref(), "new", 3)
	require.Equal(t, object.ReplicaOtherTerm, a.request("k", lost[0].Version)().Message)
	a.meet()
	require.Equal(t, pairing.Diverged, a.role())

	saved := refOf(a.do(setVersioning(a.bucket("saved"), metapb.Versioning_ENABLED)).GetBucket())
	for range 2 {
		a.do(&metapb.Command{Op: &metapb.Command_SaveVersions{SaveVersions: &metapb.SaveVersions{From: a.ref(), Bucket: saved, Versions: lost}}})
	}
	a.do(a.setPairCommand(metapb.PairAction_PAIR_REJOIN))
	b.sync()
	b.requireEqual()
	require.Empty(t, a.pair().Behind)
	a.do(a.moveStagedCommand())
	a.drain()
	for i, e := range a.listing("saved") {
		require.Equal(t, lost[2-i].Version, e.Row.Version)
	}
	require.Len(t, a.listing("saved"), 3)
	auditHistory(t, a.harness)
	auditStaged(t, a.harness)

	a.do(a.setPairCommand(metapb.PairAction_PAIR_END))
	require.Positive(t, bytes.Compare(a.put(a.ref(), "new", 3).Version, b.get(b.ref(), "new").Version))
}

// The walk that completes a standby does not delete its own locked versions and those with SSE-C,
// so the other site lacks them. The first time that the standby becomes the primary, it must send
// them with a walk (I19).
func TestASwitchSendsWhatOnlyTheStandbyHad(t *testing.T) {
	a, b := newSites(t)
	requireOneWalk := func() {
		for _, first := range []bool{true, false} {
			b.switchOver()
			require.Equal(t, pairing.Primary, a.role())
			require.Equal(t, first, object.Walking(a.worker()))
			a.switchOver()
		}
	}
	b.do(b.setPairCommand(metapb.PairAction_PAIR_PROMOTE))
	a.meet()
	a.do(a.setPairCommand(metapb.PairAction_PAIR_REJOIN))
	b.sync()
	requireOneWalk()

	rolledBack := a.setPairCommand(metapb.PairAction_PAIR_MEET)
	rolledBack.GetSetPair().Position = &metapb.PeerPosition{RolledBack: true}
	a.do(rolledBack)
	require.NotEmpty(t, a.pair().Behind)
	b.sync()
	requireOneWalk()
}

func TestRestoredSitesAreBehindOrDiverged(t *testing.T) {
	a, b := newSites(t)
	was := proto.CloneOf(b.pair())
	b.restore(time.Unix(plausibleSecondsMin+100, 0))
	require.Equal(t, []any{pairing.Standby, was.Term, true}, []any{b.role(), b.pair().Term, len(b.pair().Behind) > 0})
	a.meet()
	require.True(t, object.Walking(a.worker()))

	a.restore(time.Unix(plausibleSecondsMin+200, 0))
	require.Equal(t, pairing.Diverged, a.role())
	a.do(a.setPairCommand(metapb.PairAction_PAIR_PROMOTE))
	b.meet()
	require.Equal(t, []any{uint32(2), true, pairing.Diverged}, []any{a.pair().Term, a.pair().Partial, b.role()})
}

// A bucket of an upgraded store may get versions whose IDs include a term before its usage is first
// counted. The count must include them exactly once.
func TestFirstCountIncludesVersionsWithATerm(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("photos")
	h.do(raiseCommand(Level))
	b = refOf(h.do(setVersioning(b, metapb.Versioning_ENABLED)).GetBucket())
	s := &site{harness: h, peer: &site{harness: newHarness(t, 1)}}
	s.peer.bucket("photos")
	s.do(s.setPairCommand(metapb.PairAction_PAIR_PRIMARY))
	meet := s.setPairCommand(metapb.PairAction_PAIR_MEET)
	meet.GetSetPair().Peer = &metapb.PairState{Id: s.pair().Id, Token: s.pair().Token, Role: pairing.Primary, Term: 1}
	s.do(meet)
	s.do(s.setPairCommand(metapb.PairAction_PAIR_PROMOTE))
	s.do(putCommand(s.ref(), "k", newObject("x", 5), h.newWrite(5), nil))
	u := s.do(&metapb.Command{Op: &metapb.Command_CountUsage{CountUsage: &metapb.CountUsage{Bucket: b.Name, Id: b.Id}}}).GetUsage()
	require.Equal(t, []uint64{1, 5}, []uint64{u.Objects, u.Bytes})
}
