package meta

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// This file finds the rows outside the history that have the names, metadata or data of purged
// objects. It reads whole tables, and changes nothing.

// Scope selects the keys of a purge.
type Scope struct {
	Bucket string // empty for all buckets
	Prefix string
	Exact  bool // Prefix is a whole key
}

func (s Scope) hasKey(key string) bool {
	return key != "" && strings.HasPrefix(key, s.Prefix) && (!s.Exact || key == s.Prefix)
}

// Traces lists the rows that still mention the removed objects of a Scope. Changes, Prune and
// Results name the rows that commands can remove.
type Traces struct {
	// Changes has, by bucket ID, the newest change in the bucket's feed that mentions a removed
	// object.
	Changes map[string]*metapb.ChangeRow
	Prune   *metapb.PruneCompleted
	// Results has, by session ID, the highest sequence number whose result may contain object keys.
	Results map[string]uint64
	More    bool // Prune is full, so the search must be repeated

	Left []string // descriptions of the rows that cannot be removed
	// Existing counts the objects, versions and delete markers that remain in the scope. It is 0 if
	// the scope has no prefix.
	Existing uint64
	// Hidden counts the noncurrent versions, other than delete markers, whose key has no current
	// object.
	Hidden uint64
}

// Limits of the memory that Sharers uses.
const (
	purgedIDsMax = 1 << 20 // IDs of purged data to look for; about 64 MiB
	sharersMax   = 20      // objects that the result names
)

// tracer searches one snapshot of the metadata. After its first error, which it keeps in err, all
// scans do nothing.
type tracer struct {
	ctx     context.Context
	r       kv.Reader
	scope   Scope
	buckets map[string]*metapb.BucketRow // by ID, including deleted buckets that still have rows
	err     error
}

func (m *Machine) trace(ctx context.Context, scope Scope, f func(*tracer)) error {
	s := m.db.Snapshot()
	t := &tracer{ctx: ctx, r: s, scope: scope, buckets: map[string]*metapb.BucketRow{}}
	add := func(b *metapb.BucketRow) {
		if b != nil {
			t.buckets[string(b.Id)] = b
		}
	}
	eachRow(t, []byte{tableFeeds}, func(_ []byte, f *metapb.FeedRow) { add(f.Deleted) })
	eachRow(t, []byte{tableHistories}, func(_ []byte, h *metapb.HistoryRow) { add(h.Deleted) })
	eachRow(t, []byte{tableBuckets}, func(_ []byte, b *metapb.BucketRow) { add(b) })
	t.resolvePrefix()
	f(t)
	return errs.Wrap("meta.trace", cmp.Or(t.err, s.Close()))
}

// resolvePrefix drops the leading slashes of the scope's prefix if all buckets of its name do, as
// the gateway has done for the purge.
func (t *tracer) resolvePrefix() {
	drops := false
	for _, b := range t.buckets {
		if b.Name != t.scope.Bucket {
			continue
		}
		if !b.DropsSlashes {
			return
		}
		drops = true
	}
	if drops {
		t.scope.Prefix = object.DropLeadingSlashes(t.scope.Prefix)
	}
}

// eachRow decodes each row whose key begins with prefix, and calls f with the row and its key
// without the table byte.
func eachRow[R any, P interface {
	*R
	proto.Message
}](t *tracer, prefix []byte, f func(key []byte, row P)) {
	if t.err != nil {
		return
	}
	t.fail(scanTable(t.r, prefix, func(k, v []byte) (bool, error) {
		row := P(new(R))
		err := cmp.Or(decodeRow(v, row), t.ctx.Err())
		if err == nil {
			f(k[1:], row)
		}
		return t.err == nil, err
	}))
}

func (t *tracer) fail(err error) { t.err = cmp.Or(t.err, err) }

// inScope reports whether a key of a bucket is in the scope. An unknown bucket ID matches any
// bucket name, because the name that the deleted bucket had is lost.
func (t *tracer) inScope(bucket []byte, key string) bool {
	b := t.buckets[string(bucket)]
	return t.scope.hasKey(key) && (t.scope.Bucket == "" || b == nil || b.Name == t.scope.Bucket)
}

// exists reports whether a key has the given version. If version is nil, it reports whether the key
// has a current object or delete marker.
func (t *tracer) exists(bucket []byte, key string, version []byte) (found bool) {
	cur := new(metapb.ObjectRow)
	current, err := load(t.r, objectKey(bucket, key), cur)
	t.fail(err)
	s, err := stackOf(t.r, bucket, key)
	t.fail(err)
	if version == nil {
		return current || s.Marker != nil
	}
	found, err = hasVersion(t.r, bucket, key, version, cur, s)
	t.fail(err)
	return found
}

