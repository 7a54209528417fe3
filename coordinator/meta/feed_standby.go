package meta

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A standby stores the versions of its primary under their original IDs, so a version ID is not
// always a stamp of this store's log. Only the tables of versions use that ID. Inline bytes, the
// mover's queue and the history use ObjectRow.Stored, the stamp at which the version arrived.

// saveVersionsMax bounds the versions of one SaveVersions.
const saveVersionsMax = 100

func laneKey(bucket []byte, lane uint32) []byte {
	return append(tableKey(tableLanes, bucket), byte(lane))
}

func (t *txn) clearLanes(b *metapb.BucketRow) {
	for lane := range uint32(object.ReplicaLanes) {
		t.remove(laneKey(b.Id, lane))
	}
}

// checkPairRole refuses a command that the bucket's role in a pair does not allow. Only the primary
// may write to a standby, and nobody may write to a leaving or diverged bucket.
func (t *txn) checkPairRole(b *metapb.BucketRow, ref *metapb.BucketRef) error {
	r, own := t.c.Replica, b.Pair.GetState()
	switch {
	case r == nil && ref == metacmd.Of(t.c).Bucket:
		return checkWritable(b)
	case r == nil:
	case !metacmd.Of(t.c).FromPrimary:
		return refuse(errs.Invalid, "a primary does not send this command")
	case !pairing.HasID(own, r.Pair):
		return refuse(errs.InvalidBucketState, object.ReplicaOtherPair)
	case own.Role != pairing.Standby || own.Term != r.Term || !bytes.Equal(own.Token, r.Token):
		return refuse(errs.InvalidBucketState, object.ReplicaOtherTerm)
	}
	return nil
}

func checkWritable(b *metapb.BucketRow) error {
	switch why := object.ReadOnly(b); {
	case why == "":
		return nil
	case object.Cutting(b):
		return refuse(errs.Unavailable, "%s", why)
	default:
		return refuse(errs.AccessDenied, "%s", why)
	}
}

// setVersionID gives a new row a version ID other than the stamp of the current operation, and
// records that stamp in Stored and Since.
func (t *txn) setVersionID(row *metapb.ObjectRow, version []byte) {
	if row.Inline {
		row.InlineOf = inlineOf(row)
	}
	row.Stored, row.Since = t.version(), t.version()
	row.Version = version
}

// addTerm puts the bucket's term into the ID of a new version, so that the version sorts above all
// versions that either site of the pair has written in earlier terms.
func (t *txn) addTerm(b *metapb.BucketRow, row *metapb.ObjectRow) {
	if b.Term > 0 {
		t.setVersionID(row, object.WithTerm(row.Version, b.Term))
	}
}

// noteAmended records in row when a primary changed the version, so that a rejoin can tell whether
// the other site has received the change.
func (t *txn) noteAmended(b *metapb.BucketRow, row *metapb.ObjectRow) {
	if b.Pair != nil {
		row.Amended = object.WithTerm(t.version(), b.Term)
	}
}

// acceptPrimaryRequest validates a request from the primary, and records it as the newest of its
// lane. It refuses a request that is not newer than the last one. It returns the primary's
// description of the version, and where this store has that version.
func (t *txn) acceptPrimaryRequest(b *metapb.BucketRow, key string) (v *metapb.ReplicaVersion, p versionPlace, err error) {
	r := t.c.Replica
	switch v = r.GetVersion(); {
	case !validReplicaVersion(v, r.GetTerm()) || r.Lane >= object.ReplicaLanes:
		return nil, p, refuse(errs.Invalid, "the request of the primary has no valid version or lane")
	case v.Lock != nil && !b.ObjectLock:
		return nil, p, refuse(errs.InvalidRequest, "the version has an object lock, and object lock is off in the standby")
	case v.Lock.GetMode() > object.Compliance || v.Lock.GetHold() > object.HoldOff:
		return nil, p, refuse(errs.Invalid, "the lock is of a kind that is not known")
	}
	if replicasRaiseLevel.at(t.c.Level) {
		if err := t.announceLevel(); err != nil {
			return nil, p, err
		}
	}
	if err := t.holdPrimaryPosition(b, r); err != nil {
		return nil, p, err
	}
	last := new(metapb.LaneRow)
	if _, err := t.load(laneKey(b.Id, r.Lane), last); err != nil {
		return nil, p, err
	}
	// A delayed request must not undo a later one.
	if cmp.Or(cmp.Compare(r.Term, last.Term), cmp.Compare(r.Turn, last.Turn), cmp.Compare(r.Number, last.Number)) <= 0 {
		return nil, p, refuse(errs.InvalidBucketState, object.ReplicaLate)
	}
	if err := checkKey(key); err != nil {
		return nil, p, err
	}
	newest := &metapb.LaneRow{Term: r.Term, Turn: r.Turn, Number: r.Number}
	if err := t.store(laneKey(b.Id, r.Lane), newest); err != nil {
		return nil, p, err
	}
	p, err = placeByID(t, b, key, v.Version)
	return v, p, err
}

