package coordinator_test

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/coordinator/upkeep"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/digest/crc32c"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// spaceStore is a real coordinator whose clock, disk, database and volumes a script controls.
type spaceStore struct {
	*coordinator.Coordinator
	t        *testing.T
	cfg      coordinator.Config
	m        *metaclient.Client
	clock    *clock
	logs     *observer.ObservedLogs
	blobs    *fakeVolumes
	db       *fakeDatabase
	trimmer  upkeep.Duty
	shrinker func(context.Context) error

	diskSize uint64
	free     atomic.Int64
	volumes  []*scriptVolume
	buckets  map[string]*scriptBucket
}

type scriptVolume struct {
	report *coordpb.NodeVolume
	state  uint32
	busy   bool // it stores a blob before each step
	silent bool
}

// scriptBucket has the keys from deleted up to written.
type scriptBucket struct {
	ref              *metapb.BucketRef
	written, deleted int
}

func openSpaceStore(t *testing.T, a scriptArgs) *spaceStore {
	s := &spaceStore{
		t: t, clock: &clock{now: time.UnixMilli(1_800_000_000_000)}, db: new(fakeDatabase),
		blobs:    &fakeVolumes{deleted: map[object.BlobID]int{}},
		diskSize: uint64(a.bytes("disk", 5120*mib)), buckets: map[string]*scriptBucket{},
	}
	s.free.Store(int64(s.diskSize))
	s.configure(a)
	s.Coordinator = open(t, s.cfg)
	s.m = connect(t, s.Coordinator)
	synctest.Wait() // for the duties that run at the start of a term
	s.UseDatabase(s.db)
	s.trimmer, s.shrinker = s.Trimmer(), s.Shrinker()
	if a.has("code") {
		s.createPool(a.text("code", ""), a.has("default"))
	}
	if a.has("refusing") {
		s.KeepRefusingWrites()
	}
	s.step(time.Second)
	s.logs.TakeAll()
	return s
}

func (s *spaceStore) configure(a scriptArgs) {
	s.cfg = testConfig(s.t, vfs.NewMem(), "/c")
	cfg := &s.cfg
	s.logs = observeLogs(cfg)
	cfg.Clock, cfg.Blobs = s.clock, s.blobs
	cfg.SoftDeleteLimit = uint64(a.bytes("limit", 0))
	if !a.has("no-history") {
		cfg.SoftDelete = 24 * time.Hour
	}
	cfg.Space = func() (uint64, uint64, error) { return uint64(s.free.Load()), s.diskSize, nil }
	cfg.OpenReads = func(decided uint64) object.OpenReads { return object.OpenReads{Unread: decided} }
	if a.has("default-reserve") {
		cfg.BallastBytes = 0
	} else {
		cfg.MinFree = func(uint64) uint64 { return 100 * mib }
	}
	if a.has("volumes") {
		s.configureCluster(a.count("volumes", 0))
		return
	}
	v := s.addVolume().report
	cfg.VolumeFull = func() bool { return v.Full }
	cfg.VolumeRoom = func() *coordpb.VolumeRoom { return proto.CloneOf(v.Room) }
}

// configureCluster gives the coordinator volumes that send heartbeats, but no other voter.
func (s *spaceStore) configureCluster(volumes int) {
	cfg := &s.cfg
	cfg.Volumes, cfg.Pool.Replication = nil, 3
	cfg.StatusOf = func(context.Context, consensus.Member) (*coordpb.StatusReply, error) { return nil, nil }
	for range volumes {
		v := s.addVolume().report
		node := fmt.Sprint("n", v.Number)
		cfg.Volumes = append(cfg.Volumes, &metapb.VolumeRow{
			Number: v.Number, Id: v.Incarnation, Node: node, Address: node + ":5001", Capacity: s.diskSize,
			Format: object.VolumeFormatPieces,
		})
	}
}

func (s *spaceStore) addVolume() *scriptVolume {
	number := len(s.volumes) + 1
	v := &scriptVolume{report: &coordpb.NodeVolume{
		Number: uint32(number), Incarnation: append(make([]byte, 15), byte(number)),
		DiskTotal: s.diskSize, DiskFree: s.diskSize, Reserve: new(uint64),
		Room: &coordpb.VolumeRoom{Bytes: int64(s.diskSize)},
	}}
	s.volumes = append(s.volumes, v)
	return v
}

