package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/client/s3client"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// remoteState is a snapshot of the replication from a bucket to one remote, for Status and Wait.
type remoteState struct {
	*Service
	config *config
	remote *remote

	// row is the row of the local worker. At a standby, confirm replaces it with the row of the
	// primary's worker.
	row    *metapb.WorkerRow
	parked []*metapb.ParkedRow

	ofPrimary  bool  // true if row belongs to the primary's worker
	completeMs int64 // time up to which a standby has all of the primary's writes
	notes      []string

	completeIndex uint64 // see ops.Pair.CompleteIndex

	// The following fields are used at a standby whose primary does not report its worker. See
	// lacksVersion.
	missesVersion bool
	firstCheckMs  int64
}

// load reads the worker's row.
func (v *remoteState) load(ctx context.Context) (err error) {
	v.row, v.parked, err = v.workerOf(ctx, v.config, v.remote, keyPageSize)
	v.completeMs = v.row.GetReplication().GetCompleteMs()
	v.completeIndex = ops.CompleteIndex(v.row)
	// Forget what confirm has learned from the other site.
	v.ofPrimary, v.missesVersion = false, false
	v.notes = nil
	return err
}

func (v *remoteState) isStandby() bool { return v.row.Pair.GetState().GetRole() == pairing.Standby }

// confirmTimeout limits the listings with which confirm checks a remote.
const confirmTimeout = 2 * time.Second

// confirm contacts the remote before a replication is reported as in-sync. A standby always
// contacts its primary, because only the primary knows which changes are pending. confirm skips a
// remote that is already known to fail.
func (v *remoteState) confirm(ctx context.Context) error {
	knownToFail := v.row.Error != "" && !strings.HasPrefix(v.row.Error, primaryErrorPrefix)
	if pairing.Unbound(v.row.Pair.GetState()) || knownToFail {
		return nil
	}
	if !v.isStandby() && v.describe().State != ops.ReplicationInSync {
		return nil
	}
	l, err := v.link(ctx, v.config, v.remote)
	switch {
	case err != nil:
		v.row.Error = errorText(err)
	case v.row.Pair != nil:
		return v.confirmPair(ctx, newSite(l, v.config.bucket))
	// Only a missing bucket counts as an error. A remote that does not respond still has the objects
	// that it has confirmed.
	default:
		ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
		defer cancel()
		if s3client.Code(l.tryList(ctx, nil)) == "NoSuchBucket" {
			v.row.Error = fmt.Sprintf("%s does not exist any more; create it, and run minikv replicate resync", v.remote.url())
		}
	}
	return nil
}

// confirmPair exchanges states with the other site. At a standby, it replaces the worker's row with
// that of the primary, which knows the pending changes.
func (v *remoteState) confirmPair(ctx context.Context, t *site) error {
	unfit := t.meetAndCheckRoles(ctx)
	// The row is read again, because the exchange may have changed the role or started a walk.
	if err := v.load(ctx); err != nil {
		return err
	}
	switch primary := primaryWorker(t.Row, t.peerResponse); {
	case unfit != nil:
		v.row.Error = errorText(unfit)
	case primary != nil:
		v.completeMs = cmp.Or(completeUpTo(t.Row, t.peerResponse), v.completeMs)
		own := v.row
		v.row = proto.CloneOf(primary)
		v.ofPrimary = true
		v.parked = nil
		v.row.Node, v.row.Pair = own.Node, own.Pair
		v.row.Restored = false
		// The time of the oldest pending change is converted from the primary's clock to this site's.
		if v.row.OldestMs > 0 {
			v.row.OldestMs += time.Now().UnixMilli() - t.peerResponse.Report.TimeMs
		}
		if v.row.Error != "" {
			v.row.Error = primaryErrorPrefix + errorText(errors.New(v.row.Error))
		}
		if r := v.row.Replication; r != nil {
			r.Held = own.Replication.GetHeld()
			r.OmittedReason = errorText(errors.New(r.OmittedReason))
		}
	case v.isStandby():
		v.notes = append(v.notes, "the primary runs an older release, which does not report its pending changes: run minikv replicate status there")
		v.missesVersion = v.lacksVersion(ctx, t)
	}
	return nil
}

