package meta

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func openFeedCommand(b *metapb.BucketRef) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_OpenFeed{OpenFeed: &metapb.OpenFeed{Bucket: b}}}
}

func trimFeedCommand(op *metapb.TrimFeed) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: op}}
}

// withWorkers returns a command that stores a document which needs a worker test/NAME for each of
// names.
func withWorkers(b *metapb.BucketRef, names ...string) *metapb.Command {
	c := setConfig(b, "rules", "some")
	c.GetSetBucketConfig().Workers = &metapb.WorkerSet{Kind: "test", Names: names}
	return c
}

func (h *harness) changes(q *metapb.ChangesQuery) *metapb.ChangesAnswer {
	return h.read(&metapb.Query{Q: &metapb.Query_Changes{Changes: q}}).GetChanges()
}

func (h *harness) feedWorker(b *metapb.BucketRef, name string) *metapb.WorkerRow {
	for _, w := range h.read(&metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{BucketId: b.Id}}}).GetWorkers().Workers {
		if w.Name == "test/"+name {
			return w
		}
	}
	return nil
}

// sendUpTo claims a bucket's worker, and advances it to the change with the given number.
func (h *harness) sendUpTo(b *metapb.BucketRef, name string, number uint64) *metapb.Result {
	w := h.do(&metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{
		BucketId: b.Id, Name: "test/" + name, Node: "g", Beat: h.feedWorker(b, name).Beat,
	}}}).GetWorker()
	return h.try(&metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: &metapb.AdvanceWorker{
		BucketId: b.Id, Name: w.Name, Turn: w.Turn, Position: object.FeedPosition(number, stamp(h.index, 0, 0)),
	}}})
}

// follower maintains a copy of a bucket using only its change feed.
type follower struct {
	at       uint64
	stamp    []byte
	current  map[string]string // version, ETag and size, by key
	versions map[string]bool   // set of "key versionID"
}

func (f *follower) applyChange(t require.TestingT, c *metapb.ChangeRow) {
	require.Equal(t, f.at+1, c.Number)
	require.False(t, stampBefore(c.Stamp, f.stamp))
	f.at, f.stamp = c.Number, c.Stamp
	id := c.Key + " " + object.VersionID(c)
	switch c.Kind {
	case metapb.ChangeKind_CHANGE_DELETE, metapb.ChangeKind_CHANGE_DELETE_VERSION, metapb.ChangeKind_CHANGE_RENAME_SOURCE:
		require.True(t, f.versions[id], "%v removes what is not there", c)
		delete(f.versions, id)
	default:
		f.versions[id] = true
	}
	if !c.Latest {
		return
	}
	delete(f.current, c.Key)
	if f.versions[id] && !c.DeleteMarker {
		f.current[c.Key] = fmt.Sprintf("%x %x %d", c.Version, c.Etag, c.Size)
	}
}

// follow applies the new changes in a bucket's feed, and checks that the follower's copy equals the
// bucket.
func (f *follower) follow(t require.TestingT, h *harness, b *metapb.BucketRef) {
	for more := true; more; {
		a := h.changes(&metapb.ChangesQuery{BucketId: b.Id, After: f.at, Limit: 3})
		for _, c := range a.Changes {
			f.applyChange(t, c)
		}
		more = f.at < a.Feed.GetHead()
	}
	current, versions := map[string]string{}, map[string]bool{}
	for _, e := range h.versions(&metapb.ListVersionsQuery{Bucket: b.Name, Limit: 1000}).GetEntries() {
		versions[e.Key+" "+object.VersionID(e.Row)] = true
		if e.Latest && !e.Row.DeleteMarker {
			current[e.Key] = fmt.Sprintf("%x %x %d", e.Row.Version, e.Row.Etag, e.Row.Size)
		}
	}
	require.Equal(t, current, f.current)
	require.Equal(t, versions, f.versions)
}

// auditFeeds recounts the rows and bytes of all change feeds, and compares them with the
// statistics.
func auditFeeds(t require.TestingT, h *harness) {
	var rows, bytes uint64
	require.NoError(t, scanTable(h.db, []byte{tableChanges}, func(k, v []byte) (bool, error) {
		rows, bytes = rows+1, bytes+uint64(len(k)+len(v))
		return true, nil
	}))
	require.Equal(t, []uint64{rows, bytes}, []uint64{h.stats().FeedChanges, h.stats().FeedBytes})
}

