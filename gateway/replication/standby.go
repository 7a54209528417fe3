package replication

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/client/s3client"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// standby is the destination for the other bucket of a pair; see "Standby buckets" in
// docs/protocol.md. It needs no replication rule, and both sites run a worker for it regardless of
// their roles.
type standby struct {
	*link
	peer *standbyrpc.Remote
}

// standbyRules is the implicit rule set of a pair, which replicates all objects and all deletions.
var standbyRules = ruleSet{{
	Status: bucketconfig.Enabled, DeleteMarkers: bucketconfig.Enabled, DeleteVersions: bucketconfig.Enabled,
	Existing: bucketconfig.Enabled, KMS: bucketconfig.Enabled,
}}

// requestCounter numbers this process's requests to all standbys. A worker's turn belongs to one
// process, so the numbers increase within each lane of a turn.
var requestCounter atomic.Uint64

// isPeer reports whether a remote is the other bucket of b's pair.
func isPeer(b *metapb.BucketRow, r *remote) bool { return b.Pair != nil && b.Pair.Remote == r.Name }

func (l *link) standby() *standby {
	peer := &standbyrpc.Remote{Client: l.remoteBucket.Client, Bucket: l.remote.RemoteBucket, Region: l.remote.Region}
	peer.Confirmed = func(position *metapb.LogPosition) {
		if l.recordsPositions() {
			l.state.hold(position)
		}
	}
	return &standby{l, peer}
}

// recordsPositions reports whether the link belongs to a worker, whose checkpoints have positions.
func (l *link) recordsPositions() bool { return l.state != nil }

func (s *standby) local() *standbyrpc.Local { return &standbyrpc.Local{Meta: s.meta, Row: s.bucket} }

// exchangeTimeout limits one request in an exchange of states with the other site.
const exchangeTimeout = 5 * time.Second

// exchange sends the state of local to the other site and applies the state in the response. It
// repeats this, for at most three rounds, until the local state is stable. w is the row of the
// local worker.
func (s *standby) exchange(ctx context.Context, local *standbyrpc.Local, w *metapb.WorkerRow) (*standbypb.Response, error) {
	var received standbyrpc.Message
	for round := 1; ; round++ {
		before := local.Row
		report, err := local.Report(ctx, received)
		if err != nil {
			return nil, err
		}
		call, cancel := context.WithTimeout(ctx, exchangeTimeout)
		a, err := s.peer.Call(call, &standbypb.Request{Operation: standbypb.Operation_MEET, State: local.State(), Report: report})
		cancel()
		if errors.Is(call.Err(), context.DeadlineExceeded) && ctx.Err() == nil {
			s.timedOutAt.Store(s.remote.Endpoint, time.Now())
		} else if ctx.Err() == nil {
			s.timedOutAt.Delete(s.remote.Endpoint)
		}
		if s3client.Code(err) == standbyrpc.CodeOtherPair {
			s.contacts.noteDisowned(local, w)
			return a, fmt.Errorf("%w. Make it a standby again once it is empty, or run here: minikv replicate unpair %s", errLeftPair, s.bucket.Name)
		}
		if err != nil {
			return a, err
		}
		if err := local.Meet(ctx, a, w); err != nil {
			return a, err
		}
		s.contacts.noteAnswer(local, a)
		// If the other site holds a position of an earlier timeline, a second round reports that this
		// site has checked it, so that the other site can drop it.
		settled := round > 1 || pairing.Checked(a.GetReport().GetHeld(), report.Position)
		received = a
		stable := local.Row == before && settled
		if stable || round == 3 {
			return a, nil
		}
	}
}

var errLeftPair = errors.New("that bucket does not belong to this pair: it was unpaired, replaced, or rolled back to a time before the pair")

// recentlyTimedOut reports whether the last exchange of states with the other site's endpoint, for
// any bucket, timed out within the last few seconds.
func (s *standby) recentlyTimedOut() bool {
	at, ok := s.timedOutAt.Load(s.remote.Endpoint)
	return ok && time.Since(at.(time.Time)) < exchangeTimeout+meetEvery
}

// errDiverged blocks the worker of a diverged bucket. The worker's position must not advance,
// because a rejoin uses it to determine which changes were delivered.
var errDiverged = outageError{errors.New("this site has diverged: run minikv replicate rejoin here, or choose this site as the primary with minikv replicate promote --force")}

