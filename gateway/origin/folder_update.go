package origin

// An update brings in what MinIO has written since the takeover. It compares the folder and the
// store with the inventory, and changes only the keys that minikv's clients have left alone.

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// FolderUpdate holds the arguments of UpdateFromFolder.
type FolderUpdate struct {
	ops.OriginUpdateRequest
	Report func(ops.OriginFinding) error
	// TakeOver updates the identities, and takes the new buckets over.
	TakeOver func(ctx context.Context, from *miniofolder.Deployment, buckets []string) ([]ops.OriginFinding, error)
}

type update struct {
	FolderUpdate
	s      *Store
	from   *miniofolder.Deployment
	totals ops.OriginUpdated
}

var errMinIORuns = errs.E("origin", errs.Conflict, "MinIO has written to its folder during the update: stop it, and repeat the command")

// UpdateFromFolder plans or applies an update. It can be interrupted and repeated.
func (s *Store) UpdateFromFolder(ctx context.Context, q FolderUpdate) (*ops.OriginUpdated, error) {
	from, err := s.folder.deployment()
	if err != nil {
		return nil, errs.WrapKind("origin", errs.InvalidRequest, err)
	}
	if err := s.folder.takeTurn(ctx); err != nil {
		return nil, err
	}
	defer func() { <-s.folder.turn }()
	u := &update{FolderUpdate: q, s: s, from: from}
	began := s.lastWrite()
	if err := u.run(ctx); err != nil {
		return nil, err
	}
	if s.lastWrite() != began {
		return nil, errMinIORuns
	}
	u.totals.Accepted = q.Apply && (u.totals.Kept == 0 || slices.Contains(q.AcceptLoss, LostChanges))
	if !u.totals.Accepted {
		return &u.totals, nil
	}
	s.scheduleSweep()
	return &u.totals, s.acceptLastWrite(ctx, began)
}

func (u *update) report(f ops.OriginFinding) error {
	if f.Kind == ops.FoundKept {
		u.totals.Kept++
	} else {
		u.totals.Changes++
	}
	return u.Report(f)
}

func (u *update) keep(name, reason string) error {
	return u.report(ops.OriginFinding{Kind: ops.FoundKept, Name: name, Text: reason})
}

func (u *update) run(ctx context.Context) error {
	buckets, err := u.from.Buckets()
	if err != nil {
		return err
	}
	var added []string
	for _, name := range buckets {
		isNew, err := u.updateBucket(ctx, name)
		if err != nil {
			return errs.Wrap("bucket "+name, err)
		}
		if isNew {
			added = append(added, name)
		}
	}
	if err := u.nameRemovedBuckets(ctx, buckets); err != nil {
		return err
	}
	found, err := u.TakeOver(ctx, u.from, added)
	if err != nil {
		return err
	}
	for _, f := range found {
		if err := u.report(f); err != nil {
			return err
		}
	}
	return nil
}

const goneFromFolder = "it is gone from MinIO's folder; delete it yourself if that was meant"

// nameRemovedBuckets names the buckets that came from the folder, and are not among present.
func (u *update) nameRemovedBuckets(ctx context.Context, present []string) error {
	return u.s.eachBucket(ctx, func(b *metapb.BucketRow) error {
		if _, found := slices.BinarySearch(present, b.Name); found {
			return nil
		}
		f := &folderBucket{s: u.s, row: b}
		if at, err := f.stage(ctx); at == notListed {
			return err
		}
		return u.keep(b.Name, goneFromFolder)
	})
}

// updateBucket reports whether the bucket is new, and otherwise updates its keys.
func (u *update) updateBucket(ctx context.Context, name string) (isNew bool, err error) {
	settings, err := u.from.Settings(name)
	if err != nil {
		return false, u.keep(name, errs.Plain(err))
	}
	f, err := u.s.counterpart(ctx, name)
	if err != nil {
		return false, err
	}
	if f == nil {
		return u.checkNewBucket(ctx, name, settings)
	}
	if u.from.SettingsChanged(name).UnixMilli() > f.row.CreatedMs {
		if err := u.keep(name, "MinIO has stored the bucket's settings again; minikv keeps its own, so compare them"); err != nil {
			return false, err
		}
	}
	at, err := f.stage(ctx)
	if err != nil {
		return false, err
	}
	exposes, err := u.hasOtherPublicPolicy(ctx, name, settings)
	if err != nil {
		return false, err
	}
	b := &bucketUpdate{u, f, at, exposes}
	if err := f.eachPage(ctx, func(page []folderKey) error { return b.updateKeys(ctx, page) }); err != nil {
		return false, err
	}
	return false, b.nameRemoved(ctx)
}

// hasOtherPublicPolicy reports whether a bucket admits visitors by a policy that MinIO's lacks.
func (u *update) hasOtherPublicPolicy(ctx context.Context, name string, onMinIO *miniofolder.Settings) (bool, error) {
	set, err := u.s.objects.Documents(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(name)})
	if err != nil || set["policy"] == nil {
		return false, err
	}
	text := minioadmin.TranslateBucketPolicy(set["policy"].AppendXML(nil)) // It may have been set since.
	return minioadmin.AdmitsVisitors(text) && !minioadmin.IsTranslationOf(onMinIO.Policy, text), nil
}

