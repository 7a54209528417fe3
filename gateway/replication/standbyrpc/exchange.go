package standbyrpc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/metadata"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Message is a request or a response of the operation MEET, with which two sites exchange their
// states.
type Message interface {
	GetState() *metapb.PairState
	GetReport() *standbypb.Report // nil if the sender's release has no reports
}

// Position returns the store's current log position.
func Position(ctx context.Context, meta metadata.Store) (*metapb.LogPosition, error) {
	a, err := (&Local{Meta: meta}).query(ctx, new(metapb.ReplicationQuery))
	return a.GetPosition(), err
}

// PositionInTurn is like Position, but fails if the given turn of a bucket's worker is over.
func PositionInTurn(ctx context.Context, meta metadata.Store, bucketID []byte, worker string, turn uint64) (*metapb.LogPosition, error) {
	a, err := (&Local{Meta: meta}).query(ctx, &metapb.ReplicationQuery{BucketId: bucketID, Worker: worker})
	if err == nil && (len(a.Workers) == 0 || a.Workers[0].Turn != turn) {
		err = errs.E("sites.PositionInTurn", errs.Unavailable, "turn %d of worker %s is over", turn, worker)
	}
	return a.GetPosition(), err
}

var errOtherPair = errs.E("sites", errs.InvalidBucketState, object.ReplicaOtherPair)

// queryWorker reads the row of the pair's worker and the store's log position. The result's Lost
// field is true if one of positions is not in the store's history.
func (l *Local) queryWorker(ctx context.Context, positions []*metapb.LogPosition) (*metapb.ReplicationAnswer, error) {
	worker := object.ReplicatorOf(l.Row.Pair.GetRemote())
	a, err := l.query(ctx, &metapb.ReplicationQuery{BucketId: l.Row.Id, Worker: worker, Positions: positions})
	if err == nil && len(a.Workers) == 0 {
		err = errOtherPair
	}
	return a, err
}

// Report returns the report that this site sends along with its state: its log position, the
// positions that it holds of the other site and, for a primary, its worker's row. received is the
// other site's last message in the same exchange, which Meet must have processed. It is nil if
// there is no such message.
func (l *Local) Report(ctx context.Context, received Message) (*standbypb.Report, error) {
	now := time.Now()
	a, err := l.queryWorker(ctx, nil)
	if err != nil {
		return nil, err
	}
	w := a.Workers[0]
	r := &standbypb.Report{Position: a.Position, Held: w.Replication.GetHeld(), LeftOut: pairing.LeftOutThere(w.Pair.GetState(), w)}
	if received != nil && a.Position != nil {
		r.Checked, r.CheckedToken = received.GetReport().GetHeld(), received.GetState().GetToken()
	}
	if s := w.Pair.GetState(); pairing.Sends(s) && bytes.Equal(s.Token, l.State().GetToken()) {
		r.Worker, r.TimeMs = proto.CloneOf(w), now.UnixMilli()
		r.Worker.Node, r.Worker.Pair = "", nil
		id := sha256.Sum256(l.Meta.Layout().GetCluster().GetId())
		r.Store = id[:storeIDLen]
	}
	return r, nil
}

const storeIDLen = 8

// CompletePoint returns what a message of the other site tells about the point up to which this
// bucket is complete; see pairing.CompletePoint. It returns nil unless the bucket is that site's
// standby.
func (l *Local) CompletePoint(m Message) *metapb.CompletePoint {
	r := m.GetReport()
	isStandby := l.State().GetRole() == pairing.Standby && pairing.SameTerm(l.State(), m.GetState())
	if !isStandby || r.GetWorker() == nil {
		return nil
	}
	point := pairing.CompletePoint(l.Row.Pair, r.Worker, r.Position, r.TimeMs)
	if point == nil {
		return nil
	}
	const obstacleBytesMax = 500
	point.Obstacle = strings.ToValidUTF8(point.Obstacle[:min(len(point.Obstacle), obstacleBytesMax)], "")
	point.Store = r.Store[:min(len(r.Store), storeIDLen)]
	return point
}

