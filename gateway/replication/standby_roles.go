package replication

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// The operations on a pair read the stored roles and take only the remaining steps, so each
// operation can be run again after an interruption.

// site is the local bucket of a pair, with its connection to the other site, for the duration of an
// admin operation.
type site struct {
	*standby
	*standbyrpc.Local
	initial *metapb.PairState // the local state when the operation began
	// peerState is the other site's state in the last exchange. It is nil if that exchange failed or
	// there was none.
	peerState    *metapb.PairState
	peerResponse *standbypb.Response // the response in the last exchange

	peerLeft bool // true if the other site's bucket is no longer part of this pair
}

// openSite reads a bucket and authorizes the caller for it. It returns an error if the bucket is
// not part of a pair.
func (s *Service) openSite(ctx context.Context, bucket string) (*site, error) {
	c, err := s.authorizedConfig(ctx, bucket)
	if err != nil {
		return nil, err
	}
	if c.bucket.Pair == nil {
		return nil, invalid("the bucket %s is neither a primary nor a standby; set up a pair with minikv replicate standby", bucket)
	}
	r, err := c.requireRemote(c.bucket.Pair.Remote)
	if err != nil {
		return nil, err
	}
	l, err := s.link(ctx, c, r)
	if err != nil {
		return nil, err
	}
	return newSite(l, c.bucket), nil
}

func newSite(l *link, b *metapb.BucketRow) *site {
	l.bucket = b
	return &site{standby: l.standby(), Local: &standbyrpc.Local{Meta: l.meta, Row: b}, initial: b.Pair.GetState()}
}

// reloadWithWorker reads the bucket's row again, and returns the row of the pair's worker.
func (t *site) reloadWithWorker(ctx context.Context) (*metapb.WorkerRow, error) {
	if err := t.Refresh(object.WithCaller(ctx, nil)); err != nil {
		return nil, err
	}
	w, _, err := t.workerOf(ctx, &config{bucket: t.Row}, t.remote, 0)
	return w, err
}

// meet exchanges states with the other site.
func (t *site) meet(ctx context.Context) error {
	w, err := t.reloadWithWorker(ctx)
	if err != nil {
		return err
	}
	a, err := t.exchange(object.WithCaller(ctx, nil), t.Local, w)
	t.bucket = t.Row
	if err != nil {
		t.peerResponse, t.peerState = nil, nil
		t.peerLeft = errors.Is(err, errLeftPair)
		return errs.E("replication", errs.Unavailable, "cannot use the other site, %s: %s", t.remote.url(), errorText(err))
	}
	t.peerResponse, t.peerState = a, a.GetState()
	return nil
}

// set proposes a change of the bucket's pair state. It returns errs.Conflict if the role or the
// term has changed since the bucket was read.
func (t *site) set(ctx context.Context, op *metapb.SetPair) error {
	ctx, from := object.WithCaller(ctx, nil), t.State()
	op.Peer = t.peerState
	if op.Action == metapb.PairAction_PAIR_HAND_OVER {
		op.Position = &metapb.PeerPosition{Now: standbyrpc.Known(t.peerResponse.GetReport().GetPosition())}
	}
	return errs.RetryIfStale(func() error {
		err := t.Set(ctx, op)
		if !errs.Is(err, errs.StaleIAM) {
			return err
		}
		if err := t.Refresh(ctx); err != nil {
			return err
		}
		if now := t.State(); now.GetRole() != from.GetRole() || now.GetTerm() != from.GetTerm() {
			return errs.E("replication", errs.Conflict, "the role of the bucket %s has changed meanwhile; see minikv replicate status", t.Row.Name)
		}
		return err
	})
}

func (t *site) applyAction(ctx context.Context, action metapb.PairAction) error {
	return t.set(ctx, &metapb.SetPair{Action: action})
}

func (t *site) answer() *ops.PairAnswer {
	a := &ops.PairAnswer{Pair: *ops.PairOf(t.Row.Name, t.Row.Pair), URL: t.remote.url()}
	a.Changed = t.initial.GetRole() != t.State().GetRole() || t.initial.GetHandover() != t.State().GetHandover()
	if t.peerState != nil || t.peerLeft {
		a.PeerRole = pairing.RoleName(t.peerState.GetRole())
	}
	return a
}

