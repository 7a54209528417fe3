package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A worker that replicates a bucket has a ReplicationState in its row. Changes that it could not
// send yet, although its position has passed them, are parked as ParkedRows. A walk is a pass over
// all keys of the bucket that compares them with the remote.

// The two kinds of rows in tableParked.
const (
	parkedRetried = 'p'
	parkedSkipped = 's'
)

// Limits of the replication commands.
const (
	parkedBytesMax      = 8 << 10 // total of a ParkedRow's key, change, version and error
	skipsMax            = 1000
	replicationRulesMax = 1000
)

func parkedPrefix(w *metapb.WorkerRow, kind ...byte) []byte {
	return append(appendEscaped(tableKey(tableParked, w.BucketId), w.Name), kind...)
}

func parkedOfKey(w *metapb.WorkerRow, key string) []byte {
	return appendEscaped(parkedPrefix(w, parkedRetried), key)
}

func parkedKey(w *metapb.WorkerRow, p *metapb.ParkedRow) []byte {
	return binary.BigEndian.AppendUint64(parkedOfKey(w, p.GetKey()), p.GetNumber())
}

func skippedKey(w *metapb.WorkerRow, key string) []byte {
	return append(parkedPrefix(w, parkedSkipped), key...)
}

// dropParked removes the ParkedRows of a worker, or only those of one kind. It bypasses the
// transaction, so the command must not be refused afterward.
func (t *txn) dropParked(w *metapb.WorkerRow, kind ...byte) error {
	all := parkedPrefix(w, kind...)
	return t.b.DeleteRange(all, prefixEnd(all))
}

// replicator returns the row of a bucket's replication worker, with a non-nil Replication.
func (t *txn) replicator(bucket []byte, name string) (*metapb.WorkerRow, error) {
	w, err := t.bucketWorker(bucket, name)
	if _, replicates := object.RemoteOf(name); err != nil || !replicates {
		return nil, cmp.Or(err, refuse(errs.Invalid, "worker %q does not replicate", name))
	}
	if w.Replication == nil {
		w.Replication = &metapb.ReplicationState{Created: t.index}
	}
	return w, nil
}

// checkReplication refuses invalid replication rules, and the combination of replication rules with
// an origin. It runs before the command changes anything.
func checkReplication(b *metapb.BucketRow, op *metapb.SetBucketConfig) error {
	rules := op.Replication.GetRules()
	switch {
	case op.Origin && b.Replicates, len(rules) > 0 && b.Origin != 0:
		return refuse(errs.InvalidBucketState, "a bucket cannot have both an origin and replication rules")
	case len(rules) > replicationRulesMax:
		return refuse(errs.LimitExceeded, "a bucket has at most %d replication rules", replicationRulesMax)
	}
	for _, r := range rules {
		if op.Workers.GetKind() != object.Replicator || !slices.Contains(op.Workers.Names, r.Remote) {
			return refuse(errs.Invalid, "the remote %q of a replication rule has no worker", r.Remote)
		}
	}
	return nil
}

// noteReplication updates the flags in b and the rules of its workers after a document with remotes
// or replication rules was set. The workers must exist already. The caller stores b.
func (t *txn) noteReplication(b *metapb.BucketRow, op *metapb.SetBucketConfig) error {
	if op.Remotes {
		b.HasRemotes = len(op.Document) > 0
	}
	if op.Replication == nil {
		return nil
	}
	b.Replicates = len(op.Replication.Rules) > 0
	for _, remote := range op.Workers.GetNames() {
		rules := slices.DeleteFunc(slices.Clone(op.Replication.Rules), func(r *metapb.RuleSelector) bool { return r.Remote != remote })
		if len(rules) == 0 {
			continue
		}
		w, err := t.replicator(b.Id, object.ReplicatorOf(remote))
		if err != nil {
			return err
		}
		t.startRules(w, rules)
		if err := t.store(workerKey(b.Id, w.Name), w); err != nil {
			return err
		}
	}
	return nil
}

// startRules records the stamp from which each replication rule of a worker covers new versions. If
// a rule newly covers existing objects, it starts a walk.
func (t *txn) startRules(w *metapb.WorkerRow, rules []*metapb.RuleSelector) {
	old := map[uint64]*metapb.RuleStart{}
	for _, r := range w.Replication.Rules {
		old[r.Selector] = r
	}
	walk := false
	w.Replication.Rules = nil
	for _, r := range rules {
		start := old[r.Selector]
		if start == nil {
			start = &metapb.RuleStart{Selector: r.Selector, Stamp: t.version()}
		}
		if r.Existing && len(start.Stamp) > 0 {
			start, walk = &metapb.RuleStart{Selector: r.Selector}, true
		}
		w.Replication.Rules = append(w.Replication.Rules, start)
	}
	if walk {
		t.startWalk(w, false, false)
	}
}