// After every command, including refused ones, restores and trims, replaying a bucket's feed yields
// its current objects and all its versions (I17).
func TestReplayingTheFeedGivesTheBucket(tb *testing.T) {
	rapid.Check(tb, func(t *rapid.T) {
		h := newHarness(rapidTB{tb, t}, 1)
		w, followers := &commandGenerator{h: h, importsOneVersion: true}, map[string]*follower{}
		entries, answers := []*metapb.Entry{{Level: Level, Commands: []*metapb.Command{h.createClusterCommand()}}}, [][]*metapb.Result{nil}
		var do func(c *metapb.Command) *metapb.Result
		do = func(c *metapb.Command) *metapb.Result {
			c = proto.CloneOf(h.stamped(c))
			r := h.apply(c)[0]
			entries, answers = append(entries, &metapb.Entry{Level: Level, Commands: []*metapb.Command{c}}), append(answers, []*metapb.Result{r})
			if b := r.GetBucket(); b != nil {
				w.rebind(b)
				if !b.Feed {
					followers[string(b.Id)] = &follower{current: map[string]string{}, versions: map[string]bool{}}
					do(openFeedCommand(refOf(b)))
				}
			}
			if up := r.GetUpload(); up != nil {
				w.uploads = append(w.uploads, &upload{h: h, ref: &metapb.UploadRef{Bucket: c.GetCreateUpload().Bucket, Key: up.Key, UploadId: up.Id}})
			}
			for _, b := range w.buckets {
				if f := followers[string(b.Id)]; f != nil {
					f.follow(t, h, b)
				}
			}
			return r
		}
		do(setSoftDelete("", 3600))
		for i := range 2 {
			w.buckets = append(w.buckets, &metapb.BucketRef{Name: fmt.Sprint("bucket", i)})
			do(createBucket(w.buckets[i].Name, "alice"))
			do(createUpload(w.buckets[i], "dir/a"))
		}
		do(setVersioning(w.buckets[1], metapb.Versioning_ENABLED))
		for first := h.index; h.index < first+30; {
			b := rapid.SampledFrom(w.buckets).Draw(t, "of")
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0, 1, 2, 3, 4:
				do(w.command(t))
			case 5, 6, 7:
				do(putCommand(b, rapid.SampledFrom(modelKeys).Draw(t, "key"), newObject(fmt.Sprint(h.index), 3), inlineWrite("abc"), nil))
			case 8:
				do(trimFeedCommand(&metapb.TrimFeed{BucketId: b.Id, Bytes: rapid.Uint64Range(0, 500).Draw(t, "bytes")}))
			case 9:
				to := stamp(rapid.Uint64Range(first, h.index).Draw(t, "to"), 0, 0)
				for job := do(startRestore(b.Name, b.Id, &metapb.RestoreSpec{To: to})).GetRestore(); job != nil && job.EndedMs == 0; {
					job = do(&metapb.Command{Op: &metapb.Command_PutBack{PutBack: h.planOf(job.Id).GetStep()}}).GetRestore()
				}
			}
		}
		auditFeeds(t, h)
		other := emptyHarness(rapidTB{tb, t})
		other.replay(t, entries, answers)
		require.Equal(t, h.hash(), other.hash(), "replicas differ")
	})
}