// setVolume replaces the reports of the volumes whose numbers are among the arguments, or of all.
func (s *spaceStore) setVolume(a scriptArgs) {
	var selected []*scriptVolume
	for i, v := range s.volumes {
		if a.has(strconv.Itoa(i + 1)) {
			selected = append(selected, v)
		}
	}
	if selected == nil {
		selected = s.volumes
	}
	room := a.bytes("room", int64(s.diskSize))
	for _, v := range selected {
		v.busy, v.silent = a.has("busy"), a.has("silent")
		v.report.Full, v.report.Reserve = a.has("full"), new(uint64(100*mib))
		v.report.DiskFree = uint64(100*mib + a.bytes("writable", room))
		v.report.Room = &coordpb.VolumeRoom{
			Bytes: room, WaitingBytes: a.bytes("waiting", 0), ReclaimingBytes: a.bytes("reclaiming", 0),
			FreeableBytes: a.bytes("freeable", 0), UnusedBytes: a.bytes("unused", 0), Prepares: v.report.Room.GetPrepares(),
			NotFreeing: a.has("not-freeing"),
		}
		if a.has("old-release") {
			v.report.Room = nil
		}
		if a.has("draining") {
			s.setVolumeState(v, meta.VolumeDraining)
		}
		if a.has("out") {
			s.setVolumeState(v, meta.VolumeOut)
		}
	}
}

func (s *spaceStore) setVolumeState(v *scriptVolume, to uint32) {
	set := &metapb.SetVolumeState{Number: v.report.Number, From: v.state, To: to}
	s.apply(&metapb.Command{Op: &metapb.Command_SetVolumeState{SetVolumeState: set}})
	v.state = to
}

// setFree sets the free space of the coordinator's disk, and lets the coordinator notice it.
func (s *spaceStore) setFree(bytes int64) {
	s.free.Store(bytes)
	s.UseDatabase(s.db)
}

func (s *spaceStore) setDatabase(a scriptArgs) {
	s.db.set(databaseState{
		bytes: a.bytes("size", 0), changed: a.bytes("changed", 0), oversized: a.bytes("oversized-snapshots", 0),
		awaitsSnapshot: a.has("awaits-snapshot"), compaction: a.text("compaction", "works"),
	})
	synctest.Wait() // for a compaction that has hung
	s.UseDatabase(s.db)
}

// step lets time pass, delivers the heartbeats, and runs the trimmer.
func (s *spaceStore) step(after time.Duration) {
	s.clock.move(after)
	var reports []*coordpb.NodeVolume
	for _, v := range s.volumes {
		if v.busy {
			v.report.Room.Prepares++
		}
		if !v.silent {
			reports = append(reports, proto.CloneOf(v.report))
		}
	}
	if s.cfg.VolumeRoom == nil {
		s.HearVolumes(reports)
	}
	must(s.t, s.trimmer.Step(s.t.Context(), s.clock.Now()))
}

func (s *spaceStore) apply(cmd *metapb.Command) *metapb.Result {
	r, err := s.m.Do(s.t.Context(), cmd)
	must(s.t, err)
	return r
}

func (s *spaceStore) createPool(text string, isDefault bool) {
	code, err := object.ParseCode(text)
	must(s.t, err)
	create := &metapb.CreatePool{Pool: uint32(code), Members: rebalance.PlaceSlots(s.cfg.Volumes, code), MakeDefault: isDefault}
	s.apply(&metapb.Command{Op: &metapb.Command_CreatePool{CreatePool: create}})
}

// createBucket creates a bucket with live and deleted objects, and waits until the store is idle.
func (s *spaceStore) createBucket(a scriptArgs) {
	name := a.name()
	b := s.addBucket(name, a.text("owner", name))
	if a.has("versioned") {
		set := &metapb.SetVersioning{Bucket: b.ref, To: metapb.Versioning_ENABLED}
		b.ref.Revision = s.apply(&metapb.Command{Op: &metapb.Command_SetVersioning{SetVersioning: set}}).GetBucket().Revision
	}
	if a.has("code") {
		code, err := object.ParseCode(a.text("code", ""))
		must(s.t, err)
		set := &metapb.SetStorage{Bucket: name, Rule: &metapb.StorageRule{Pool: new(uint32(code))}, SetPool: true}
		s.apply(&metapb.Command{Op: &metapb.Command_SetStorage{SetStorage: set}})
	}
	deleted := a.count("deleted", 0)
	for range deleted + a.count("live", 0) {
		s.apply(s.putCommand(name, a))
	}
	s.step(time.Second)
	if a.has("snapshot") {
		s.apply(&metapb.Command{Op: &metapb.Command_SetSnapshot{SetSnapshot: &metapb.SetSnapshot{Bucket: name, Name: "kept"}}})
	}
	for range deleted {
		s.apply(s.deleteCommand(name, scriptArgs{t: s.t}))
	}
	s.step(20 * time.Second)
}

func (s *spaceStore) addBucket(name, owner string) *scriptBucket {
	create := &metapb.CreateBucket{Name: name, Owner: owner}
	row := s.apply(&metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: create}}).GetBucket()
	s.buckets[name] = &scriptBucket{ref: &metapb.BucketRef{Name: name, Id: row.Id, Revision: row.Revision}}
	return s.buckets[name]
}

