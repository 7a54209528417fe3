package meta

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A primary bucket and its standby in another store form a pair. Each change of a bucket's role or
// pair state changes its revision, so a write that was authorized under another role is refused.

// setPair creates or ends a pair, or changes a bucket's role in it.
func (t *txn) setPair(op *metapb.SetPair, res *metapb.Result) error {
	old, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	if len(op.Random) != 2*pairing.IDLen || max(len(op.Remote), len(op.SavedIn)) > workerNameMax {
		return refuse(errs.Invalid, "a change of roles needs %d random bytes, and names of at most %d", 2*pairing.IDLen, workerNameMax)
	}
	b := proto.CloneOf(old)
	switch {
	case op.Action == metapb.PairAction_PAIR_PRIMARY, op.Action == metapb.PairAction_PAIR_STANDBY:
		err = t.beginPair(b, op)
	case b.Pair == nil:
		err = refuse(errs.InvalidBucketState, "bucket %q is neither a primary nor a standby", b.Name)
	case op.Peer != nil && !pairing.Accepts(b.Pair.State, op.Peer):
		err = refuse(errs.InvalidBucketState, object.ReplicaOtherPair)
	case object.Cutting(b) && op.Action != metapb.PairAction_PAIR_MEET:
		err = refuse(errs.InvalidBucketState, "%s", object.ReadOnly(b))
	case op.Action == metapb.PairAction_PAIR_END:
		err = t.endPair(b)
	default:
		err = t.changeRole(b, op)
	}
	if err != nil {
		return err
	}
	res.Value = &metapb.Result_Bucket{Bucket: b}
	return t.storePair(old, b)
}

// storePair stores the bucket b, which differs from old at most in its pair.
func (t *txn) storePair(old, b *metapb.BucketRow) error {
	if t.follows(walksAfterTakeover) && object.TakesOver(old, b) {
		if err := t.startRuleWalks(b); err != nil {
			return err
		}
	}
	if proto.Equal(b, old) { // an unchanged bucket keeps its revision
		return nil
	}
	if p := b.Pair; p != nil {
		if p.State.Term > object.TermMax {
			return refuse(errs.LimitExceeded, "the pair has used all %d terms", object.TermMax)
		}
		if p.State.Role != old.Pair.GetState().GetRole() {
			p.SinceMs = t.now()
		}
		// The IDs of the versions that this site writes carry its term.
		if pairing.Sends(p.State) {
			b.Term = p.State.Term
		}
	}
	b.Revision = t.index
	if err := t.announceLevel(); err != nil {
		return err
	}
	if err := t.wakeWorkers(b.Id); err != nil {
		return err
	}
	return t.storeBucket(b)
}

func (t *txn) beginPair(b *metapb.BucketRow, op *metapb.SetPair) error {
	switch {
	case b.Pair != nil:
		return refuse(errs.InvalidBucketState, "bucket %q is part of a pair already", b.Name)
	case b.Versioning != metapb.Versioning_ENABLED || b.Origin != 0:
		return refuse(errs.InvalidBucketState, "a primary and a standby need versioning, and cannot have an origin")
	case op.Remote == "":
		return refuse(errs.Invalid, "a pair needs a remote")
	}
	id, token := op.Random[:pairing.IDLen], op.Random[pairing.IDLen:]
	b.Pair = &metapb.StandbyPair{
		Remote: op.Remote, Odd: b.Term%2 == 1, State: &metapb.PairState{Id: id, Role: pairing.Primary, Term: b.Term, Token: token},
	}
	if op.Action == metapb.PairAction_PAIR_STANDBY {
		b.Pair.State = &metapb.PairState{Role: pairing.Standby, Behind: token}
		if err := t.checkNewStandby(b); err != nil {
			return err
		}
	}
	return t.startPairWorker(b, new(metapb.ReplicationState))
}