// validReplicaVersion reports whether a primary in the given term can have sent the IDs in v.
func validReplicaVersion(v *metapb.ReplicaVersion, term uint32) bool {
	if len(v.GetVersion()) != versionLen {
		return false
	}
	validID := object.TermOf(v.Version) <= term && !object.AtOrigin(&metapb.ObjectRow{Version: v.Version})
	validAmended := len(v.Amended) == 0 || len(v.Amended) == versionLen
	validUUID := len(v.Uuid) == 0 || (len(v.Uuid) == object.UUIDLen && !v.NullVersion)
	return validID && validAmended && validUUID
}

// holdPrimaryPosition stores the log position from which the primary has sent a request. It refuses
// a request from a timeline that the sites have not checked in an exchange, because a rolled-back
// primary reuses version IDs. It also refuses a request that was meant for an earlier timeline of
// this store, because the lanes that would reject it as late may have been rolled back.
func (t *txn) holdPrimaryPosition(b *metapb.BucketRow, r *metapb.Replica) error {
	if !t.follows(holdsPrimaryPosition) {
		return nil
	}
	w, err := t.replicator(b.Id, object.ReplicatorOf(b.Pair.GetRemote()))
	switch {
	case err != nil:
		return err
	case !pairing.Checked(w.Replication.Held, r.Position), r.Position != nil && r.StandbyTimeline != t.m.timeline.Id:
		return refuse(errs.InvalidBucketState, object.ReplicaUnchecked)
	case r.Position == nil:
		return nil
	}
	w.Replication.Held = pairing.Hold(w.Replication.Held, r.Position)
	return t.store(workerKey(b.Id, w.Name), w)
}

// publishReplica publishes an object that the primary has sent. If the standby has the version
// already and the request does not replace it, publishReplica refuses with errs.Precondition. The
// gateway then abandons the new data and amends the version instead.
func (t *txn) publishReplica(b *metapb.BucketRow, key string, row *metapb.ObjectRow) error {
	v, p, err := t.acceptPrimaryRequest(b, key)
	switch {
	case err != nil:
		return err
	case v.DeleteMarker || len(v.Etag) != etagLen:
		return refuse(errs.Invalid, "an object needs an ETag of %d bytes", etagLen)
	case p.row != nil && !t.c.Replica.Replace:
		return refuse(errs.Precondition, "the standby has the version already")
	case p.row != nil:
		if err := t.pop(b, key, p, false); err != nil {
			return err
		}
	}
	t.setVersionID(row, v.Version)
	row.Etag, row.EtagParts = v.Etag, v.EtagParts
	row.OpaqueEtag = v.OpaqueEtag
	row.Checksum = v.Checksum
	row.Tags = v.Tags
	row.Lock = v.Lock
	row.ExpiresMs = v.ExpiresMs
	if v.Split {
		row.Parts = 0
	}
	t.countWritten(0, rowBytesWritten(key, row))
	t.noteWrittenRow(b, key, row)
	if row.Staged {
		if err := t.stage(b, key, row); err != nil {
			return err
		}
	}
	return t.addReplica(b, key, row, v)
}