// removed reports whether a key is in the scope, and has no object or delete marker.
func (t *tracer) removed(bucket []byte, key string) bool {
	return t.inScope(bucket, key) && !t.exists(bucket, key, nil)
}

func (t *tracer) escapedKey(k []byte) string {
	key, _, err := cutEscaped(k[bucketIDLen:])
	t.fail(err)
	return key
}

// eachInScope is like eachRow, but reads only the rows of the scope. The row keys of the table must
// consist of a bucket ID and an object key, which is escaped if escaped is set.
func eachInScope[R any, P interface {
	*R
	proto.Message
}](t *tracer, table byte, escaped bool, f func(bucket []byte, key string, row P)) {
	for _, b := range t.buckets {
		if t.scope.Bucket != "" && b.Name != t.scope.Bucket {
			continue
		}
		prefix := namedKey(table, b.Id, t.scope.Prefix)
		if escaped {
			prefix = appendEscapedOpen(tableKey(table, b.Id), t.scope.Prefix)
		}
		eachRow(t, prefix, func(k []byte, row P) {
			key := string(k[bucketIDLen:])
			if escaped {
				key = t.escapedKey(k)
			}
			if t.scope.hasKey(key) {
				f(b.Id, key, row)
			}
		})
	}
}

// Traces searches the metadata for the removed objects of a scope.
func (m *Machine) Traces(ctx context.Context, scope Scope) (*Traces, error) {
	a := &Traces{Changes: map[string]*metapb.ChangeRow{}, Results: map[string]uint64{}, Prune: new(metapb.PruneCompleted)}
	return a, m.trace(ctx, scope, func(t *tracer) {
		t.findRemovable(a)
		a.Left = t.findLeft()
		eachInScope(t, tableVersions, true, func(bucket []byte, key string, o *metapb.ObjectRow) {
			_, current, err := t.r.Get(nil, objectKey(bucket, key))
			t.fail(err)
			if !current && !o.DeleteMarker {
				a.Hidden++
			}
		})
		if scope.Prefix == "" {
			return
		}
		count := func([]byte, string, *metapb.ObjectRow) { a.Existing++ }
		eachInScope(t, tableObjects, false, count)
		eachInScope(t, tableVersions, true, count)
		eachInScope(t, tableStacks, false, func(_ []byte, _ string, s *metapb.StackRow) {
			if s.Marker != nil {
				a.Existing++
			}
		})
	})
}

// findRemovable adds to a the rows that mention removed objects and that commands can remove.
func (t *tracer) findRemovable(a *Traces) {
	eachRow(t, []byte{tableChanges}, func(k []byte, c *metapb.ChangeRow) {
		b := k[:bucketIDLen]
		ofRemovedVersion := t.inScope(b, c.Key) && (len(c.Version) == 0 || !t.exists(b, c.Key, c.Version))
		if ofRemovedVersion || t.removed(b, c.OtherKey) { // a rename names a second key
			a.Changes[string(b)] = c
		}
	})
	prune := func(list *[][]byte, id []byte) {
		if a.More = Named(a.Prune) == pruneLimitMax; !a.More {
			*list = append(*list, bytes.Clone(id))
		}
	}
	eachRow(t, []byte{tableCompleted}, func(id []byte, c *metapb.CompletedRow) {
		if t.inScope(c.BucketId, c.Key) && !t.exists(c.BucketId, c.Key, c.Result.GetVersion()) {
			prune(&a.Prune.Uploads, id)
		}
	})
	eachRow(t, []byte{tableRestores}, func(id []byte, job *metapb.RestoreRow) {
		if job.EndedMs != 0 && t.namesRemoved(job) {
			prune(&a.Prune.Restores, id)
		}
	})
	// The position at which trimming continues has a key. It stays while its row does.
	eachRow(t, []byte{tableHistories}, func(id []byte, h *metapb.HistoryRow) {
		if !t.removed(id, sweptKey(h)) {
			return
		}
		_, spared, err := t.r.Get(nil, tableKey(tablePastOrder, id, h.Swept[:len(h.Swept)-1]))
		t.fail(err)
		if !spared {
			prune(&a.Prune.Histories, id)
		}
	})
	eachRow(t, []byte{tableResults}, func(k []byte, r *metapb.Result) {
		if resultMayNameKeys(r) {
			a.Results[string(k[:idLen])] = binary.BigEndian.Uint64(k[idLen:])
		}
	})
}