func (t *txn) checkNewStandby(b *metapb.BucketRow) error {
	for _, table := range []byte{tableObjects, tableVersions, tableStacks} {
		if some, err := t.hasPrefix(tableKey(table, b.Id)); err != nil || some {
			return cmp.Or(err, refuse(errs.BucketNotEmpty, "bucket %q has objects or versions, and only an empty bucket can become a standby", b.Name))
		}
	}
	// The bucket's history may have versions that sort above those of the new primary.
	if b.Term > 0 {
		return refuse(errs.InvalidBucketState, "bucket %q was part of another pair: delete it first", b.Name)
	}
	return nil
}

// startPairWorker gives a bucket a new replication worker for the other site, at the head of the
// change feed. It also clears the lanes, which record the last requests from that site.
func (t *txn) startPairWorker(b *metapb.BucketRow, state *metapb.ReplicationState) error {
	name := object.ReplicatorOf(b.Pair.Remote)
	if err := t.startFeed(b); err != nil {
		return err
	}
	if err := t.removeWorker(b.Id, name); err != nil {
		return err
	}
	if t.follows(recordsArrivals) {
		if err := t.startArrivals(b.Id, 0); err != nil {
			return err
		}
	}
	t.clearLanes(b)
	state.Created = t.index
	return t.storeWorkerAtHead(&metapb.WorkerRow{BucketId: b.Id, Name: name, Replication: state})
}

// endPair turns a primary or standby into an ordinary bucket. A bucket that has received versions
// gets a higher term, so that its new versions sort above them.
func (t *txn) endPair(b *metapb.BucketRow) error {
	p := b.Pair
	if !pairing.Sends(p.State) && !pairing.Unbound(p.State) {
		b.Term = min(pairing.NextTerm(p), object.TermMax)
	}
	b.Pair = nil
	t.clearLanes(b)
	return t.removeWorker(b.Id, object.ReplicatorOf(p.Remote))
}

// changeRole applies an action to the pair state of b, and refuses one that the bucket's role does
// not allow. The caller stores b.
func (t *txn) changeRole(b *metapb.BucketRow, op *metapb.SetPair) error {
	p, random := b.Pair, op.Random[pairing.IDLen:]
	w, err := t.bucketWorker(b.Id, object.ReplicatorOf(p.Remote))
	if err != nil {
		return err
	}
	switch own, peer := p.State, op.Peer; {
	case op.Action == metapb.PairAction_PAIR_MEET && peer != nil:
		return t.applyPeerState(b, w, op)
	case op.Action == metapb.PairAction_PAIR_LEAVE && pairing.Sends(own):
		own.Role = pairing.Leaving
	case op.Action == metapb.PairAction_PAIR_STAY && pairing.Sends(own):
		own.Role = pairing.Primary
	case op.Action == metapb.PairAction_PAIR_HAND_OVER && own.Role == pairing.Leaving:
		// A planned handover loses nothing: the other site must have every change first.
		if err := t.checkDelivered(b, w, op); err != nil {
			return err
		}
		pairing.Begin(p, pairing.Standby, own.Term+1, random)
		p.State.Handover = true
		if t.follows(datesHandovers) {
			w.Replication.CompleteMs = t.now()
			return t.store(workerKey(b.Id, w.Name), w)
		}
	case op.Action == metapb.PairAction_PAIR_PROMOTE && !pairing.Sends(own) && !pairing.Unbound(own):
		// A promotion begins a new term without a handover. A bucket that had diverged, or was
		// behind, may lack versions.
		p.PeerTerm = max(p.PeerTerm, peer.GetTerm())
		pairing.Begin(p, pairing.Primary, pairing.NextTerm(p), random)
		p.State.Partial = own.Role == pairing.Diverged || len(own.Behind) > 0
	case op.Action == metapb.PairAction_PAIR_REJOIN && own.Role == pairing.Diverged:
		// The bucket becomes a standby in the other site's term, and is behind until a walk ends.
		if peer.GetRole() != pairing.Primary || peer.Term < own.Term || pairing.Owns(p, peer.Term) {
			return refuse(errs.InvalidBucketState, "the other site is not the primary")
		}
		pairing.Begin(p, pairing.Standby, peer.Term, peer.Token)
		p.State.Behind = random
		p.PeerTerm = peer.Term
		p.SavedIn = op.SavedIn
		return t.startPairWorker(b, &metapb.ReplicationState{
			Held:        w.Replication.GetHeld(),
			LeftOutHere: w.Replication.GetLeftOutHere(),
			DeepWalkDue: t.follows(keepsDeepWalkDue) && pairing.NeedsDeepWalk(w),
		})
	default:
		return refuse(errs.InvalidBucketState, "that is not possible while the role of bucket %q is %s", b.Name, pairing.RoleName(own.Role))
	}
	return nil
}

