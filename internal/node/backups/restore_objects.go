package backups

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/minio/sha256-simd"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/proto/metapb"
)

// restoresAtOnce is the number of objects that are copied at the same time.
const restoresAtOnce = 8

// ObjectRestorer copies objects from a backup into the running store, through a gateway.
type ObjectRestorer struct {
	Open    func(context.Context) (*backuprepo.Repository, error)
	View    func() (ViewOptions, error)
	Objects *objects.Objects
	Read    metaquery.ReadFunc // reads the metadata of the running store

	busy sync.Mutex // guards the scratch directory
}

// Restore implements ops.RepoRestore.
func (o *ObjectRestorer) Restore(ctx context.Context, q *ops.RepoRestoreRequest, progress ops.Progress) (_ *ops.RepoRestoreAnswer, err error) {
	if _, err := object.ParseBucket(q.Bucket); err != nil {
		return nil, err
	}
	if q.ToBucket == "" && q.ToKey != "" {
		return nil, errs.E("", errs.Invalid, "to_key needs to_bucket")
	}
	if !o.busy.TryLock() {
		return nil, errs.E("", errs.Conflict, "this node is already restoring objects from a backup: wait until that has ended")
	}
	defer o.busy.Unlock()
	r, err := o.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	m, err := Select(ctx, r, q.Backup)
	if err != nil {
		return nil, err
	}
	options, err := o.View()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, options.FS.RemoveAll(options.Scratch)) }()
	view, err := OpenView(ctx, r, m, options)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	job := &objectRestore{RepoRestoreRequest: *q, store: o, view: view, progress: progress}
	job.answer.Backup, job.answer.DryRun = describe(&m.Backup), q.DryRun
	if err := job.run(ctx); err != nil {
		return nil, err
	}
	return &job.answer, nil
}

// objectRestore is the state of one request.
type objectRestore struct {
	ops.RepoRestoreRequest
	store *ObjectRestorer
	view  *View
	// target is the bucket whose owner was checked. Nothing is written to another one of its name.
	target *metapb.BucketRow

	mu       sync.Mutex // guards the fields below
	progress ops.Progress
	answer   ops.RepoRestoreAnswer
}

// restoredObject is an object of the backup, with the key that it gets.
type restoredObject struct {
	key, toKey string
	row        *metapb.ObjectRow
}

func (j *objectRestore) run(ctx context.Context) error {
	if j.ToBucket == "" {
		j.ToBucket, j.ToKey = j.Bucket, j.Key
	}
	if err := j.checkAccounts(ctx); err != nil {
		return err
	}
	if !j.Overwrite && !j.DryRun {
		if err := j.each(ctx, j.countConflict); err != nil || j.answer.Conflicts > 0 {
			return err
		}
	}
	return j.each(ctx, j.restore)
}

// checkAccounts keeps the objects within their account, and sets j.target.
func (j *objectRestore) checkAccounts(ctx context.Context) error {
	source, err := metaquery.GetBucket(ctx, j.view.gateway.Origins.Read, j.Bucket)
	if errs.Is(err, errs.NoSuchBucket) {
		return errs.E("", errs.NoSuchBucket, "the backup %s has no bucket %s", j.answer.Backup.ID, j.Bucket)
	}
	if err != nil {
		return err
	}
	if source.Owner != j.view.reader.CanonicalID && !j.AllAccounts {
		return errs.E("", errs.AccessDenied, "the bucket %s belongs to another account: add --all-accounts", j.Bucket)
	}
	j.target, err = metaquery.GetBucket(ctx, j.store.Read, j.ToBucket)
	if errs.Is(err, errs.NoSuchBucket) {
		return errs.E("", errs.NoSuchBucket, "the store has no bucket %s: create it in the account that owned %s", j.ToBucket, j.Bucket)
	}
	if err == nil && j.target.Owner != source.Owner {
		return errs.E("", errs.AccessDenied, "the bucket %s belongs to another account than %s did in the backup", j.ToBucket, j.Bucket)
	}
	return err
}