func (t *site) meetAndCheckRoles(ctx context.Context) error {
	if err := t.meet(ctx); err != nil {
		return err
	}
	return checkRoles(t.Row, t.peerResponse)
}

// lacksVersion reports whether the other site has a version that this site lacks and that is older
// than the first call. It compares the listings for at most confirmTimeout.
func (v *remoteState) lacksVersion(ctx context.Context, t *site) (lacks bool) {
	v.firstCheckMs = cmp.Or(v.firstCheckMs, time.Now().UnixMilli())
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	// Errors are ignored, because the status already has a note that the pending changes are unknown.
	_ = t.merge(ctx, standbyrpc.Range{}, func(x standbyrpc.Version) (bool, error) {
		lacks = x.Here == nil && !listedAsUnsendable(x.There) && x.There.ModifiedMs <= v.firstCheckMs
		return !lacks, nil
	})
	return lacks
}

// describe returns the state of the replication as the admin API reports it.
func (v *remoteState) describe() ops.Replication {
	w := v.row
	r, b := v.remote, v.config.bucket
	state := w.GetReplication()
	d := ops.Replication{
		Bucket: b.Name, Remote: r.Name, ARN: r.arn(), URL: r.url(), Bandwidth: r.Bandwidth, Node: w.Node, Error: w.Error,
		Pending: w.Head - min(w.Head, object.PositionNumber(w.Position)), Lost: w.Lost,
		SentObjects: state.GetSentObjects(), SentBytes: state.GetSentBytes(), Parked: state.GetParked(), Skipped: state.GetSkipped(),
		Omitted: object.Omitted(w), OmittedKey: state.GetOmittedKey(), OmittedReason: state.GetOmittedReason(), Notes: slices.Clone(v.notes),
	}
	for _, lack := range state.GetLacks() {
		d.Notes = append(d.Notes, "the remote "+errorText(errors.New(lack)))
	}
	if left := state.GetLeftOutHere(); left.GetCount() > 0 {
		d.OmittedKey, d.OmittedReason = left.Key, "a deep scan could not repair it at this site"
		if v.ofPrimary {
			d.OmittedReason = "a deep scan could not repair it at the primary"
		}
		d.OmittedReason += "; " + leftOutAdvice
	}
	if w.OldestMs > 0 {
		d.LagSeconds = float64(max(time.Now().UnixMilli()-w.OldestMs, 0)) / 1000
	}
	// A key is listed once, with its first parked change, which blocks the others.
	for _, p := range v.parked {
		if n := len(d.ParkedKeys); n == 0 || d.ParkedKeys[n-1].Key != p.Key {
			d.ParkedKeys = append(d.ParkedKeys, ops.ParkedKey{Key: p.Key, Error: p.Error, SinceMs: p.SinceMs})
		}
	}
	if walk := state.GetWalk(); walk != nil {
		d.Scan = &ops.ReplicationScan{
			StartedMs: walk.StartedMs, EndedMs: walk.EndedMs, Examined: walk.Examined, Cursor: walk.Cursor,
			Resync: walk.Overwrite, Delete: walk.Delete,
		}
	}
	if w.Pair != nil {
		d.Pair = ops.PairOf(d.Bucket, w.Pair)
		d.Notes = append(d.Notes, v.pairNotes()...)
	}
	if v.isStandby() {
		d.Pair.CompleteMs, d.Pair.CompleteIndex = v.completeMs, v.completeIndex
	}
	// The most serious state that applies is reported.
	switch {
	case diverged(w):
		d.State, d.Error = ops.ReplicationFailing, errDiverged.Error()
	case w.Restored:
		d.State, d.Error = ops.ReplicationPaused, object.ReplicationPaused
	case w.Error != "":
		d.State = ops.ReplicationFailing
	case d.Parked+d.Omitted+d.Lost > 0:
		d.State = ops.ReplicationDegraded
	case d.Pending > 0 || v.missesVersion || pairing.Incomplete(w.Pair) || walkPending(w):
		d.State = ops.ReplicationSending
	case w.Pair == nil && b.Pair.GetState().GetRole() == pairing.Standby:
		d.State = ops.ReplicationStandby
		d.Notes = append(d.Notes, "the rules send what arrives from the primary once this bucket is the primary itself")
	default:
		d.State = ops.ReplicationInSync
	}
	return d
}