// describePeer requests the role and the object lock setting of the remote's bucket, which also
// tests the credentials.
func (l *link) describePeer(ctx context.Context) (*standbypb.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	q := &standbypb.Request{Operation: standbypb.Operation_DESCRIBE}
	if l.bucket.Pair == nil {
		q.Source = l.source
	}
	a, err := l.standby().peer.Call(ctx, q)
	if err != nil {
		return nil, invalid("cannot use %s as the other site: %s. It must be an existing bucket of a minikv store, and the credentials need s3:ReplicateObject on it",
			l.remote.url(), errorText(err))
	}
	return a, nil
}

// AnswerDescribe serves another site's DESCRIBE request with the bucket's role and object lock
// setting. It refuses a request from the bucket itself.
func (s *Service) AnswerDescribe(b *metapb.BucketRow, q *standbypb.Request) (*standbypb.Response, error) {
	if q.Source == sourceID(b) {
		return nil, invalid("it is this bucket itself")
	}
	state := b.Pair.GetState()
	return &standbypb.Response{ObjectLock: b.ObjectLock, State: &metapb.PairState{Role: state.GetRole()}, Unbound: pairing.Unbound(state)}, nil
}

// pairWith stores the remote that is the other site of a pair, and gives the bucket its first role
// unless it already has one. For a new pair, it calls prepare before it stores anything.
func (s *Service) pairWith(ctx context.Context, q *ops.RemoteAddRequest, action metapb.PairAction, prepare func(*config, *standbypb.Response) error) (t *site, err error) {
	err = s.updateConfig(ctx, q.Bucket, func(c *config) error {
		effects := slices.Clone(standbyEffects)
		if c.bucket.Versioning != metapb.Versioning_ENABLED {
			effects = append(effects, iam.PutBucketVersioning)
		}
		// A new standby is authorized like a primary, because it sends all its objects after a switch.
		if c.bucket.Pair == nil {
			if err := s.authorizeExports(ctx, c.bucket, standbyRules.exports(), effects...); err != nil {
				return err
			}
		}
		l, err := s.newRemote(ctx, c, q)
		switch {
		case err != nil:
			return err
		case c.bucket.Origin != 0:
			return invalid("the bucket %s reads through to an origin; run minikv origin end first", q.Bucket)
		case c.bucket.Pair != nil && !isPeer(c.bucket, l.remote):
			return invalid("the bucket %s is paired with another bucket; end that with minikv replicate unpair", q.Bucket)
		case c.bucket.Pair != nil && pairing.Sends(c.bucket.Pair.State) != (action == metapb.PairAction_PAIR_PRIMARY):
			return invalid("the role of the bucket %s is %s; change it with minikv replicate switch, promote or rejoin", q.Bucket, pairing.RoleName(c.bucket.Pair.State.Role))
		case c.bucket.Pair == nil && c.uses(l.remote):
			return invalid("a replication rule sends to %s; remove it with minikv replicate rm", l.remote.url())
		}
		peer, err := l.describePeer(ctx)
		if err != nil {
			return err
		}
		if c.bucket.Pair == nil {
			if err := prepare(c, peer); err != nil {
				return err
			}
		}
		if err := s.storeRemote(ctx, c, l.remote, q.SecretKey); err != nil {
			return err
		}
		t = newSite(l, c.bucket)
		if c.bucket.Pair != nil {
			return nil
		}
		// The caller was authorized above. The service sets the role on its own behalf, so the
		// coordinator does not check whether the caller's permissions are still current.
		return t.Set(object.WithCaller(ctx, nil), &metapb.SetPair{Action: action, Remote: l.remote.Name})
	})
	return t, err
}