func TestFeedRecordsKindAndClientOfChanges(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("b")
	h.put(b, "before", 1)
	require.Zero(t, h.countRows(tableFeeds)+h.countRows(tableChanges), "I22")
	b = refOf(h.do(openFeedCommand(b)).GetBucket())

	form := putCommand(b, "a", newObject("a", 3), inlineWrite("abc"), nil)
	form.By, form.Client = "AK ann:1", &metapb.Client{Address: "192.0.2.1", Form: true}
	short := newObject("t", 3)
	short.TtlMs = 1
	entry := []*metapb.Command{
		form, copyCommand(copyOp(b, "a", "b")), renameCommand(renameOp(b, "b", "c")),
		batchCommand(b, batchDelete("a"), batchMove("absent", "x")), // the whole batch is refused
		deleteCommand(b, &metapb.DeleteKey{Key: "absent"}, &metapb.DeleteKey{Key: "c"}),
		&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: "a"}}},
		putCommand(b, "t", short, inlineWrite("abc"), nil),
	}
	for _, c := range entry {
		h.stamped(c)
	}
	h.apply(entry...)
	h.reopen()
	h.do(expireDueCommand(h.time+hourMs, 0))
	var got []string
	changes := h.changes(&metapb.ChangesQuery{BucketId: b.Id, Limit: 100}).Changes
	for _, c := range changes {
		got = append(got, fmt.Sprintf("%v %s %s %v", c.Kind, c.Key, c.OtherKey, c.Lifecycle))
	}
	require.Equal(t, []string{
		"CHANGE_POST a  false", "CHANGE_COPY b  false", "CHANGE_RENAME c b false", "CHANGE_RENAME_SOURCE b c false",
		"CHANGE_DELETE c  false", "CHANGE_DELETE_TAGS a  false", "CHANGE_PUT t  false", "CHANGE_DELETE t  true",
	}, got)
	require.Equal(t, "AK ann:1 192.0.2.1", changes[0].By+" "+changes[0].Client.Address)
	auditFeeds(t, h)
}

// Trimming keeps the changes that a worker has not sent until a limit of age or space is reached.
// Changes that it drops then are counted as lost (I18).
func TestTrimmingCountsLosses(t *testing.T) {
	h := newHarness(t, 1)
	b := refOf(h.do(withWorkers(h.bucket("b"), "fast", "slow")).GetBucket())
	var times []int64
	for i := range 10 {
		h.put(b, fmt.Sprint(i), 1)
		times = append(times, h.time)
		h.time += hourMs
	}
	b = refOf(h.do(withWorkers(b, "fast", "slow", "late")).GetBucket())
	require.Zero(t, h.feedWorker(b, "late").OldestMs, "a new worker begins at the head")
	require.False(t, h.sendUpTo(b, "fast", 10).Failed)
	require.False(t, h.sendUpTo(b, "slow", 3).Failed)
	require.True(t, h.sendUpTo(b, "slow", 11).Failed)
	trim := func(op *metapb.TrimFeed) []uint64 {
		op.BucketId = b.Id
		h.do(trimFeedCommand(op))
		auditFeeds(t, h)
		slow := h.feedWorker(b, "slow")
		return []uint64{h.changes(&metapb.ChangesQuery{BucketId: b.Id}).Feed.Floor, object.PositionNumber(slow.Position), slow.Lost}
	}
	require.Equal(t, []uint64{1, 3, 0}, trim(&metapb.TrimFeed{BeforeMs: times[1] - 1}))
	require.Equal(t, []uint64{3, 3, 0}, trim(&metapb.TrimFeed{BeforeMs: h.time, Bytes: 1 << 30, WatchedBeforeMs: h.time}))
	require.Equal(t, []uint64{5, 5, 2}, trim(&metapb.TrimFeed{BeforeMs: h.time, UnsentBeforeMs: times[5] - 1}))
	require.Equal(t, []uint64{6, 6, 3}, trim(&metapb.TrimFeed{Bytes: 1, Unsent: true}))
	require.False(t, h.sendUpTo(b, "slow", 4).Failed, "a holder that has not heard of the loss")
	require.Equal(t, []uint64{6, 6, 3}, trim(&metapb.TrimFeed{}))
	require.Zero(t, h.feedWorker(b, "fast").Lost)

	w := h.do(&metapb.Command{Op: &metapb.Command_UpdateWorker{UpdateWorker: &metapb.UpdateWorker{
		BucketId: b.Id, Name: "test/slow", Skip: 8, Acknowledge: true,
	}}}).GetWorker()
	require.Equal(t, []uint64{8, 2, 0, 3}, []uint64{object.PositionNumber(w.Position), w.Skipped, w.Lost, w.LostTotal})

	var many []*metapb.BatchOp
	for i := range rangeDeleteMin {
		many = append(many, h.batchPut(fmt.Sprint(i), 0, nil))
	}
	h.do(batchCommand(b, many...))
	b = refOf(h.do(withWorkers(b)).GetBucket())
	h.do(trimFeedCommand(&metapb.TrimFeed{BucketId: b.Id, WatchedBeforeMs: h.time}))
	h.put(b, "after", 1)
	require.Zero(t, h.countRows(tableFeeds)+h.countRows(tableChanges)+h.countRows(tableWorkers), "the unused feed has ended")
}