// errBelowTimelines is returned if this site holds log positions of the other site, but the other
// site reports no position because it was rolled back to a lower format level.
var errBelowTimelines = errs.E("sites.Meet", errs.InvalidBucketState,
	"a site of the pair was rolled back to a time before its format level was raised: upgrade that site")

// Meet updates this site's state from a message of the other site. w is the row of the site's
// worker and may be nil, as for pairing.Meet.
func (l *Local) Meet(ctx context.Context, m Message, w *metapb.WorkerRow) error {
	for try := 1; ; try++ {
		wasIncomplete := pairing.Incomplete(l.Row.Pair)
		err := l.meetOnce(ctx, m, w)
		// The message that completes a standby also gives it its first complete point.
		if err == nil && wasIncomplete && l.CompletePoint(m).GetPosition() != nil {
			err = l.meetOnce(ctx, m, w)
		}
		if !errs.Is(err, errs.StaleIAM) || try == 5 {
			return err
		}
		if err := l.Refresh(ctx); err != nil {
			return err
		}
	}
}

// meetOnce makes one attempt of Meet. It proposes a command only if the command would change the
// stored state.
func (l *Local) meetOnce(ctx context.Context, m Message, w *metapb.WorkerRow) error {
	p := l.Row.Pair
	peer, report := m.GetState(), m.GetReport()
	if p == nil || !pairing.Accepts(p.State, peer) || max(len(report.GetHeld()), len(report.GetChecked())) > pairing.HeldMax {
		return errOtherPair
	}
	a, err := l.queryWorker(ctx, report.GetHeld())
	if err != nil {
		return err
	}
	op := &metapb.SetPair{Action: metapb.PairAction_PAIR_MEET, Peer: peer}
	held, heldChanged := a.Workers[0].Replication.GetHeld(), false
	if a.Position != nil {
		op.Position = &metapb.PeerPosition{Now: Known(report.GetPosition()), RolledBack: a.Lost}
		// The other site's checks count only if it made them for this site's current term, because the
		// consequences of a rollback depend on the term.
		if bytes.Equal(report.GetCheckedToken(), p.State.Token) {
			for _, checked := range report.GetChecked() {
				op.Position.Checked = append(op.Position.Checked, Known(checked))
			}
		}
		if a.Lost {
			p = pairing.RolledBack(p, peer, []byte("a new token"))
		}
		held, heldChanged = pairing.Follow(p, held, peer, op.Position)
	}
	var unusable error
	if len(held) > 0 && report.GetPosition() == nil {
		op.Peer, unusable = proto.CloneOf(peer), errBelowTimelines
		// The handover is ignored, because a site without timelines cannot know which writes it has lost.
		op.Peer.Handover = false
	}
	if point := l.CompletePoint(m); heldChanged || pairing.CatchesUp(point, a.Workers[0].Replication.GetComplete(), report.GetWorker()) {
		op.Complete = point
	}
	op.LeftOutHere = l.changedLeftOut(m, a.Workers[0])
	hasNews := heldChanged || op.Complete != nil || op.LeftOutHere != nil
	if hasNews || !proto.Equal(pairing.Meet(p, op.Peer, w), l.Row.Pair) {
		if err := l.Set(ctx, op); err != nil {
			return err
		}
	}
	return unusable
}

// changedLeftOut returns what the other site reports as left out here, or nil if there is nothing
// to store in the worker's row w.
func (l *Local) changedLeftOut(m Message, w *metapb.WorkerRow) *metapb.LeftOut {
	reported, stored := m.GetReport().GetLeftOut(), w.Replication.GetLeftOutHere()
	switch {
	case reported == nil, len(reported.Key) > object.KeyBytesMax:
		return nil
	case reported.Count == stored.GetCount() && reported.Key == stored.GetKey():
		return nil
	case reported.Count == 0 && !pairing.SameTerm(l.State(), m.GetState()): // only the current primary can clear the record
		return nil
	}
	return &metapb.LeftOut{Count: reported.Count, Key: reported.Key}
}

// Known returns a copy of the other site's position with only the fields that this release knows. A
// later release may add fields, and a command must not contain unknown ones.
func Known(p *metapb.LogPosition) *metapb.LogPosition {
	if p == nil {
		return nil
	}
	return &metapb.LogPosition{Timeline: p.Timeline, Index: p.Index}
}