// enableVersioningAndLock enables versioning on the bucket of c and, if lock is true, object lock.
func (s *Service) enableVersioningAndLock(ctx context.Context, c *config, lock bool) error {
	do := func(cmd *metapb.Command) error {
		cmd.By = object.ActorOf(ctx)
		res, err := s.propose(ctx, cmd)
		if err == nil {
			c.bucket = res.GetBucket()
		}
		return err
	}
	if c.bucket.Versioning != metapb.Versioning_ENABLED {
		op := &metapb.SetVersioning{Bucket: standbyrpc.Ref(c.bucket), To: metapb.Versioning_ENABLED}
		if err := do(&metapb.Command{Op: &metapb.Command_SetVersioning{SetVersioning: op}}); err != nil {
			return err
		}
	}
	if !lock || c.bucket.ObjectLock {
		return nil
	}
	return do(&metapb.Command{Op: &metapb.Command_SetBucketLock{SetBucketLock: &metapb.SetBucketLock{Bucket: standbyrpc.Ref(c.bucket)}}})
}

func mayCreate(ctx context.Context, bucket, owner string) error {
	caller := iam.RequesterOf(ctx)
	if !caller.MayUse(bucket, owner) {
		return errs.E("replication", errs.AccessDenied, "creating the bucket %s needs %s on it", bucket, ops.RightSetBucketTarget)
	}
	return caller.Authorize(iam.Work{Bucket: &iam.Bucket{Name: bucket, Owner: owner}, Effects: []iam.Action{iam.CreateBucket}})
}

// createLocal creates a private bucket in this store.
func (s *Service) createLocal(ctx context.Context, name, owner, region string) error {
	bucket, err := object.ParseBucket(name)
	if err != nil {
		return errs.E("replication", errs.Invalid, "%q is not a valid bucket name", name)
	}
	if err := mayCreate(ctx, name, owner); err != nil {
		return err
	}
	ask := objects.Ask{Who: iam.Service, Action: iam.CreateBucket, Bucket: bucket}
	_, err = s.objects.CreateBucket(object.WithCaller(ctx, nil), ask, &metapb.CreateBucket{Owner: owner, Region: region}, nil)
	return err
}

// Standby makes an empty bucket a standby, and creates it if it is missing.
func (s *Service) Standby(ctx context.Context, q *ops.RemoteAddRequest) (*ops.PairAnswer, error) {
	primaryWaits := false
	suits := func(peer *standbypb.Response) error {
		primaryWaits = pairing.Sends(peer.State)
		if role := peer.State.GetRole(); role != metapb.PairRole_ROLE_NONE && !primaryWaits {
			return invalid("the bucket at %s cannot be the primary, because its role is %s", q.Endpoint, pairing.RoleName(role))
		}
		return nil
	}
	_, err := s.authorizedConfig(ctx, q.Bucket)
	created := errs.Is(err, errs.NoSuchBucket)
	if created {
		err = s.createStandbyBucket(ctx, q, suits)
	}
	if err != nil {
		return nil, err
	}
	t, err := s.pairWith(ctx, q, metapb.PairAction_PAIR_STANDBY, func(c *config, peer *standbypb.Response) error {
		local := &standbyrpc.Local{Meta: s.meta, Row: c.bucket}
		some, err := local.List(object.WithCaller(ctx, nil), &standbypb.Request{Limit: 1})
		if err != nil {
			return err
		}
		if len(some.GetEntries()) > 0 {
			return invalid("the bucket %s has objects or versions, and only an empty bucket can become a standby", q.Bucket)
		}
		if err := suits(peer); err != nil {
			return err
		}
		return s.enableVersioningAndLock(ctx, c, peer.ObjectLock)
	})
	if err != nil {
		return nil, err
	}
	a := t.answer()
	a.Created = created
	if primaryWaits {
		a.PeerRole = ops.RolePrimary
	}
	return a, nil
}

// createStandbyBucket creates the missing bucket of a new standby. It first authorizes the caller
// and checks the other site with suits, so that a refused request leaves no bucket behind.
func (s *Service) createStandbyBucket(ctx context.Context, q *ops.RemoteAddRequest, suits func(*standbypb.Response) error) error {
	owner := cmp.Or(ops.Viewer(ctx), s.root)
	if err := mayCreate(ctx, q.Bucket, owner); err != nil {
		return err
	}
	effects := append(slices.Clone(standbyEffects), iam.PutBucketVersioning)
	if err := s.authorizeExports(ctx, &metapb.BucketRow{Name: q.Bucket, Owner: owner}, standbyRules.exports(), effects...); err != nil {
		return err
	}
	l, err := s.newRemote(ctx, &config{bucket: &metapb.BucketRow{Name: q.Bucket}}, q)
	if err != nil {
		return err
	}
	peer, err := l.describePeer(ctx)
	if err != nil {
		return err
	}
	if err := suits(peer); err != nil {
		return err
	}
	return s.createLocal(ctx, q.Bucket, owner, s.region)
}