func TestWorkersOutliveTheirBucket(t *testing.T) {
	for _, keepS := range []uint32{0, 60} {
		h := newHarness(t, 1)
		h.do(setSoftDelete("", keepS))
		b := refOf(h.do(withWorkers(h.bucket("b"), "w")).GetBucket())
		h.put(b, "k", 1)
		h.remove(b, "k")
		remove := &metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}}
		h.do(proto.CloneOf(remove))
		read := func() *metapb.ChangesAnswer {
			h.do(trimFeedCommand(&metapb.TrimFeed{BucketId: b.Id, BeforeMs: h.time + hourMs, WatchedBeforeMs: h.time + hourMs}))
			return h.changes(&metapb.ChangesQuery{BucketId: b.Id, Worker: "test/w", Limit: 10, Revision: new(uint64)})
		}
		a := read()
		require.Len(t, a.Changes, 2)
		require.Equal(t, "b rules", a.Feed.Deleted.Name+" "+a.Documents[0].Name)
		require.False(t, h.sendUpTo(b, "w", 2).Failed)
		if keepS > 0 {
			job := h.do(startRestore("b", b.Id, &metapb.RestoreSpec{To: stamp(h.index, 0, 0), Undelete: true})).GetRestore()
			h.do(&metapb.Command{Op: &metapb.Command_InterruptRestore{InterruptRestore: &metapb.InterruptRestore{Job: job.Id, End: true}}})
			a = read()
			require.Nil(t, a.Feed.Deleted)
			require.NotNil(t, a.Worker, "a bucket that comes back has its workers")
			h.do(remove)
			require.NotNil(t, read().Feed)
			h.do(&metapb.Command{Op: &metapb.Command_PurgeHistory{PurgeHistory: new(metapb.PurgeHistory)}})
			h.do(trimCommand(b.Id, h.time+hourMs, 0))
		}
		require.Nil(t, read().Feed)
		require.Zero(t, h.countRows(tableFeeds)+h.countRows(tableChanges)+h.countRows(tableWorkers)+h.countRows(tableConfig))
	}
}

func TestFeedOfARestoredBackup(t *testing.T) {
	h := newHarness(t, 1)
	b := refOf(h.do(withWorkers(h.bucket("b"), "w")).GetBucket())
	h.put(b, "k", 1)
	q := &metapb.ChangesQuery{BucketId: b.Id, Worker: "test/w", Limit: 10}
	was := h.changes(q)
	require.NoError(t, Rebase(h.db, []byte("0123456789abcdef"), plausibleSecondsMin))
	h.reopen()
	now := h.changes(q)
	require.NotEqual(t, was.Id, now.Id, "the positions of watchers belong to another history")
	require.Len(t, now.Changes, 1, "what was not sent is sent")
	require.True(t, now.Worker.Restored)
}

func TestLimitsOfBucketWorkers(t *testing.T) {
	h := newHarness(t, 1)
	b, names := h.bucket("b"), []string{}
	for i := range bucketWorkersMax + 1 {
		names = append(names, fmt.Sprint(i))
	}
	h.refused(errs.LimitExceeded, withWorkers(b, names...))
	h.refused(errs.Invalid, withWorkers(b, "a", fmt.Sprintf("%*d", workerNameMax, 0)))
	h.refused(errs.NoSuchKey, &metapb.Command{Op: &metapb.Command_UpdateWorker{UpdateWorker: &metapb.UpdateWorker{BucketId: b.Id, Name: "test/a"}}})
	h.put(b, "k", 1)
	require.Zero(t, h.countRows(tableFeeds)+h.countRows(tableChanges))
}