// checkNewBucket reports whether a bucket that the store lacks is new, instead of deleted.
func (u *update) checkNewBucket(ctx context.Context, name string, settings *miniofolder.Settings) (bool, error) {
	recorded, err := u.s.inventoryValue(ctx, inventoryPrefix(name))
	if err != nil {
		return false, err
	}
	_, badName := object.ParseBucket(name)
	if recorded == nil && badName == nil && settings.Created.UnixMilli() > u.s.Layout().GetCluster().GetCreatedMs() {
		return true, nil
	}
	return false, u.keep(name, "the bucket was deleted in minikv, or could not be taken over")
}

type bucketUpdate struct {
	*update
	f       *folderBucket
	at      stage
	exposes bool // visitors may be able to read objects that are private on MinIO
}

// A conflict is the reason why a key keeps its state in the store.
type conflict string

func (c conflict) Error() string { return string(c) }

const (
	errChangedHere conflict = "it was changed, locked or deleted in minikv"
	errNoBaseline  conflict = "minikv has no record of whether its clients have changed it"
	errNotNewer    conflict = "MinIO has changed a lock, or removed or replaced a version that minikv keeps"
	errWouldExpose conflict = "the bucket's public policy is not MinIO's: delete that policy or set MinIO's, and repeat the command"
)

func (b *bucketUpdate) updateKeys(ctx context.Context, page []folderKey) error {
	for _, k := range page {
		if !k.known && b.f.row.Origin != 0 { // The folder still serves it.
			continue
		}
		err := b.updateKey(ctx, k.Key)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errs.Is(err, errs.Precondition) {
			err = errChangedHere
		}
		if err == nil {
			continue
		}
		if !isConflict(err) {
			return errs.Wrap("key "+k.Name, err)
		}
		if err := b.keep(b.f.inventoryName(k.Name), errs.Plain(err)); err != nil {
			return err
		}
	}
	if !b.Apply || b.f.row.Origin == 0 {
		return nil
	}
	return b.f.takeInventory(ctx, page, b.at)
}

// isConflict reports whether err concerns only one key, and a retry would meet it again.
func isConflict(err error) bool {
	switch errs.KindOf(err) {
	case errs.Invalid, errs.InvalidRequest, errs.InvalidBucketState, errs.AccessDenied, errs.BadDigest:
		return true
	}
	return errors.As(err, new(conflict)) || errors.As(err, new(*miniofolder.Loss))
}

func (b *bucketUpdate) updateKey(ctx context.Context, k *miniofolder.Key) error {
	base, err := b.f.baseline(ctx, k.Name)
	if err != nil || b.f.isAsTakenOver(k, base, b.at) {
		return err
	}
	if lost := rows.Losses(k); len(lost) > 0 {
		return lost[0]
	}
	unlock, err := b.f.lockKey(ctx, k.Name)
	if err != nil {
		return err
	}
	defer unlock()
	local, err := b.f.localVersions(ctx, k.Name)
	if err != nil {
		return err
	}
	switch target := baselineOf(k); {
	case bytes.Equal(object.Fingerprint(local...), target.folder): // An import or an interrupted update has copied it.
		return b.record(ctx, k.Name, target)
	case b.at == notListed:
		return errNoBaseline
	case base.folder == nil && len(local) == 0:
		return b.addKey(ctx, k)
	case !isUntouched(local, rowsOf(k), base):
		return errChangedHere
	}
	return b.changeKey(ctx, k, local, base)
}

func (b *bucketUpdate) record(ctx context.Context, key string, base baseline) error {
	if !b.Apply {
		return nil
	}
	return b.s.writeInventory(ctx, b.f.entry(key, base))
}

func (b *bucketUpdate) addKey(ctx context.Context, k *miniofolder.Key) error {
	if b.f.row.Origin != 0 { // It is known, although it has no version.
		return errChangedHere
	}
	if b.f.predatesTakeover(k) {
		return errNoBaseline
	}
	if err := b.importVersions(ctx, k.Name, k.Versions, nil); err != nil {
		return err
	}
	if err := b.record(ctx, k.Name, baselineOf(k)); err != nil {
		return err
	}
	return b.report(ops.OriginFinding{Kind: ops.FoundNew, Name: b.f.inventoryName(k.Name)})
}