// Primary makes a bucket the primary of a standby that waits for one.
func (s *Service) Primary(ctx context.Context, q *ops.PrimaryRequest) (*ops.PairAnswer, error) {
	t, err := s.pairWith(ctx, &q.RemoteAddRequest, metapb.PairAction_PAIR_PRIMARY, func(c *config, peer *standbypb.Response) error {
		switch {
		case !peer.Unbound:
			return invalid("the bucket at %s is not a new standby; first run minikv replicate standby at that site", q.Endpoint)
		case c.bucket.ObjectLock && !peer.ObjectLock:
			return invalid("the bucket %s has object lock and the standby has not; enable it there", q.Bucket)
		case c.bucket.Versioning != metapb.Versioning_ENABLED && !q.EnableVersioning:
			return invalid("a primary needs versioning, which the bucket %s does not have; add --enable-versioning", q.Bucket)
		}
		return s.enableVersioningAndLock(ctx, c, false)
	})
	if err != nil {
		return nil, err
	}
	if err := t.meet(ctx); err != nil {
		return nil, err
	}
	a := t.answer()
	a.Notes = t.setupNotes(ctx)
	return a, nil
}

// ConfirmPrimary returns an error unless the site that has contacted the new standby b is the
// primary that b was set up with. It calls that primary back with the claimed pair id, which only
// the real primary knows and accepts.
func (s *Service) ConfirmPrimary(ctx context.Context, b *metapb.BucketRow, claimed *metapb.PairState) error {
	c, err := s.config(ctx, b.Name)
	if err != nil {
		return err
	}
	r, err := c.requireRemote(b.Pair.Remote)
	if err != nil {
		return err
	}
	l, err := s.link(ctx, c, r)
	if err != nil {
		return err
	}
	// The callback must end before the primary's own request times out after exchangeTimeout.
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout-time.Second)
	defer cancel()
	report, err := l.standby().local().Report(object.WithCaller(ctx, nil), nil)
	if err != nil {
		return err
	}
	stateIfAccepted := pairing.Meet(b.Pair, claimed, nil).State
	a, err := l.standby().peer.Call(ctx, &standbypb.Request{Operation: standbypb.Operation_MEET, State: stateIfAccepted, Report: report})
	switch {
	case s3client.Code(err) == standbyrpc.CodeOtherPair, err == nil && !pairing.HasID(a.State, claimed.Id):
		return errs.E("replication.ConfirmPrimary", errs.InvalidBucketState, object.ReplicaOtherPair)
	case err != nil:
		return invalid("the standby cannot reach the primary that it was set up with; minikv remote ls shows its address there")
	}
	return nil
}

const switchTimeout = time.Minute // default, if the request sets no timeout

// Switch exchanges the roles of the primary and its standby without losing a write (a planned
// failover).
func (s *Service) Switch(ctx context.Context, q *ops.SwitchRequest) (*ops.PairAnswer, error) {
	t, err := s.openSite(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	switch own := t.State(); {
	case q.Cancel && pairing.Sends(own):
		err := t.applyAction(ctx, metapb.PairAction_PAIR_STAY)
		return t.answer(), err
	case q.Cancel:
		return nil, invalid("no switch can be canceled, because the role of the bucket %s is %s; to make it the primary, run minikv replicate switch at the other site, or minikv replicate promote here",
			q.Bucket, pairing.RoleName(own.Role))
	case own.Role == pairing.Diverged:
		return nil, invalid("cannot switch the bucket %s: %s", q.Bucket, errDiverged)
	case own.Role == pairing.Standby && own.Term == 0:
		return nil, invalid("the bucket %s is the standby; run minikv replicate switch at its primary, %s", q.Bucket, t.remote.Endpoint)
	}
	timeout := time.Duration(min(q.TimeoutMs, ops.JobMax.Milliseconds())) * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(timeout, switchTimeout))
	defer cancel()
	var began time.Time
	var notes []string
	if pairing.Sends(t.State()) {
		if notes, err = t.compareBeforeSwitch(ctx, q); err != nil {
			return nil, err
		}
		if began, err = t.handOver(ctx); err != nil {
			return nil, t.abortSwitch(ctx, err)
		}
	}
	if err := t.awaitNewPrimary(ctx); err != nil {
		return nil, errs.E("replication.Switch", errs.Unavailable, "the bucket %s is read-only here, and the other site has not confirmed that it is the primary: %s. "+
			"Run minikv replicate switch again, or take the bucket back with minikv replicate promote", q.Bucket, errorText(err))
	}
	a := t.answer()
	a.Notes = notes
	if !began.IsZero() {
		a.ReadOnlyMs = time.Since(began).Milliseconds()
	}
	return a, nil
}