// resultMayNameKeys reports whether a stored result is of a kind that can contain object keys.
func resultMayNameKeys(r *metapb.Result) bool {
	refused := r.Failed || slices.ContainsFunc(r.GetDeletes().GetResults(), (*metapb.DeleteResult).GetFailed)
	hasRows := r.GetUpload() != nil || r.GetBatch() != nil || r.GetRestore() != nil || r.GetWorker() != nil
	hasCursor := len(r.GetTrimmed().GetNext()) > 0
	return refused || hasRows || hasCursor
}

func (t *tracer) namesRemoved(job *metapb.RestoreRow) bool {
	f := job.Spec.GetFilter()
	named := slices.Concat([]string{job.Spec.GetPrefix(), job.Cursor}, job.Conflicts, f.GetKeys(), f.GetPrefixes())
	return slices.ContainsFunc(named, func(key string) bool {
		return t.removed(job.BucketId, key)
	})
}

// findLeft describes the rows that mention removed objects but that the store still needs.
func (t *tracer) findLeft() []string {
	left := map[string]bool{}
	add := func(bucket []byte, format string) {
		name := "a deleted bucket"
		if b := t.buckets[string(bucket)]; b != nil {
			name = b.Name
		}
		left[fmt.Sprintf(format, name)] = true
	}
	eachInScope(t, tablePast, true, func(b []byte, _ string, p *metapb.PastRow) {
		if p.Spared {
			add(b, "snapshots of %s hold purged objects: minikv snapshot ls lists them, and minikv snapshot rm removes one")
		}
	})
	// The rows of tableGone are empty, so any message type decodes them.
	eachInScope(t, tableGone, false, func(b []byte, key string, _ *metapb.StackRow) {
		if t.removed(b, key) {
			add(b, "%s keeps the names of deleted keys while it has an origin, which may have the objects: see minikv origin end")
		}
	})
	if t.scope.Prefix != "" {
		eachInScope(t, tableUploads, true, func(b []byte, _ string, _ *metapb.UploadRow) {
			add(b, "%s has incomplete multipart uploads of these keys: abort them")
		})
	}
	eachRow(t, []byte{tableParked}, func(k []byte, p *metapb.ParkedRow) {
		b := k[:bucketIDLen]
		namesVersion := t.inScope(b, p.Key) && len(p.Version) > 0
		if t.removed(b, p.Key) || (namesVersion && !t.exists(b, p.Key, p.Version)) {
			add(b, "the replication of %s has parked or skipped changes of purged objects: see minikv replicate status")
		}
	})
	eachRow(t, []byte{tableWorkers}, func(_ []byte, w *metapb.WorkerRow) {
		if r := w.Replication; t.removed(w.BucketId, r.GetOmittedKey()) || t.removed(w.BucketId, r.GetWalk().GetCursor()) {
			add(w.BucketId, "the replication status of %s names a purged key: run minikv replicate resync")
		}
		if slices.ContainsFunc(w.Replication.GetCut().GetGoneKeys(), func(key string) bool { return t.removed(w.BucketId, key) }) {
			add(w.BucketId, "the result of the consistent promotion of %s names a purged key until its pair ends: see minikv replicate unpair")
		}
		if t.scope.Prefix != "" && strings.Contains(w.Error, t.scope.Prefix) && (len(w.BucketId) == 0 || t.inScope(w.BucketId, t.scope.Prefix)) {
			left[fmt.Sprintf("the last error of %s may name a purged key: see minikv status", w.Name)] = true
		}
	})
	eachRow(t, []byte{tableDue}, func(_ []byte, d *metapb.DueRow) {
		if t.removed(d.BucketId, d.Key) {
			add(d.BucketId, "the name of a purged key of %s stays until its time to live has passed")
		}
	})
	eachRow(t, []byte{tableRestores}, func(_ []byte, job *metapb.RestoreRow) {
		if job.EndedMs == 0 && t.namesRemoved(job) {
			add(job.BucketId, "a running restore job of %s names a purged key: see minikv undo jobs")
		}
	})
	eachRow(t, walkKey, func(_ []byte, w *metapb.WalkRow) {
		for _, b := range t.buckets {
			if b.Name == w.Walk.GetBucket() && t.removed(b.Id, w.Walk.GetAfter()) {
				add(b.Id, "the lifecycle rules of %s are being applied, and have stopped at a purged key")
			}
		}
	})
	eachRow(t, []byte{tableUsage, 'b'}, func(k []byte, u *metapb.UsageRow) {
		if t.removed(k[1:], u.Counted) {
			add(k[1:], "the usage of %s is being counted, and the count has stopped at a purged key")
		}
	})
	at, _, err := t.r.Get(nil, recountKey)
	t.fail(err)
	if len(at) > 1+bucketIDLen {
		if key, _, err := cutEscaped(at[1+bucketIDLen:]); err == nil && t.removed(at[1:1+bucketIDLen], key) {
			add(at[1:1+bucketIDLen], "the history of %s is being counted, and the count has stopped at a purged key")
		}
	}
	return slices.Sorted(maps.Keys(left))
}