// addReplica inserts a version from the primary among the versions of its key. A null version
// replaces the key's existing null version, and an imported one any version with its UUID.
func (t *txn) addReplica(b *metapb.BucketRow, key string, row *metapb.ObjectRow, v *metapb.ReplicaVersion) error {
	row.ModifiedMs, row.ReplacedMs = v.ModifiedMs, v.ReplacedMs
	row.Amended = v.Amended
	row.NullVersion = v.NullVersion
	row.Uuid = v.Uuid
	if row.NullVersion || len(row.Uuid) > 0 {
		p, err := findVersion(t, b, key, versionName{null: row.NullVersion, uuid: row.Uuid})
		if err != nil {
			return err
		}
		if p.row != nil {
			if err := t.pop(b, key, p, false); err != nil {
				return err
			}
		}
	}
	return t.addByID(b, key, row)
}

func (t *txn) addByID(b *metapb.BucketRow, key string, row *metapb.ObjectRow) error {
	cur, err := t.current(b.Id, key)
	if err != nil {
		return err
	}
	s, err := stackOf(t, b.Id, key)
	if err != nil {
		return err
	}
	t.markCurrent(b, row)
	_, err = t.insertVersion(b, key, s, row, cur)
	return err
}

// amendReplica applies the primary's tags, lock and storage class to a version of the standby, or
// removes the version. It also adds a delete marker that the standby lacks.
func (t *txn) amendReplica(op *metapb.AmendReplica) error {
	b, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	v, p, err := t.acceptPrimaryRequest(b, op.Key)
	switch {
	case err != nil:
		return err
	case op.Remove && p.row == nil:
		return t.recordNeverArrived(b, op.Key, v)
	case op.Remove && op.KeepLocked:
		return t.pop(b, op.Key, p, false)
	case op.Remove:
		// The primary must have lifted the legal hold, or it could not have removed the version.
		if p.row.Lock.GetHold() == object.HoldOn {
			p.row.Lock.Hold = object.HoldOff
		}
		return t.pop(b, op.Key, p, op.Bypass)
	case p.row == nil && v.DeleteMarker:
		marker := &metapb.ObjectRow{DeleteMarker: true, Owner: b.Owner}
		t.setVersionID(marker, v.Version)
		return t.addReplica(b, op.Key, marker, v)
	case p.row == nil:
		return refuse(errs.NoSuchKey, "the standby lacks the version")
	case p.row.DeleteMarker:
		return nil
	}
	return t.amendObject(b, op, p, v)
}

// amendObject gives a standby's version the lock, storage class and tags that it has at the
// primary. The change feed gets at most one record, for the first difference found.
func (t *txn) amendObject(b *metapb.BucketRow, op *metapb.AmendReplica, p versionPlace, v *metapb.ReplicaVersion) error {
	row, was := p.row, proto.CloneOf(p.row)
	if err := t.applyPrimaryLock(row, v.Lock, op.Bypass); err != nil {
		return err
	}
	if row.Attributes.GetStorageClass() != v.StorageClass {
		row.Attributes = cmp.Or(row.Attributes, new(metapb.Attributes))
		row.Attributes.StorageClass = v.StorageClass
	}
	row.Tags, row.Amended = v.Tags, v.Amended
	kind := metapb.ChangeKind_CHANGE_TRANSITION
	switch {
	case !pairing.SameTags(was, row):
		kind = metapb.ChangeKind_CHANGE_PUT_TAGS
		if len(row.Tags) == 0 {
			kind = metapb.ChangeKind_CHANGE_DELETE_TAGS
		}
		if p.top {
			if err := t.addToHistory(b, op.Key, pastCurrent, was, false); err != nil {
				return err
			}
			t.markCurrent(b, row)
			t.noteWriter(b)
		}
	case was.Lock.GetHold() != row.Lock.GetHold():
		kind = metapb.ChangeKind_CHANGE_LEGAL_HOLD
	case !proto.Equal(was.Lock, row.Lock):
		kind = metapb.ChangeKind_CHANGE_RETENTION
	case was.Attributes.GetStorageClass() == v.StorageClass:
		return t.store(p.rowKey, row)
	}
	if err := t.store(p.rowKey, row); err != nil {
		return err
	}
	return t.recordChange(b, kind, op.Key, row, p.top)
}