func (v *remoteState) pairNotes() (notes []string) {
	r := v.row.Replication
	if len(r.GetHeld()) == 0 && !pairing.Unbound(v.row.Pair.State) {
		notes = append(notes, "the pair cannot detect a rollback of a site, because the other site reports no log position: upgrade it")
	}
	if r.GetOtherKey() > 0 {
		notes = append(notes, fmt.Sprintf("versions that one site has encrypted with another KMS key than the original, such as %q: %d; %s",
			r.OtherKeyName, r.OtherKey, otherKeyAdvice))
	}
	return notes
}

// Status returns the state of the replications that q selects. If q names no bucket, it also lists
// the buckets without a standby.
func (s *Service) Status(ctx context.Context, q *ops.ReplicationScope) (*ops.ReplicationAnswer, error) {
	a, err := s.states(ctx, q, true)
	if err != nil || q.Bucket != "" {
		return a, err
	}
	stats, err := metaquery.StatsWith(ctx, s.read, &metapb.StatsQuery{Unpaired: true})
	for _, b := range stats.GetUnpaired() {
		if iam.RequesterOf(ctx).MayUse(b.Name, b.Owner) {
			a.WithoutStandby = append(a.WithoutStandby, b.Name)
		}
	}
	return a, err
}

// statusConcurrency limits the remotes that a status request contacts concurrently.
const statusConcurrency = 64