// dataID returns the row key of an object's run, body or inline bytes, or "" if the object has no
// data.
func dataID(o *metapb.ObjectRow) string {
	switch run := object.RunOf(o); {
	case run != nil:
		return string(runKey(run.Base))
	case len(o.GetBodyId()) > 0:
		return string(bodyKey(o.BodyId))
	case o.GetInline():
		return string(inlineKey(inlineOf(o)))
	}
	return ""
}

// Sharers describes the objects that would keep data alive after a purge of the scope: copies,
// renamed objects, and the history of other keys. It names keys only in the buckets of owner.
func (m *Machine) Sharers(ctx context.Context, scope Scope, owner string) (found []string, err error) {
	err = m.trace(ctx, scope, func(t *tracer) {
		ids, all := t.purgedData()
		if !all {
			found = append(found, fmt.Sprintf("only the first %d objects were checked for copies that share their data", purgedIDsMax))
		}
		if len(ids) == 0 {
			return
		}
		more := 0
		check := func(what string, k []byte, escaped bool, id string) {
			b := t.buckets[string(k[:bucketIDLen])]
			if !ids[id] || b == nil {
				return
			}
			key := string(k[bucketIDLen:])
			if escaped {
				key = t.escapedKey(k)
			}
			name := fmt.Sprintf("%q", b.Name+"/"+key)
			if b.Owner != owner {
				name = "a key in " + b.Name
			}
			switch text := fmt.Sprintf("%s %s shares data with a purged object", what, name); {
			case slices.Contains(found, text):
			case len(found) < sharersMax:
				found = append(found, text)
			default:
				more++
			}
		}
		eachRow(t, []byte{tableObjects}, func(k []byte, o *metapb.ObjectRow) { check("the object of", k, false, dataID(o)) })
		eachRow(t, []byte{tableVersions}, func(k []byte, o *metapb.ObjectRow) { check("a version of", k, true, dataID(o)) })
		eachRow(t, []byte{tableUploads}, func(k []byte, u *metapb.UploadRow) { check("an upload of", k, true, string(bodyKey(u.Id))) })
		eachRow(t, []byte{tablePast}, func(k []byte, p *metapb.PastRow) {
			if id := dataID(p.Was); ids[id] && !t.inScope(k[:bucketIDLen], t.escapedKey(k)) {
				check("the history of", k, true, id)
			}
		})
		if more > 0 {
			found = append(found, fmt.Sprintf("%d more objects share data with purged objects", more))
		}
	})
	return found, err
}

// purgedData returns the dataIDs of the objects in the scope's history and of their parts' runs,
// and those of all bodies that share one of these runs. all is false if it stopped at purgedIDsMax.
func (t *tracer) purgedData() (ids map[string]bool, all bool) {
	ids, all = map[string]bool{}, true
	add := func(id string) {
		if all = all && len(ids) < purgedIDsMax; all && id != "" {
			ids[id] = true
		}
	}
	runOf := func(s *metapb.Slice) string { return string(runKey(object.RunOfSlice(s).GetBase())) }
	eachInScope(t, tablePast, true, func(b []byte, key string, p *metapb.PastRow) {
		id := dataID(p.Was)
		if !all || ids[id] || t.exists(b, key, p.Was.Version) {
			return
		}
		add(id)
		if len(p.Was.BodyId) > 0 {
			eachRow(t, tableKey(tableParts, p.Was.BodyId), func(_ []byte, part *metapb.PartRow) {
				for _, s := range part.Slices {
					add(runOf(s))
				}
			})
		}
	})
	if len(ids) > 0 {
		eachRow(t, []byte{tableParts}, func(k []byte, part *metapb.PartRow) {
			if slices.ContainsFunc(part.Slices, func(s *metapb.Slice) bool { return ids[runOf(s)] }) {
				add(string(bodyKey(k[:idLen])))
			}
		})
	}
	return ids, all
}
