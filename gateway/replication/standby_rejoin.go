package replication

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// Limits of a rejoin.
const (
	saveBatchSize  = 100     // versions that one command saves
	answeredMax    = 1000    // lost writes that the response lists
	reportBytesMax = 8 << 20 // size at which a new report object is started
)

// reportPrefix is the key prefix of a rejoin's report, in the bucket that holds the saved versions.
const reportPrefix = ".minikv-rejoin/"

// rejoin finds the writes of a diverged bucket that the new primary lacks, and saves them in
// another bucket. The diverged bucket does not change during the rejoin, and nothing is removed
// from it until it has become a standby.
type rejoin struct {
	*site
	request *ops.RejoinRequest
	notify  ops.Progress
	result  ops.RejoinAnswer
	// delivered is the stamp (log position) up to which the new primary has received all changes of
	// this site's term. It is nil if that is unknown.
	delivered []byte
	// imported has the keys whose import ended after that stamp. Their older versions were not sent
	// either, although they may have earlier stamps.
	imported map[string]bool
	leftOut  *metapb.LeftOut // what a deep walk of this site has left out at the new primary

	key        string // key of the last examined version
	superseded bool   // true if the new primary has written a newer version of key

	savedIn       *metapb.BucketRow // bucket for the saved versions; nil until there is something to save
	unsaved       []*metapb.VersionRef
	report        bytes.Buffer
	reportObjects int // number of report objects that were stored
}

// Rejoin makes a diverged bucket the standby of the other site, after saving the writes that the
// other site lacks.
func (s *Service) Rejoin(ctx context.Context, q *ops.RejoinRequest, notify ops.Progress) (*ops.RejoinAnswer, error) {
	t, err := s.openSite(ctx, q.Bucket)
	if err != nil {
		return nil, err
	}
	effects := standbyEffects
	if q.DryRun {
		effects = nil
	}
	// A rejoin lists and copies versions, so the caller must be allowed to read them.
	if err := s.authorizeExports(ctx, t.Row, standbyRules.exports(), effects...); err != nil {
		return nil, err
	}
	if _, err := object.ParseBucket(q.SaveIn); q.SaveIn != "" && (err != nil || q.SaveIn == q.Bucket) {
		return nil, invalid("%q is not a valid name for another bucket", q.SaveIn)
	}
	r := &rejoin{site: t, request: q, notify: notify, result: ops.RejoinAnswer{Writes: []ops.LostWrite{}}}
	if !pairing.Unbound(t.State()) {
		err = t.meet(ctx)
	}
	switch {
	case t.State().GetRole() == pairing.Standby: // an earlier run has already completed the rejoin
	case err != nil:
		return nil, err
	case t.State().GetRole() != pairing.Diverged && q.IfDiverged:
	case t.State().GetRole() != pairing.Diverged:
		return nil, invalid("the bucket %s is the primary and has not diverged; run minikv replicate rejoin at the other site", q.Bucket)
	case t.peerState.Role != pairing.Primary:
		return nil, invalid("the role of %s is %s; first make one of the sites the primary with minikv replicate promote", t.remote.url(), pairing.RoleName(t.peerState.Role))
	default:
		if err := r.run(ctx); err != nil {
			return nil, err
		}
	}
	r.result.PairAnswer = *t.answer()
	r.result.Notes = leftOutNotes(r.leftOut, t.remote.url())
	return &r.result, nil
}