// applyPrimaryLock gives a version the lock that it has at the primary. An active COMPLIANCE
// retention is never weakened. It stays, and minikv replicate verify reports the difference.
func (t *txn) applyPrimaryLock(row *metapb.ObjectRow, to *metapb.Lock, bypass bool) error {
	old := effectiveLock(t.m.cluster, row)
	if proto.Equal(old, to) {
		return nil
	}
	if weaker := to.GetMode() < old.GetMode() || to.GetUntilMs() < old.GetUntilMs(); weaker && t.retentionActive(old, bypass) {
		if old.Mode == object.Governance {
			return refuse(errs.AccessDenied, "%s", object.Locked)
		}
		to = &metapb.Lock{Mode: old.Mode, UntilMs: old.UntilMs, Hold: to.GetHold()}
	}
	row.Lock = to
	row.LockClockMs, row.LockAheadMs = 0, 0
	return nil
}

// saveVersions copies versions of a diverged bucket to another bucket, so that a rejoin does not
// lose them. It skips versions that the other bucket has already.
func (t *txn) saveVersions(op *metapb.SaveVersions) error {
	from, err := t.bucket(op.From)
	if err != nil {
		return err
	}
	b, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	hasRemote := b.Pair != nil || b.Replicates || b.Origin != 0
	switch {
	case len(op.Versions) > saveVersionsMax:
		return refuse(errs.Invalid, "%d versions; at most %d are saved at once", len(op.Versions), saveVersionsMax)
	case from.Pair.GetState().GetRole() != pairing.Diverged:
		return refuse(errs.InvalidBucketState, "bucket %q has not diverged", from.Name)
	case b.Owner != from.Owner || b.Versioning != metapb.Versioning_ENABLED || hasRemote:
		return refuse(errs.InvalidBucketState, "bucket %q must have the owner of %q and versioning, and neither replication nor an origin", b.Name, from.Name)
	}
	if term := min(from.Pair.State.Term+1, object.TermMax); b.Term < term {
		b = proto.CloneOf(b)
		b.Term = term
		if err := t.storeBucket(b); err != nil {
			return err
		}
	}
	for i, v := range op.Versions {
		t.op = uint16(i)
		if err := t.saveVersion(from, b, v); err != nil {
			return err
		}
	}
	return nil
}

// saveVersion adds a version of the bucket from to b under the same ID, sharing its data. The copy
// belongs to the owner of b, and has no lock, ACL or time to live.
func (t *txn) saveVersion(from, b *metapb.BucketRow, v *metapb.VersionRef) error {
	source, err := placeByID(t, from, v.Key, v.Version)
	if err != nil || source.row == nil {
		return cmp.Or(err, refuse(errs.NoSuchKey, "key %q has no version %x", v.Key, v.Version))
	}
	if there, err := placeByID(t, b, v.Key, v.Version); err != nil || there.row != nil {
		return err
	}
	null, err := findVersion(t, b, v.Key, versionName{null: true})
	if err != nil {
		return err
	}
	row := source.row
	// A key has at most one version with each UUID, and one null version.
	if taken, err := hasUUID(t, b.Id, v.Key, row.Uuid); err != nil {
		return err
	} else if taken {
		row.Uuid = nil
	}
	row.NullVersion = row.NullVersion && null.row == nil
	clearLock(row)
	row.Acl = nil
	row.Owner = b.Owner
	row.ExpiresMs = 0
	row.Staged = false // both rows share the inline bytes, which are not moved
	t.setVersionID(row, row.Version)
	if err := t.addBody(row); err != nil {
		return err
	}
	return t.addByID(b, v.Key, row)
}