func diverged(w *metapb.WorkerRow) bool { return w.Pair.GetState().GetRole() == pairing.Diverged }

// checkRoles returns an error if the roles and terms of the local bucket b and of the other site do
// not form a working primary and standby.
func checkRoles(b *metapb.BucketRow, a *standbypb.Response) error {
	switch own, peer := b.Pair.GetState(), a.State; {
	case own.GetRole() == pairing.Diverged:
		return errDiverged
	case peer.Role == pairing.Diverged:
		return errors.New("the other site has diverged: run minikv replicate rejoin there")
	case pairing.Sends(own) && (peer.Role != pairing.Standby || !pairing.SameTerm(own, peer)):
		return fmt.Errorf("the other site is no standby, but %s in term %d", pairing.RoleName(peer.Role), peer.Term)
	case own.GetRole() == pairing.Standby && !pairing.Sends(peer):
		return fmt.Errorf("neither site is the primary: promote one of them; for this one, run minikv replicate promote %s", b.Name)
	}
	return nil
}

func (s *standby) probe(ctx context.Context) error {
	_, err := s.exchangeAndRecord(ctx)
	return err
}

// exchangeAndRecord exchanges states with the other site, and records the outcome in the worker's
// progress. If this site is the standby, it returns the row of the primary's worker, provided that
// the primary has sent it.
func (s *standby) exchangeAndRecord(ctx context.Context) (*metapb.WorkerRow, error) {
	var w *metapb.WorkerRow
	if s.worker != nil {
		w = s.worker()
	}
	local := s.local()
	a, err := s.exchange(ctx, local, w)
	if err != nil {
		return nil, err
	}
	if s.state != nil {
		s.state.peerTimeline.Store(a.Report.GetPosition().GetTimeline())
	}
	if s.recordsPositions() {
		s.state.setComplete(completeUpTo(local.Row, a), local.CompletePoint(a))
	}
	return primaryWorker(local.Row, a), checkRoles(local.Row, a)
}

// primaryWorker returns the row of the primary's worker from the response a to an exchange of
// states. It returns nil if b is not the standby of the responding site, or if that site's release
// does not send the row.
func primaryWorker(b *metapb.BucketRow, a *standbypb.Response) *metapb.WorkerRow {
	if own := b.Pair.GetState(); own.GetRole() != pairing.Standby || !pairing.SameTerm(own, a.GetState()) {
		return nil
	}
	return a.Report.GetWorker()
}

// completeUpTo returns the time, by the primary's clock, up to which the standby b has every write
// that the primary has acknowledged. It returns 0 if the primary's response a does not establish
// such a time.
func completeUpTo(b *metapb.BucketRow, a *standbypb.Response) int64 {
	switch w := primaryWorker(b, a); {
	case w == nil, pairing.Incomplete(b.Pair), pairing.Obstacle(w) != "":
		return 0
	case object.PositionNumber(w.Position) < w.Head:
		return max(w.OldestMs-1, 0)
	}
	return a.Report.TimeMs
}

// primaryErrorPrefix is the prefix of the error that a standby shows if its primary responds, but
// fails to send changes.
const primaryErrorPrefix = "the primary is not sending its changes: "

func (s *standby) check(context.Context) error { return errPeerInRule(s.bucket, s.remote) }

func errPeerInRule(b *metapb.BucketRow, r *remote) error {
	return invalid("%s is the other site of the bucket %s and gets all of it; a rule cannot name it", r.url(), b.Name)
}

// pairStatus returns the x-amz-replication-status REPLICA for a version that was written at the
// other site of a pair, and "" for any other version.
func pairStatus(b *metapb.BucketRow, row *metapb.ObjectRow) string {
	if b.Pair != nil && b.Alias == "" && !pairing.Owns(b.Pair, object.TermOf(row.Version)) {
		return statusReplica
	}
	return ""
}

const leftOutAdvice = "to repair that, make the site with the intact copy the primary and run minikv replicate resync --deep there, " +
	"or accept it with minikv replicate skip --all at the primary"

// leftOutNotes returns a note if a deep walk has left out versions at the named site.
func leftOutNotes(left *metapb.LeftOut, site string) []string {
	if left.GetCount() == 0 {
		return nil
	}
	return []string{fmt.Sprintf("versions that a deep scan has left damaged or missing at %s: %d, such as %q; %s",
		site, left.Count, left.Key, leftOutAdvice)}
}