// run compares all versions of both sites, saves the lost writes, and only then makes the bucket a
// standby.
func (r *rejoin) run(ctx context.Context) error {
	w, err := r.reloadWithWorker(ctx)
	if err != nil {
		return err
	}
	own, state := r.State(), w.GetReplication()
	r.leftOut = pairing.LeftOutThere(own, w)
	// The worker's position tells what the new primary has received only if that site took over
	// directly from this one, and the worker has left no gaps before the position.
	directSuccessor := r.wasCompletePrimary() && r.peerState.Term == own.Term+1 && !r.peerState.Partial
	noGaps := !walkPending(w) && state.GetParked()+state.GetSkipped() == 0
	if directSuccessor && noGaps {
		r.delivered = object.PositionStamp(w.Position)
		if err := r.findUnsentImports(ctx, w); err != nil {
			return err
		}
	}
	reported := time.Now()
	err = standbyrpc.Merge(object.WithCaller(ctx, nil), r.Local, r.peer, standbyrpc.Range{}, func(v standbyrpc.Version) (bool, error) {
		r.result.Examined++
		if time.Since(reported) >= progressEvery {
			reported = time.Now()
			if r.notify(ops.RejoinEvent{Examined: r.result.Examined}) != nil {
				return false, errs.E("replication.Rejoin", errs.Canceled, "the client has gone")
			}
		}
		return true, r.examine(ctx, v)
	})
	if err != nil && errs.KindOf(err) == errs.Other {
		err = errs.E("replication.Rejoin", errs.Unavailable, "cannot compare with %s: %s", r.remote.url(), errorText(err))
	}
	if err != nil || r.request.DryRun {
		return err
	}
	if err := r.saveVersions(ctx); err != nil {
		return err
	}
	if err := r.saveReport(ctx); err != nil {
		return err
	}
	if err := r.set(ctx, &metapb.SetPair{Action: metapb.PairAction_PAIR_REJOIN, SavedIn: r.savedIn.GetName()}); err != nil {
		return err
	}
	// This exchange lets the primary begin its walk immediately. If it fails, the worker's next
	// exchange has the same effect.
	_ = r.meet(ctx)
	return nil
}

// unsentImportsMax bounds rejoin.imported. Beyond it, no version counts as certainly delivered.
const unsentImportsMax = 100_000

// findUnsentImports fills r.imported from the changes that the worker w has not sent.
func (r *rejoin) findUnsentImports(ctx context.Context, w *metapb.WorkerRow) error {
	r.imported = map[string]bool{}
	q := &metapb.ChangesQuery{BucketId: r.Row.Id, Worker: w.Name, Limit: pageSize}
	for page, err := range metaquery.ChangePages(ctx, r.read, q) {
		if err != nil {
			return err
		}
		for _, c := range page.GetChanges() {
			if c.OlderVersions > 0 {
				r.imported[c.Key] = true
			}
		}
		if len(r.imported) >= unsentImportsMax {
			r.delivered = nil
			break
		}
	}
	return nil
}

// wasCompletePrimary reports whether this site was the primary of its term, and had all versions
// that earlier primaries had delivered.
func (r *rejoin) wasCompletePrimary() bool {
	return pairing.Owns(r.Row.Pair, r.State().Term) && !r.State().Partial
}

// wasDelivered reports whether the new primary has certainly received a local version in its
// current form.
func (r *rejoin) wasDelivered(row *metapb.ObjectRow) bool {
	if r.delivered == nil {
		return false
	}
	sendable := row.Seal.GetKind() != object.SealedByCustomer && r.omitReason(row, standbyRules[0]) == ""
	if !sendable {
		return false
	}
	last := pairing.LastChange(row)
	return object.TermOf(last) < r.State().Term || bytes.Compare(object.WithTerm(last, 0), r.delivered) <= 0
}

