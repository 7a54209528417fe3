package sites

import (
	"bytes"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/internal/sites/standbypb"
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pairing"
	"minikv/proto/metapb"
)

// Message is what a site says in a request or a response of the operation MEET.
type Message interface {
	GetState() *metapb.PairState
	GetReport() *standbypb.Report // nil from a release without reports
}

// KeepsTimelines reports whether commands may carry positions without raising the format level. It
// knows of a raised level at the latest after Position, Report or Meet.
func KeepsTimelines(meta metadata.Store) bool {
	return meta.Layout().GetCluster().GetLevel() >= object.LevelTimelines
}

// Position returns the position of a store; nil if it keeps no timelines.
func Position(ctx context.Context, meta metadata.Store) (*metapb.LogPosition, error) {
	a, err := (&Local{Meta: meta}).query(ctx, new(metapb.ReplicationQuery))
	return a.GetPosition(), err
}

var errOtherPair = errs.E("sites", errs.InvalidBucketState, object.ReplicaOtherPair)

// queryWorker reads the worker of the pair and the position of the store, and looks for positions
// in the store's past.
func (l *Local) queryWorker(ctx context.Context, positions []*metapb.LogPosition) (*metapb.ReplicationAnswer, error) {
	a, err := l.query(ctx, &metapb.ReplicationQuery{BucketId: l.Row.Id, Worker: object.ReplicatorOf(l.Row.Pair.GetRemote()), Positions: positions})
	if err == nil && len(a.Workers) == 0 {
		err = errOtherPair
	}
	return a, err
}

// Report returns what this site says beside its state. met is the last message of the same
// exchange, which Meet has taken in; nil if there is none.
func (l *Local) Report(ctx context.Context, received Message) (*standbypb.Report, error) {
	now := time.Now()
	a, err := l.queryWorker(ctx, nil)
	if err != nil {
		return nil, err
	}
	w := a.Workers[0]
	r := &standbypb.Report{Position: a.Position, Held: w.Replication.GetHeld()}
	if received != nil && a.Position != nil {
		r.Checked, r.CheckedToken = received.GetReport().GetHeld(), received.GetState().GetToken()
	}
	if s := w.Pair.GetState(); pairing.Sends(s) && bytes.Equal(s.Token, l.State().GetToken()) {
		r.Worker, r.TimeMs = proto.CloneOf(w), now.UnixMilli()
		r.Worker.Node, r.Worker.Pair = "", nil
	}
	return r, nil
}

// errBelowTimelines is for a site that once had positions, and has none.
var errBelowTimelines = errs.E("sites.Meet", errs.InvalidBucketState,
	"a site of the pair was rolled back to a time before its format level was raised: run minikv format raise at the site that has a level below %d",
	object.LevelTimelines)

// Meet takes in a message of the other site. w is as for pairing.Meet.
func (l *Local) Meet(ctx context.Context, m Message, w *metapb.WorkerRow) error {
	for try := 1; ; try++ {
		err := l.meetOnce(ctx, m, w)
		if !errs.Is(err, errs.StaleIAM) || try == 5 {
			return err
		}
		if err := l.Refresh(ctx); err != nil {
			return err
		}
	}
}

// meetOnce proposes a command only if that changes something.
func (l *Local) meetOnce(ctx context.Context, m Message, w *metapb.WorkerRow) error {
	p, peer, report := l.Row.Pair, m.GetState(), m.GetReport()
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
		if bytes.Equal(report.GetCheckedToken(), p.State.Token) { // what a rollback leads to depends on the term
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
		op.Peer.Handover = false // it cannot know what it has lost
	}
	if heldChanged || !proto.Equal(pairing.Meet(p, op.Peer, w), l.Row.Pair) {
		if err := l.Set(ctx, op); err != nil {
			return err
		}
	}
	return unusable
}

// Known returns a position of the other site without the fields that a later release may have
// added, which a command must not have.
func Known(p *metapb.LogPosition) *metapb.LogPosition {
	if p == nil {
		return nil
	}
	return &metapb.LogPosition{Timeline: p.Timeline, Index: p.Index}
}