// importVersions writes versions, which are sorted newest first; see objects.ImportRequest.After.
func (b *bucketUpdate) importVersions(ctx context.Context, key string, versions []*miniofolder.Version, after []byte) error {
	q := objects.ImportRequest{Bucket: b.f.row.Name, Key: key, Origin: b.f.row.Origin, After: after}
	for _, v := range slices.Backward(versions) {
		if v.UUID != nil && b.f.row.Versioning == metapb.Versioning_UNVERSIONED {
			return conflict("it has versions: enable versioning for the bucket, and repeat the command")
		}
		if b.exposes && !v.DeleteMarker {
			return errWouldExpose
		}
		described, _ := rows.Describe(v)
		q.Versions = append(q.Versions, described)
	}
	if !b.Apply {
		return nil
	}
	err := b.s.objects.ImportKey(ctx, q)
	if err != nil { // An unfinished key would refuse the writes of clients.
		return errors.Join(err, b.s.objects.DiscardImport(b.s.ctx, q.Bucket, key))
	}
	return nil
}

// isUntouched reports whether the local versions are those of the baseline, apart from newer ones
// that an interrupted update has copied from the folder.
func isUntouched(local, inFolder []*metapb.ObjectRow, base baseline) bool {
	for ; len(local) > 0; local = local[1:] {
		if bytes.Equal(object.Fingerprint(local...), base.store) {
			return true
		}
		if !slices.ContainsFunc(inFolder, func(v *metapb.ObjectRow) bool { return sameVersion(v, local[0]) }) {
			return false
		}
	}
	return false
}

func sameVersion(a, b *metapb.ObjectRow) bool {
	return bytes.Equal(object.Fingerprint(a), object.Fingerprint(b))
}

// changeKey copies the newer versions and the tags of a key whose versions in the store are local.
func (b *bucketUpdate) changeKey(ctx context.Context, k *miniofolder.Key, local []*metapb.ObjectRow, base baseline) (err error) {
	before := object.Fingerprint(local...)
	for _, v := range slices.Backward(k.Versions) {
		if local, err = b.changeVersion(ctx, k.Name, v, local); err != nil {
			return err
		}
	}
	base.store = object.Fingerprint(local...)
	inStep := bytes.Equal(base.store, baselineOf(k).folder)
	if inStep {
		base.folder = base.store
	}
	if err := b.record(ctx, k.Name, base); err != nil {
		return err
	}
	if !bytes.Equal(base.store, before) {
		if err := b.report(ops.OriginFinding{Kind: ops.FoundChanged, Name: b.f.inventoryName(k.Name)}); err != nil {
			return err
		}
	}
	if !inStep {
		return errNotNewer
	}
	return nil
}

// changeVersion returns the versions that the store then has, unless a client has written too.
func (b *bucketUpdate) changeVersion(ctx context.Context, key string, v *miniofolder.Version, local []*metapb.ObjectRow) ([]*metapb.ObjectRow, error) {
	described, _ := rows.Describe(v)
	row := described.Row
	hasItsID := func(l *metapb.ObjectRow) bool { return object.VersionID(l) == idOf(v) }
	i := slices.IndexFunc(local, hasItsID)
	if i >= 0 && local[i].ModifiedMs == row.ModifiedMs {
		return local, b.changeTags(ctx, key, local[i], row.Tags)
	}
	idIsFree := i < 0 || row.NullVersion
	if !idIsFree || row.ModifiedMs < local[0].ModifiedMs {
		return local, nil
	}
	err := b.importVersions(ctx, key, []*miniofolder.Version{v}, object.Fingerprint(local[0]))
	return slices.Insert(slices.DeleteFunc(local, hasItsID), 0, row), err
}

// changeTags sets the tags of a local version, and of its row.
func (b *bucketUpdate) changeTags(ctx context.Context, key string, row *metapb.ObjectRow, tags []*metapb.Pair) error {
	old := proto.CloneOf(row)
	row.Tags = tags
	if !b.Apply || sameVersion(old, row) {
		return nil
	}
	op := &metapb.PutTags{Bucket: refTo(b.f.row), Key: key, Version: object.VersionID(old), Tags: tags, Seen: object.Seen(old)}
	_, err := b.s.Metadata.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_PutTags{PutTags: op}})
	return err
}

// nameRemoved names the objects whose files are gone. The folder does not show whether MinIO has
// deleted them, so they stay.
func (b *bucketUpdate) nameRemoved(ctx context.Context) error {
	return b.s.eachInventoryPage(ctx, inventoryPrefix(b.f.row.Name), func(keys []string) error {
		for _, key := range keys {
			if err := b.nameIfRemoved(ctx, key); err != nil {
				return err
			}
		}
		return nil
	})
}

func (b *bucketUpdate) nameIfRemoved(ctx context.Context, key string) error {
	k, err := b.f.lookup(key)
	if err != nil || k.Exists() {
		return err
	}
	local, err := b.s.localVersion(ctx, b.f.row.Name, key, "")
	switch {
	case err != nil:
		return err
	case local.Row == nil && !local.Known && b.f.row.Origin != 0:
		b.f.noteMissing()
		return b.keep(b.f.inventoryName(key), lossOfFiles.Reason)
	case local.Row == nil || local.Row.DeleteMarker || b.from.IsMoved():
		return nil
	}
	return b.keep(b.f.inventoryName(key), goneFromFolder)
}