func (s *Service) states(ctx context.Context, q *ops.ReplicationScope, confirmed bool) (*ops.ReplicationAnswer, error) {
	var all []*remoteState
	err := s.eachRemote(ctx, q, func(c *config, r *remote) error {
		if len(c.rulesOf(r)) > 0 {
			all = append(all, &remoteState{Service: s, config: c, remote: r})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	a := &ops.ReplicationAnswer{Replications: make([]ops.Replication, len(all))}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(statusConcurrency)
	for i, v := range all {
		group.Go(func() error {
			err := v.load(ctx)
			if err == nil && confirmed {
				err = v.confirm(ctx)
			}
			if err == nil {
				a.Replications[i] = v.describe()
			}
			return err
		})
	}
	return a, group.Wait()
}

const (
	pollEvery     = 100 * time.Millisecond
	progressEvery = time.Second
	// parkedWait is how long Wait waits for the number of parked changes to fall. Each of them has
	// been retried by then.
	parkedWait = retryMax + 2*time.Second
)

// Wait returns when the changes that were made before the call are sent and no walk is running, or
// when further waiting cannot help. At a standby, it waits for the primary's changes. Later changes
// do not keep the result from being in-sync.
func (s *Service) Wait(ctx context.Context, q *ops.ReplicateWaitRequest, notify ops.Progress) (*ops.ReplicationAnswer, error) {
	var all []*waiter
	err := s.eachActive(ctx, &q.ReplicationScope, func(c *config, r *remote) error {
		w := &waiter{remoteState: remoteState{Service: s, config: c, remote: r}, heads: map[feedKey]uint64{}}
		all = append(all, w)
		if err := w.load(ctx); err != nil {
			return err
		}
		w.cutOff()
		return nil
	})
	if err != nil {
		return nil, err
	}
	var deadline time.Time
	if q.TimeoutMs > 0 {
		deadline = time.Now().Add(time.Duration(min(q.TimeoutMs, ops.JobMax.Milliseconds())) * time.Millisecond)
	}
	a := new(ops.ReplicationAnswer)
	for _, w := range all {
		d, err := w.wait(ctx, deadline, notify)
		if err != nil {
			return nil, err
		}
		a.Replications = append(a.Replications, d)
	}
	return a, nil
}

// waiter is the state of a Wait call for one remote.
type waiter struct {
	remoteState
	heads map[feedKey]uint64 // number of each feed's newest change when Wait first saw the feed
}

// feedKey identifies the feed that a remoteState shows: the local one or the primary's, in a
// certain term.
type feedKey struct {
	primary bool
	term    uint32
}

// cutOff returns the number of the last change that the waiter waits for.
func (v *waiter) cutOff() uint64 {
	feed := feedKey{v.ofPrimary, v.row.Pair.GetState().GetTerm()}
	if head, seen := v.heads[feed]; !seen || head > v.row.Head {
		v.heads[feed] = v.row.Head
	}
	return v.heads[feed]
}

// poll reads the replication's state, and reports whether the worker has processed all changes that
// the waiter waits for.
func (v *waiter) poll(ctx context.Context) (d ops.Replication, sent bool, err error) {
	if err := v.load(ctx); err != nil {
		return d, false, err
	}
	actual, read := v.hideLaterChanges(), v.row
	if err := v.confirm(ctx); err != nil {
		return d, false, err
	}
	if v.row != read {
		actual = v.hideLaterChanges()
	}
	w := v.row
	d = v.describe()
	d.Pending = max(d.Pending, actual)
	caughtUp := object.PositionNumber(w.Position) >= w.Head && !v.missesVersion && !walkPending(w)
	// A standby that lacks parked or skipped changes does not become complete by waiting.
	completing := pairing.Incomplete(w.Pair) && d.Parked+d.Skipped == 0
	return d, caughtUp && !completing, nil
}

// hideLaterChanges removes the changes after cutOff from the row once the worker has reached
// cutOff, and returns the real number of pending changes. It also clears the error of a rule's
// worker, which then concerns a later change. The error of a pair stays, because the other site
// must respond in its role even if there is nothing to send.
func (v *waiter) hideLaterChanges() uint64 {
	w, at := v.row, object.PositionNumber(v.row.Position)
	pending := w.Head - min(w.Head, at)
	if at >= v.cutOff() {
		w.Head = at
		if w.Pair == nil && !object.Walking(w) {
			w.Error = ""
		}
	}
	return pending
}

// wait polls until all changes are sent, the deadline has passed, or waiting longer cannot help.
func (v *waiter) wait(ctx context.Context, deadline time.Time, notify ops.Progress) (ops.Replication, error) {
	moved, reported := time.Now(), time.Now()
	least := ^uint64(0) // the number of parked changes at the time moved
	for {
		d, sent, err := v.poll(ctx)
		if err != nil {
			return d, err
		}
		if !sent || d.Parked < least {
			moved, least = time.Now(), d.Parked
		}
		timedOut := !deadline.IsZero() && !time.Now().Before(deadline)
		needsOperator := v.row.Restored || diverged(v.row)
		unfit := v.row.Pair != nil && v.row.Error != ""
		done := sent && d.Parked == 0 && !unfit
		// Within parkedWait, every parked change has been retried.
		stalled := sent && time.Since(moved) > parkedWait
		if done || stalled || timedOut || needsOperator {
			return d, nil
		}
		if time.Since(reported) >= progressEvery {
			reported = time.Now()
			if err := notify(d); err != nil {
				return d, err
			}
		}
		if err := throttle.Sleep(ctx, pollEvery); err != nil {
			return d, err
		}
	}
}