// each calls do for the objects that the request selects, several at a time.
func (j *objectRestore) each(ctx context.Context, do func(context.Context, restoredObject) error) error {
	if j.Key != "" && !strings.HasSuffix(j.Key, "/") {
		one, err := j.view.gateway.Objects.Stat(ctx, j.askBackup(iam.GetObject, j.Key), objects.GetRequest{})
		if err != nil {
			return err
		}
		if exists(one.Row) {
			q := &metapb.ListObjectsQuery{Prefix: j.Key + "/", Limit: 1}
			folder, err := j.view.gateway.Objects.List(ctx, j.askBackup(iam.ListBucket, ""), q)
			if err != nil {
				return err
			}
			j.answer.FolderLeft = len(folder.Entries) > 0
			return do(ctx, restoredObject{j.Key, j.keyOfOnlyObject(), one.Row})
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(restoresAtOnce)
	listErr := j.eachInFolder(ctx, func(o restoredObject) { group.Go(func() error { return do(ctx, o) }) })
	firstErr := group.Wait()
	return cmp.Or(firstErr, listErr)
}

func (j *objectRestore) keyOfOnlyObject() string {
	if j.ToKey == asFolder(j.ToKey) {
		return j.ToKey + path.Base(j.Key)
	}
	return j.ToKey
}

func asFolder(key string) string {
	if key == "" || strings.HasSuffix(key, "/") {
		return key
	}
	return key + "/"
}

func (j *objectRestore) eachInFolder(ctx context.Context, do func(restoredObject)) error {
	folder, toFolder := asFolder(j.Key), asFolder(j.ToKey)
	for after := ""; ; {
		q := &metapb.ListObjectsQuery{Prefix: folder, After: after, Limit: 1000}
		page, err := j.view.gateway.Objects.List(ctx, j.askBackup(iam.ListBucket, ""), q)
		if err != nil {
			return err
		}
		if after == "" && len(page.Entries) == 0 && !page.Truncated {
			return errs.E("", errs.NoSuchKey, "the backup %s has no object in %s/%s: see minikv repo list for others", j.answer.Backup.ID, j.Bucket, j.Key)
		}
		for _, e := range page.Entries {
			after = e.Key
			if toKey := toFolder + e.Key[len(folder):]; toKey != "" { // The marker of a folder has no place at the top of a bucket.
				do(restoredObject{e.Key, toKey, e.Row})
			}
		}
		if !page.Truncated || ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

func (j *objectRestore) askBackup(action iam.Action, key string) objects.Ask {
	return objects.Ask{Who: j.view.reader, Action: action, Bucket: object.Bucket(j.Bucket), Key: object.Key(key)}
}

func exists(row *metapb.ObjectRow) bool { return row != nil && !row.DeleteMarker }

// compare reports whether the target has the object o, or another one in its place.
func (j *objectRestore) compare(ctx context.Context, o restoredObject) (same, other bool, _ error) {
	q := &metapb.GetObjectQuery{Bucket: j.ToBucket, Key: o.toKey}
	a, err := j.store.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}})
	now := a.GetGetObject().GetRow()
	if err != nil || !exists(now) {
		return false, false, err
	}
	sameTags := slices.EqualFunc(now.Tags, o.row.Tags, func(a, b *metapb.Pair) bool { return proto.Equal(a, b) })
	asEncrypted := o.row.Seal == nil || now.Seal != nil
	if now.Size != o.row.Size || !sameTags || !asEncrypted || !proto.Equal(now.Attributes, o.row.Attributes) {
		return false, true, nil
	}
	same = objects.RowETag(now) == objects.RowETag(o.row)
	if !same && (object.HidesMD5(now.Seal) || object.HidesMD5(o.row.Seal)) { // Such an ETag says nothing about the data.
		same = j.hasSameData(ctx, o)
	}
	return same, !same, ctx.Err()
}

// hasSameData reads o and the object in its place, and reports whether both are intact and equal.
func (j *objectRestore) hasSameData(ctx context.Context, o restoredObject) bool {
	ask := objects.Ask{Who: iam.ReplicationService, Action: iam.GetObject, Bucket: object.Bucket(j.ToBucket), Key: object.Key(o.toKey)}
	now := digestOfObject(ctx, j.store.Objects, ask)
	return now != nil && bytes.Equal(now, digestOfObject(ctx, j.view.gateway.Objects, j.askBackup(iam.GetObject, o.key)))
}

// digestOfObject returns the SHA-256 of an object's data, or nil if that cannot be read.
func digestOfObject(ctx context.Context, from *objects.Objects, ask objects.Ask) []byte {
	whole := func(obj *objects.Object) (offset, size uint64, _ error) {
		if !exists(obj.Row) {
			return 0, 0, errs.E("", errs.NoSuchKey, "the object was deleted")
		}
		return 0, obj.Size, obj.Unlock(nil)
	}
	_, data, err := from.Open(ctx, ask, objects.GetRequest{WantBody: true}, whole)
	if err != nil {
		return nil
	}
	defer data.Close()
	h := sha256.New()
	if _, err := data.WriteTo(h); err != nil {
		return nil
	}
	return h.Sum(nil)
}

func (j *objectRestore) countConflict(ctx context.Context, o restoredObject) error {
	_, other, err := j.compare(ctx, o)
	j.mu.Lock()
	defer j.mu.Unlock()
	if other {
		j.answer.Conflicts++
	}
	return err
}

// restore copies one object, and reports the result. It fails only if the job cannot go on.
func (j *objectRestore) restore(ctx context.Context, o restoredObject) error {
	same, other, err := j.compare(ctx, o)
	if err != nil {
		return err
	}
	if !same {
		err = j.copy(ctx, o, other && j.Overwrite)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	result := ops.RepoRestored{
		Source: j.Bucket + "/" + o.key, Target: j.ToBucket + "/" + o.toKey, Size: o.row.Size,
		Replaces: other, Private: o.row.Acl != nil, DryRun: j.DryRun,
	}
	switch {
	case same:
		j.answer.Unchanged++
		return nil
	case err != nil:
		j.answer.Failed++
		result.Error = errs.Plain(err)
	default:
		j.answer.Restored++
		j.answer.Bytes += o.row.Size
	}
	return j.progress(result)
}