// applyPeerState updates a bucket's pair state with the state that the other site has reported. It
// handles a rollback of this site first, so that a rolled-back site does not accept a handover.
func (t *txn) applyPeerState(b *metapb.BucketRow, w *metapb.WorkerRow, op *metapb.SetPair) error {
	p, changed := b.Pair, false
	if op.Position.GetRolledBack() {
		p = pairing.RolledBack(p, op.Peer, op.Random[pairing.IDLen:])
	}
	if op.Position != nil {
		checked := w.Replication.Held
		if w.Replication.Held, changed = pairing.Follow(p, checked, op.Peer, op.Position); changed {
			limitCompletePoint(w.Replication.Complete, checked)
		}
	}
	if err := t.noteCompletePoint(w, op.Complete); err != nil {
		return err
	}
	changed = changed || op.Complete != nil
	b.Pair = pairing.Meet(p, op.Peer, w)
	walk := len(b.Pair.Walking) > 0 && !bytes.Equal(b.Pair.Walking, p.Walking)
	// The walk that completes a standby does not delete locked versions that only the standby has,
	// nor, after a rejoin, such versions with SSE-C. The bucket sends them with a walk of its own when
	// it next becomes the primary.
	r := w.Replication
	if t.follows(walksOwnVersions) && p.State.Role == pairing.Standby {
		if len(p.State.Behind) > 0 && r.Walk != nil && !object.Walking(w) {
			r.Walk, changed = nil, true
		}
		mayHaveOwnVersions := b.ObjectLock || p.SavedIn != ""
		if pairing.Sends(b.Pair.State) && r.Walk == nil && mayHaveOwnVersions {
			walk = true
		}
	}
	if op.LeftOutHere != nil {
		r.LeftOutHere, changed = op.LeftOutHere, true
	}
	handedOver := p.State.Role == pairing.Standby && pairing.Sends(b.Pair.State)
	if walk || (handedOver && r.GetDeepWalkDue()) {
		t.startWalk(w, true, true)
		changed = true
	}
	if !changed {
		return nil
	}
	return t.store(workerKey(b.Id, w.Name), w)
}

// startRuleWalks starts a walk for each remote of a bucket's replication rules, because the rules
// do not send the versions that the bucket received as a standby. It skips the workers of a
// restored store, which wait for an operator.
func (t *txn) startRuleWalks(b *metapb.BucketRow) error {
	all, err := workersOf(t.b, b.Id)
	for _, w := range all {
		if err != nil || len(w.Replication.GetRules()) == 0 || w.Restored {
			continue
		}
		walk := w.Replication.Walk
		if object.Walking(w) { // restart a running walk with the same options
			t.startWalk(w, walk.Overwrite, walk.Delete)
			w.Replication.Walk.Deep = walk.Deep
		} else {
			t.startWalk(w, false, false)
		}
		err = t.store(workerKey(b.Id, w.Name), w)
	}
	return err
}