// lostWriteKind returns the kind of the local write to a version that did not reach the new
// primary, or "" if there is no such write.
func (r *rejoin) lostWriteKind(v standbyrpc.Version) string {
	// After a rollback, the two sites can have different objects with the same version id.
	reused := v.Here != nil && v.There != nil && pairing.Differs(v.Here, v.There) == pairing.OtherContent
	switch {
	case v.Here == nil:
		if r.wasCompletePrimary() && object.TermOf(pairing.LastChange(v.There)) <= r.State().Term {
			return ops.LostDeleteVersion
		}
	case r.wasDelivered(v.Here) && !reused && !r.imported[v.Key]:
	case (v.There == nil || reused) && v.Here.DeleteMarker:
		return ops.LostDelete
	case v.There == nil || reused:
		return ops.LostPut
	case len(v.Here.Amended) == 0 || bytes.Equal(v.Here.Amended, v.There.Amended):
	case !pairing.SameTags(v.Here, v.There):
		return ops.LostTags
	case pairing.Differs(v.Here, v.There) == "lock":
		return ops.LostLock
	}
	return ""
}

// examine checks one version of the merged listings. If the version is a lost write, examine
// reports it and, unless this is a dry run, queues it to be saved.
func (r *rejoin) examine(ctx context.Context, v standbyrpc.Version) error {
	row := v.Row()
	if v.Key != r.key { // the newest version of a key is listed first
		r.key = v.Key
		r.superseded = v.Here == nil && object.TermOf(row.Version) > r.State().Term
	}
	kind := r.lostWriteKind(v)
	if kind == "" {
		return nil
	}
	onlyHere := kind == ops.LostPut || kind == ops.LostDelete
	lost := ops.LostWrite{
		Key: v.Key, Version: object.VersionID(row), Kind: kind, Size: row.Size, ModifiedMs: row.ModifiedMs,
		Superseded: r.superseded,
		Stays:      onlyHere && (isLocked(row.Lock) || r.omitReason(row, standbyRules[0]) != ""),
	}
	if r.delivered == nil && v.Here != nil {
		r.result.Unsure = true // the new primary may have received the version, and changed it since
	}
	r.result.Lost++
	if len(r.result.Writes) < answeredMax {
		r.result.Writes = append(r.result.Writes, lost)
	}
	if err := r.notify(ops.RejoinEvent{Write: &lost, Examined: r.result.Examined}); err != nil || r.request.DryRun {
		return err
	}
	if err := json.NewEncoder(&r.report).Encode(lost); err != nil {
		return err
	}
	if v.Here != nil {
		r.unsaved = append(r.unsaved, &metapb.VersionRef{Key: v.Key, Version: row.Version})
	}
	if len(r.unsaved) == saveBatchSize {
		if err := r.saveVersions(ctx); err != nil {
			return err
		}
	}
	if r.report.Len() >= reportBytesMax {
		return r.saveReport(ctx)
	}
	return nil
}

// openSaveBucket finds or creates the bucket for the saved versions.
func (r *rejoin) openSaveBucket(ctx context.Context) error {
	if r.savedIn != nil {
		return nil
	}
	suffix := fmt.Sprintf("-diverged-%d", r.State().Term)
	stem := r.Row.Name[:min(len(r.Row.Name), 63-len(suffix))]
	name := cmp.Or(r.request.SaveIn, strings.TrimRight(stem, ".-")+suffix)
	c, err := r.authorizedConfig(ctx, name)
	if errs.Is(err, errs.NoSuchBucket) {
		if err := r.createLocal(ctx, name, r.Row.Owner, r.Row.Region); err != nil {
			return r.saveError(name, err)
		}
		c, err = r.authorizedConfig(ctx, name)
	}
	if err != nil {
		return r.saveError(name, err)
	}
	if err := r.claimSaveBucket(ctx, c); err != nil {
		return r.saveError(name, err)
	}
	r.savedIn = c.bucket
	return nil
}