// recreateBucket deletes an empty bucket, whose history stays, and creates one of the same name.
func (s *spaceStore) recreateBucket(name string) {
	s.apply(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: s.buckets[name].ref}}})
	s.addBucket(name, name)
}

func scriptKey(n int) string { return fmt.Sprintf("%05d", n) }

func (s *spaceStore) putCommand(bucket string, a scriptArgs) *metapb.Command {
	b := s.buckets[bucket]
	sum := md5.Sum(nil)
	put := &metapb.PutObject{Bucket: b.ref, Key: scriptKey(b.written), Object: &metapb.NewObject{Etag: sum[:], Owner: "o"}}
	b.written++
	if a.has("inline") {
		data := make([]byte, object.InlineMax)
		put.Written = &metapb.Written{Inline: &metapb.InlineRow{Data: data, Crc: crc32c.Update(0, data)}}
		put.Object.Size = object.InlineMax
	} else {
		put.Written, _ = writeRun(s.t, s.m, 1)
		put.Object.Size = testBlobSize
	}
	return &metapb.Command{Op: &metapb.Command_PutObject{PutObject: put}}
}

// deleteCommand deletes the oldest keys of a bucket.
func (s *spaceStore) deleteCommand(bucket string, a scriptArgs) *metapb.Command {
	b := s.buckets[bucket]
	objects, batch := &metapb.DeleteObjects{Bucket: b.ref}, &metapb.Batch{Bucket: b.ref}
	for range a.count("keys", 1) {
		key, version := scriptKey(b.deleted), a.text("version", "")
		b.deleted++
		if a.has("long") {
			key += strings.Repeat("k", 1000)
		}
		objects.Keys = append(objects.Keys, &metapb.DeleteKey{Key: key, Version: version})
		batch.Ops = append(batch.Ops, &metapb.BatchOp{Key: key, Version: version, Op: &metapb.BatchOp_Delete{Delete: true}})
	}
	if a.has("only-gets") {
		batch.Ops = []*metapb.BatchOp{{Key: "key", Op: &metapb.BatchOp_Get{Get: true}}}
	}
	if a.has("batch") {
		return &metapb.Command{Op: &metapb.Command_Batch{Batch: batch}}
	}
	return &metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: objects}}
}

// historyRows returns the number of soft-deleted objects for each name of a bucket.
func (s *spaceStore) historyRows() map[string]uint64 {
	a, err := s.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{KeptOnly: true}}})
	require.NoError(s.t, err)
	rows := map[string]uint64{}
	for _, b := range a.GetHistory().GetBuckets() {
		rows[b.Bucket.Name] += b.Kept.GetKeptRows()
	}
	return rows
}

func needsEveryRun(object.RunBase) bool { return true }

// fakeDatabase has the sizes that a script sets, and records the calls that free space.
type fakeDatabase struct {
	mu      sync.Mutex
	state   databaseState
	calls   []string
	changed chan struct{} // not nil while a compaction hangs
}

type databaseState struct {
	bytes, changed int64
	oversized      int64 // new snapshots do not change it
	awaitsSnapshot bool
	compaction     string // works, fails, lacks-space or hangs
}

func (d *fakeDatabase) set(state databaseState) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state = state
	if d.changed != nil {
		close(d.changed)
		d.changed = nil
	}
}

func (d *fakeDatabase) get() databaseState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

func (d *fakeDatabase) record(call string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls = append(d.calls, call)
	return nil
}

func (d *fakeDatabase) takeCalls() (calls []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	calls, d.calls = d.calls, nil
	return calls
}

func (d *fakeDatabase) StateBytes() uint64                     { return uint64(d.get().bytes) }
func (d *fakeDatabase) UncompactedBytes() int64                { return d.get().changed }
func (d *fakeDatabase) AwaitsSnapshot() bool                   { return d.get().awaitsSnapshot }
func (d *fakeDatabase) Snapshot(context.Context) error         { return d.record("takes a snapshot") }
func (d *fakeDatabase) OversizedSnapshotBytes() (int64, error) { return d.get().oversized, nil }

func (d *fakeDatabase) ShrinkSnapshots(context.Context) error {
	return d.record("shrinks old snapshots")
}

func (d *fakeDatabase) Shrink(ctx context.Context) error {
	d.mu.Lock()
	d.calls = append(d.calls, "compacts")
	compaction, changed := d.state.compaction, make(chan struct{})
	d.changed = changed
	if compaction == "works" {
		d.state.changed = 0
	}
	d.mu.Unlock()
	switch compaction {
	case "fails":
		return errors.New("the compaction has failed")
	case "lacks-space":
		return syscall.ENOSPC
	case "hangs":
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