// checkDelivered refuses a handover unless the standby has received every change.
func (t *txn) checkDelivered(b *metapb.BucketRow, w *metapb.WorkerRow, op *metapb.SetPair) error {
	f, err := t.feed(b.Id)
	switch peer := op.Peer; {
	case err != nil:
		return err
	case peer.GetRole() != pairing.Standby || !pairing.SameTerm(b.Pair.State, peer) || len(peer.Behind) > 0:
		return refuse(errs.InvalidBucketState, "the other site is not a complete standby")
	case object.PositionNumber(w.Position) != f.GetHead() || pairing.Obstacle(w) != "":
		return refuse(errs.InvalidBucketState, "not all changes have reached the standby")
	case !pairing.Checked(w.Replication.GetHeld(), op.Position.GetNow()):
		return refuse(errs.InvalidBucketState, object.ReplicaUnchecked)
	}
	return nil
}

// checkNotPaired refuses an action, which what describes, if the bucket is a primary or a standby.
func checkNotPaired(b *metapb.BucketRow, what string) error {
	if b.Pair == nil {
		return nil
	}
	return refuse(errs.InvalidBucketState, "bucket %q is a primary or a standby, so it cannot %s: run minikv replicate unpair first", b.Name, what)
}

// describePair loads the bucket that w.Bucket names, and calls showPair with it.
func (v *view) describePair(w *metapb.WorkerRow) error {
	if _, replicates := object.RemoteOf(w.Name); !replicates {
		return nil
	}
	b := new(metapb.BucketRow)
	_, err := load(v.s, bucketKey(w.Bucket), b)
	showPair(w, b)
	return err
}

// showPair copies the bucket's pair state into w if w is the worker of that pair. It zeroes the
// pair's ID, which is a secret.
func showPair(w *metapb.WorkerRow, b *metapb.BucketRow) {
	if b.GetPair() != nil && w.Name == object.ReplicatorOf(b.Pair.Remote) && bytes.Equal(b.Id, w.BucketId) {
		w.Pair = proto.CloneOf(b.Pair)
		clear(w.Pair.State.Id)
	}
}

// unpaired lists the buckets that are not part of a pair. It omits buckets in which a rejoin has
// saved writes, and the bucket of the native API while it is empty.
func (v *view) unpaired() (all []*metapb.BucketRow, err error) {
	saved := map[string]bool{}
	err = scanTable(v.s, []byte{tableBuckets}, func(_, value []byte) (bool, error) {
		b, usage := new(metapb.BucketRow), new(metapb.UsageRow)
		err := decodeRow(value, b)
		if err == nil && b.System {
			_, err = load(v.s, []byte(bucketUsageKey(b.Id)), usage)
		}
		saved[b.Pair.GetSavedIn()] = true
		if b.Pair == nil && (!b.System || usage.Objects > 0) {
			all = append(all, &metapb.BucketRow{Name: b.Name, Owner: b.Owner})
		}
		return true, err
	})
	return slices.DeleteFunc(all, func(b *metapb.BucketRow) bool { return saved[b.Name] }), err
}

// rebasePairs updates the pairs of a store that is restored from a backup, whose buckets may lack
// versions that the other site has. A standby waits for a walk. Any other bucket of a pair is
// diverged until an operator chooses the primary.
func rebasePairs(db *kv.DB, batch *kv.Batch, clusterID []byte, index uint64) error {
	return scanTable(db, []byte{tableBuckets}, func(k, v []byte) (bool, error) {
		b := new(metapb.BucketRow)
		if err := decodeRow(v, b); err != nil || b.Pair == nil {
			return true, err
		}
		if s := b.Pair.State; s.Role == pairing.Standby {
			s.Behind, s.Handover = clusterID, false
		} else {
			s.Role, s.Partial = pairing.Diverged, true
		}
		b.Revision = index
		w, at := new(metapb.WorkerRow), workerKey(b.Id, object.ReplicatorOf(b.Pair.Remote))
		if _, err := load(db, at, w); err != nil {
			return false, err
		}
		// Restored stays unset for the worker of a pair, because the bucket's role decides whether it
		// sends.
		w.Node = ""
		w.Error, w.ErrorKind = "", 0
		if err := putRow(batch, at, w); err != nil {
			return false, err
		}
		return true, putRow(batch, bytes.Clone(k), b)
	})
}