// startWalk starts a replication walk over all keys, and resets the count of omitted objects. It
// replaces a running walk, without inheriting its permission to overwrite or delete. The caller
// stores w.
//
// A deep walk of a standby omits the damaged versions that it cannot replace, and so may the retry
// of a key that it has parked. Only another deep walk can count them again, so a deep walk is
// followed by a deep one until it ends with nothing omitted or parked.
func (t *txn) startWalk(w *metapb.WorkerRow, overwrite, delete bool) {
	s := w.Replication
	ofPair := len(s.Rules) == 0
	deep := ofPair && pairing.NeedsDeepWalk(w)
	s.DeepWalkDue = false
	s.Walk = &metapb.ReplicationWalk{Id: t.index, Overwrite: overwrite, Delete: delete, Deep: deep, StartedMs: t.now()}
	s.Missed = w.LostTotal + w.Skipped
	s.Omitted = 0
	s.OmittedKey, s.OmittedReason = "", ""
	s.OtherKey, s.OtherKeyName = 0, ""
	s.Lacks = nil
}

// lacksMax limits ReplicationState.lacks. Further findings are only logged.
const lacksMax = 16

// noteProgress adds the progress that a replication worker's gateway reports to the worker's row.
func (t *txn) noteProgress(w *metapb.WorkerRow, p *metapb.ReplicationProgress) error {
	if p == nil {
		return nil
	}
	if max(len(p.OmittedKey), len(p.OmittedReason), len(p.Cursor), len(p.OtherKeyName)) > workerTextMax {
		return refuse(errs.Invalid, "the keys and reasons of a worker have at most %d bytes", workerTextMax)
	}
	if w.Replication == nil {
		w.Replication = &metapb.ReplicationState{Created: t.index}
	}
	s := w.Replication
	s.SentObjects += p.SentObjects
	s.SentBytes += p.SentBytes
	s.Omitted += p.Omitted
	if p.Omitted > 0 {
		s.OmittedKey, s.OmittedReason = p.OmittedKey, p.OmittedReason
	}
	s.OtherKey += p.OtherKey
	if p.OtherKey > 0 {
		s.OtherKeyName = p.OtherKeyName
	}
	for _, lack := range p.Lacks {
		if len(s.Lacks) < lacksMax && len(lack) <= workerTextMax && !slices.Contains(s.Lacks, lack) {
			s.Lacks = append(s.Lacks, lack)
		}
	}
	s.CompleteMs = cmp.Or(p.CompleteMs, s.CompleteMs)
	if err := t.noteCompletePoint(w, p.Complete); err != nil {
		return err
	}
	if object.Walking(w) && s.Walk.Id == p.Walk {
		s.Walk.Cursor, s.Walk.Examined = p.Cursor, p.Examined
		if p.WalkEnded {
			s.Walk.Cursor, s.Walk.EndedMs = "", max(1, t.now())
		}
	}
	return holdStandbyPositions(s, p.Held)
}

// holdStandbyPositions records the log positions at which a standby has confirmed the changes that
// this command counts as delivered.
func holdStandbyPositions(s *metapb.ReplicationState, positions []*metapb.LogPosition) error {
	if len(positions) <= pairing.HeldMax {
		positions = pairing.Hold(s.Held, positions...)
	}
	if len(positions) > pairing.HeldMax {
		return refuse(errs.LimitExceeded, "the standby has answered from more than %d timelines since the last exchange", pairing.HeldMax)
	}
	s.Held = positions
	return nil
}

// parkChange stores, updates or removes a parked change on behalf of the gateway that holds a
// replication worker.
func (t *txn) parkChange(op *metapb.ParkChange) error {
	w, p := new(metapb.WorkerRow), op.Row
	if _, err := t.load(workerKey(op.BucketId, op.Worker), w); err != nil {
		return err
	}
	if w.Node == "" || w.Turn != op.Turn {
		return refuse(errs.Conflict, "turn %d of worker %q is over", op.Turn, op.Worker)
	}
	w, err := t.replicator(op.BucketId, op.Worker)
	if err != nil {
		return err
	}
	if p.GetKey() == "" || len(p.Key)+len(p.Change)+len(p.Version)+len(p.Error) > parkedBytesMax {
		return refuse(errs.Invalid, "a parked change has a key, and at most %d bytes", parkedBytesMax)
	}
	at, old := parkedKey(w, p), new(metapb.ParkedRow)
	found, err := t.load(at, old)
	if err != nil {
		return err
	}
	switch s := w.Replication; {
	// If the row is not found, an operator has skipped the change.
	case !found && (op.Delivered || op.Retried):
		return nil
	case op.Delivered:
		s.Parked--
		t.remove(at)
		if err := holdStandbyPositions(s, op.Held); err != nil {
			return err
		}
	case op.Retried:
		old.Error = p.Error
		return t.store(at, old)
	case !found && s.Parked >= object.ParkedMax:
		return refuse(errs.LimitExceeded, "%d changes are parked, which is the limit: see minikv replicate status", s.Parked)
	default:
		if !found {
			s.Parked++
			old.SinceMs = t.now()
		}
		old.Key = p.Key
		old.Number = p.Number
		old.Change = p.Change
		old.Version = p.Version
		if p.Error != "" {
			old.Error = p.Error
		}
		if err := t.store(at, old); err != nil {
			return err
		}
	}
	return t.store(workerKey(w.BucketId, w.Name), w)
}