// claimSaveBucket checks that a bucket can safely hold the saved versions: they must not hide other
// objects, become readable for other users, or expire. It stores a marker object, so that a
// repeated rejoin accepts the bucket although it is no longer empty.
func (r *rejoin) claimSaveBucket(ctx context.Context, c *config) error {
	b := c.bucket
	a, err := metaquery.GetConfig(ctx, r.read, &metapb.GetConfigQuery{Bucket: b.Name, Names: []string{"policy", "acl", "lifecycle"}})
	switch docs := a.GetDocuments(); {
	case err != nil:
		return err
	case b.Owner != r.Row.Owner:
		return invalid("it belongs to another account")
	case b.Pair != nil || b.Replicates || b.Origin != 0:
		return invalid("it has replication or an origin")
	case len(docs) > 0:
		return invalid("its %s configuration would apply to them", docs[0].Name)
	}
	work := iam.Work{Bucket: &iam.Bucket{Name: b.Name, Owner: b.Owner}, Effects: []iam.Action{iam.PutObject, iam.PutBucketVersioning}}
	if err := iam.RequesterOf(ctx).Authorize(work); err != nil {
		return err
	}
	has := func(prefix string) (bool, error) {
		q := &metapb.ListVersionsQuery{Bucket: b.Name, Prefix: prefix, Limit: 1}
		a, err := r.read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
		return len(a.GetListVersions().GetEntries()) > 0, err
	}
	mark := fmt.Sprintf("%sfrom/%s/term-%d.txt", reportPrefix, r.Row.Name, r.State().Term)
	if marked, err := has(mark); err != nil {
		return err
	} else if marked {
		return r.enableVersioningAndLock(ctx, c, false)
	}
	if used, err := has(""); err != nil || used {
		return cmp.Or(err, invalid("it is not empty"))
	}
	if err := r.enableVersioningAndLock(ctx, c, false); err != nil {
		return err
	}
	text := fmt.Sprintf("minikv replicate rejoin saves writes of the bucket %s here.\n", r.Row.Name)
	return r.put(ctx, b.Name, mark, "text/plain", bytes.NewBufferString(text))
}

// put stores a report object or the marker object in the bucket for the saved versions.
func (r *rejoin) put(ctx context.Context, bucket, key, contentType string, data *bytes.Buffer) error {
	ctx = object.WithCaller(ctx, nil)
	ask := objects.Ask{Who: iam.OriginService, Action: iam.PutObject, Bucket: object.Bucket(bucket), Key: object.Key(key)}
	permit, err := r.objects.Allow(ctx, ask)
	if err != nil {
		return err
	}
	_, err = r.objects.Put(ctx, objects.PutRequest{
		Permit: permit, Body: objects.Body{Reader: data, Size: int64(data.Len())}, Attributes: &metapb.Attributes{ContentType: contentType},
	})
	return err
}

func (r *rejoin) saveError(bucket string, err error) error {
	if err == nil {
		return nil
	}
	return errs.E("replication.Rejoin", errs.KindOf(err), "cannot save the writes in the bucket %s: %s. Nothing was removed; "+
		"run minikv replicate rejoin again, or name a new bucket with --save-in", bucket, errorText(err))
}

func (r *rejoin) saveVersions(ctx context.Context) error {
	if len(r.unsaved) == 0 {
		return nil
	}
	if err := r.openSaveBucket(ctx); err != nil {
		return err
	}
	op := &metapb.SaveVersions{From: standbyrpc.Ref(r.Row), Bucket: standbyrpc.Ref(r.savedIn), Versions: r.unsaved}
	_, err := r.propose(ctx, &metapb.Command{Op: &metapb.Command_SaveVersions{SaveVersions: op}})
	r.unsaved = nil
	return r.saveError(r.savedIn.Name, err)
}

// saveReport stores the buffered list of lost writes next to the saved versions, so that it remains
// available after the rejoin.
func (r *rejoin) saveReport(ctx context.Context) error {
	if r.report.Len() == 0 {
		return nil
	}
	if err := r.openSaveBucket(ctx); err != nil {
		return err
	}
	r.reportObjects++
	err := r.put(ctx, r.savedIn.Name, fmt.Sprintf("%s%06d.jsonl", reportPrefix, r.reportObjects), "application/jsonl", &r.report)
	r.report.Reset()
	return r.saveError(r.savedIn.Name, err)
}