// compareBeforeSwitch returns notes on the differences between the sites. It refuses a switch that
// would weaken the bucket's protection, unless that is accepted or the switch has begun.
func (t *site) compareBeforeSwitch(ctx context.Context, q *ops.SwitchRequest) (notes []string, _ error) {
	if t.State().Role != pairing.Primary {
		return nil, nil
	}
	if err := t.meet(ctx); err != nil {
		return nil, t.abortSwitch(ctx, err)
	}
	if t.State().Role == pairing.Primary && !q.AcceptLoss {
		if err := t.checkProtection(ctx); err != nil {
			return nil, err
		}
	}
	return t.setupNotes(ctx), nil
}

// awaitNewPrimary returns an error unless the other site confirms its role. While the handover is
// pending, it repeats a failed exchange until ctx ends.
func (t *site) awaitNewPrimary(ctx context.Context) error {
	for {
		err := t.meet(ctx)
		if err == nil {
			return checkRoles(t.Row, &standbypb.Response{State: t.peerState})
		}
		if !t.State().GetHandover() || throttle.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// handOver makes a primary the standby, and returns the time at which it began to refuse writes. It
// first lets the worker catch up while clients can still write, to keep the read-only period short.
func (t *site) handOver(ctx context.Context) (began time.Time, err error) {
	if t.State().Role == pairing.Primary {
		if err := t.catchUp(ctx); err != nil {
			return began, err
		}
	}
	began = time.Now()
	if err := t.applyAction(ctx, metapb.PairAction_PAIR_LEAVE); err != nil {
		return began, err
	}
	for {
		if err := t.catchUp(ctx); err != nil {
			return began, err
		}
		// If the standby has elected a leader since the last exchange, it has a new timeline that is not
		// checked yet. The handover is then refused, and the loop retries it.
		err := t.applyAction(ctx, metapb.PairAction_PAIR_HAND_OVER)
		if !object.RefusalOf(err).Unchecked || throttle.Sleep(ctx, pollEvery) != nil {
			return began, err
		}
	}
}

// catchUp waits until the standby is complete and has all changes that were made before the call.
func (t *site) catchUp(ctx context.Context) error {
	w, err := t.reloadWithWorker(ctx)
	for head, first := w.GetHead(), true; err == nil; first = false {
		walking := walkPending(w)
		if why := pairing.Obstacle(w); why != "" && !walking {
			return invalid("%s", why)
		}
		if sent := !walking && object.PositionNumber(w.Position) >= head; sent || first {
			if err := t.meet(ctx); err != nil {
				return err
			}
			if err := checkRoles(t.Row, &standbypb.Response{State: t.peerState}); err != nil {
				return invalid("%s", err)
			}
			if sent && len(t.peerState.Behind) == 0 {
				return nil
			}
		}
		if throttle.Sleep(ctx, pollEvery/2) != nil {
			return errs.E("replication.Switch", errs.Unavailable, "the standby has not caught up in time; see minikv replicate status, or raise --timeout")
		}
		w, err = t.reloadWithWorker(ctx)
	}
	return err
}

// abortSwitch lets a primary accept writes again after a switch has failed, and returns an error
// that explains the failure.
func (t *site) abortSwitch(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	_, err := t.reloadWithWorker(ctx)
	if err == nil && t.State().GetRole() == pairing.Leaving {
		err = t.applyAction(ctx, metapb.PairAction_PAIR_STAY)
	}
	outcome := "It is still the primary"
	if err != nil || t.State().GetRole() != pairing.Primary {
		outcome = "See minikv replicate status for its role"
	}
	return errs.E("replication.Switch", errs.KindOf(cause), "cannot switch the bucket %s: %s. %s", t.Row.Name, errorText(cause), outcome)
}

// Promote makes a bucket the primary without the cooperation of the other site (an unplanned
// failover), and without a cut.
func (s *Service) Promote(ctx context.Context, q *ops.PromoteRequest) (*ops.PairAnswer, error) {
	t, err := s.openSite(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	if pairing.Unbound(t.State()) {
		return nil, invalid("the bucket %s has never had a primary; make it writable with minikv replicate unpair", q.Bucket)
	}
	// The exchange is skipped after a recent timeout. Otherwise, promoting many buckets would wait for
	// one timeout per bucket.
	if !t.recentlyTimedOut() {
		_ = t.meet(ctx) // the other site is expected to be down
	}
	switch own := t.State(); {
	case object.Cutting(t.Row) && q.Force:
		return t.abandonCut(ctx)
	case object.Cutting(t.Row):
		return nil, invalid("the cut of the bucket %s is running; wait for it with minikv replicate promote %[1]s, or abandon it with --force", q.Bucket)
	case pairing.Sends(own):
		err := t.applyAction(ctx, metapb.PairAction_PAIR_STAY)
		return t.answer(), err
	case q.Force:
	case pairing.Sends(t.peerState) && own.GetRole() == pairing.Diverged:
		return nil, invalid("%s is the primary; run minikv replicate rejoin here. With --force this site takes over, and the other one must rejoin", t.remote.url())
	case pairing.Sends(t.peerState):
		return nil, invalid("the primary, %s, is running; run minikv replicate switch there, which loses no write, or add --force", t.remote.url())
	case own.GetRole() == pairing.Diverged:
		return nil, invalid("the bucket %s has diverged or was restored from a backup, so the other site may have newer objects; promote that one, or add --force", q.Bucket)
	case len(own.GetBehind()) > 0:
		return nil, invalid("the standby %s has not got all existing objects yet; add --force to promote it as it is", q.Bucket)
	}
	w, err := t.reloadWithWorker(ctx)
	if err != nil {
		return nil, err
	}
	var completeMs int64
	if t.State().GetRole() == pairing.Standby {
		completeMs = cmp.Or(completeUpTo(t.Row, t.peerResponse), w.Replication.GetCompleteMs())
	}
	if err := t.applyAction(ctx, metapb.PairAction_PAIR_PROMOTE); err != nil {
		return nil, err
	}
	if t.peerState != nil {
		// This exchange makes the old primary stop accepting writes immediately. If it fails, the
		// worker's next exchange has the same effect.
		_ = t.meet(ctx)
	}
	a := t.answer()
	a.CompleteMs = completeMs
	a.Notes = leftOutNotes(w.Replication.GetLeftOutHere(), "this site")
	return a, nil
}

// Unpair turns a primary or standby into an ordinary bucket that keeps all its objects, and removes
// the pair's remote.
func (s *Service) Unpair(ctx context.Context, q *ops.UnpairRequest) (*ops.PairAnswer, error) {
	a := &ops.PairAnswer{Pair: *ops.PairOf(q.Bucket, nil), Changed: true}
	name := ""
	err := s.updateConfig(ctx, q.Bucket, func(c *config) error {
		if p := c.bucket.Pair; p != nil {
			name = p.Remote
			local := &standbyrpc.Local{Meta: s.meta, Row: c.bucket}
			if err := local.Set(object.WithCaller(ctx, nil), &metapb.SetPair{Action: metapb.PairAction_PAIR_END}); err != nil {
				return err
			}
			c.bucket = local.Row
		}
		r := c.remote(name)
		if r == nil {
			return invalid("the bucket %s is neither a primary nor a standby", q.Bucket)
		}
		a.URL, c.remotes = r.url(), slices.DeleteFunc(c.remotes, func(o *remote) bool { return o == r })
		return s.storeRemotes(ctx, c)
	})
	return a, err
}