// updateReplication applies an operator's request to a replication worker: to skip parked changes,
// to accept omitted objects, or to start a walk.
func (t *txn) updateReplication(op *metapb.UpdateReplication, res *metapb.Result) error {
	w, err := t.replicator(op.BucketId, op.Worker)
	switch {
	case err != nil:
		return err
	case len(op.Skip) > skipsMax:
		return refuse(errs.LimitExceeded, "at most %d changes are skipped at once", skipsMax)
	case op.Walk && w.Restored:
		return refuse(errs.InvalidRequest, "the store was restored from a backup: run minikv replicate resume first")
	}
	s := w.Replication
	for _, p := range op.Skip {
		at, row := parkedKey(w, p), new(metapb.ParkedRow)
		if found, err := t.load(at, row); err != nil {
			return err
		} else if !found {
			continue
		}
		// A skipped change is not retried. Its row stays, under another key, as a record.
		t.remove(at)
		s.Parked--
		s.Skipped++
		row.Change = nil
		row.Skipped = true
		if err := t.store(skippedKey(w, row.Key), row); err != nil {
			return err
		}
	}
	if op.AcceptOmitted {
		s.Omitted = 0
		s.OmittedKey, s.OmittedReason = "", ""
		s.LeftOutHere = nil
	}
	if op.Walk {
		t.startWalk(w, op.Resync, op.Resync && op.Delete)
		if op.Resync && op.Deep {
			s.Walk.Deep = true
		}
	}
	// A resync covers all keys, including those with skipped changes.
	if op.Walk && op.Resync {
		for _, r := range s.Rules {
			r.Stamp = nil
		}
		s.Skipped = 0
		if err := t.dropParked(w, parkedSkipped); err != nil {
			return err
		}
	}
	res.Value = &metapb.Result_Worker{Worker: w}
	if err := t.wakeWorkers(w.BucketId); err != nil {
		return err
	}
	return t.store(workerKey(w.BucketId, w.Name), w)
}

// checkReplicated refuses the expiry of a version that a remote may still need. Apply does not know
// the filters of the replication rules, so it also refuses for objects that no rule covers.
func (e *expiry) checkReplicated(key string, o *metapb.ObjectRow) (err error) {
	if !e.b.Feed {
		return nil
	}
	if e.workers == nil {
		if e.workers, err = workersOf(e.t.b, e.b.Id); err != nil {
			return err
		}
	}
	for _, w := range e.workers {
		if _, replicates := object.RemoteOf(w.Name); !replicates {
			continue
		}
		held := object.Unsent(w, key, o)
		if !held && w.Replication.GetParked() > 0 {
			if held, err = e.t.hasPrefix(parkedOfKey(w, key)); err != nil {
				return err
			}
		}
		if held {
			return refuse(errs.Conflict, "it is not replicated yet")
		}
	}
	return nil
}

// replication returns the replication workers of a bucket, a page of their parked changes, and this
// store's log position.
func (v *view) replication(q *metapb.ReplicationQuery) (*metapb.ReplicationAnswer, error) {
	position, lost, err := v.position(q.Positions)
	a := &metapb.ReplicationAnswer{Position: position, Lost: lost}
	if err != nil || len(q.BucketId) != bucketIDLen {
		return a, err
	}
	all, err := workersOf(v.s, q.BucketId)
	if err != nil {
		return a, err
	}
	for _, w := range all {
		_, replicates := object.RemoteOf(w.Name)
		asked := q.Worker == "" || q.Worker == w.Name
		if !replicates || !asked {
			continue
		}
		a.Workers = append(a.Workers, w)
		if err := v.describeLag(w); err != nil {
			return a, err
		}
		if err := readParked(v.s, w, q, a); err != nil {
			return a, err
		}
	}
	return a, nil
}

// readParked adds to a the page of a worker's parked and skipped changes that q selects.
func readParked(r kv.Reader, w *metapb.WorkerRow, q *metapb.ReplicationQuery, a *metapb.ReplicationAnswer) error {
	left := min(q.Limit, skipsMax)
	add := func(_, value []byte) (bool, error) {
		if left == 0 {
			a.Truncated = true
			return false, nil
		}
		row := new(metapb.ParkedRow)
		err := decodeRow(value, row)
		row.Worker = w.Name
		a.Parked = append(a.Parked, row)
		left--
		return true, err
	}
	switch all := parkedPrefix(w, parkedRetried); {
	case left == 0 || w.Replication.GetParked()+w.Replication.GetSkipped() == 0:
		return nil
	case q.Key != "":
		if err := scanTable(r, parkedOfKey(w, q.Key), add); err != nil {
			return err
		}
		skipped := skippedKey(w, q.Key)
		return scan(r, skipped, append(bytes.Clone(skipped), 0), add)
	case q.After != "":
		return scan(r, prefixEnd(parkedOfKey(w, q.After)), prefixEnd(all), add)
	default:
		return scanTable(r, all, add)
	}
}
