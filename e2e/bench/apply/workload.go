package main

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"time"

	"golang.org/x/sys/unix"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/crc32c"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

const (
	batchPuts = 1000
	shards    = 256
)

// workload is a sequence of batches of puts, with keys in random order.
type workload struct {
	name   string
	size   uint64
	inline bool // the bytes are in the log entry, not on three volumes
	keys   int  // that are overwritten again and again; 0: each key is new
}

var workloads = []workload{
	{name: "inline", size: 100, inline: true},
	{name: "volumes", size: 1024},
	{name: "overwrite", size: 100, inline: true, keys: 50_000},
}

// result is the cost of one object.
type result struct {
	Apply       float64 // µs of CPU of the goroutine that applies
	Process     float64 // µs of CPU of all threads, with garbage collection, flushes and compactions
	Allocations float64
	Hash        string // of all rows
}

// store is a state machine on disk, and the session of one gateway.
type store struct {
	db      *kv.DB
	machine *meta.Machine
	index   uint64
	bucket  *metapb.BucketRef
	session []byte
	random  *rand.ChaCha8
}

func (w workload) run(objects int, level uint32) (r result, err error) {
	dir, err := os.MkdirTemp("", "minikv-apply")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	s := &store{session: make([]byte, 16), random: rand.NewChaCha8([32]byte{})}
	if s.db, err = kv.Open(vfs.OS(), dir, kv.Options{}); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.db.Close()) }()
	if err := s.create(level); err != nil {
		return r, err
	}
	entries := make([][]byte, max(1, objects/batchPuts))
	for i := range entries {
		if entries[i], err = encode(s.batch(w, i)); err != nil {
			return r, err
		}
	}
	if r, err = s.measure(entries); err != nil {
		return r, err
	}
	hash, err := s.machine.Hash()
	r.Hash = hex.EncodeToString(hash[:])
	return r, err
}

func (s *store) measure(entries [][]byte) (r result, err error) {
	if *profile != "" {
		f, err := os.Create(*profile)
		if err == nil {
			defer f.Close()
			err = pprof.StartCPUProfile(f)
		}
		if err != nil {
			return r, err
		}
		defer pprof.StopCPUProfile()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	debug.FreeOSMemory()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	thread, process := cpu(unix.CLOCK_THREAD_CPUTIME_ID), cpu(unix.CLOCK_PROCESS_CPUTIME_ID)
	for _, entry := range entries {
		if _, err := s.apply(entry); err != nil {
			return r, err
		}
	}
	n := float64(len(entries) * batchPuts)
	r.Apply = float64((cpu(unix.CLOCK_THREAD_CPUTIME_ID) - thread).Microseconds()) / n
	err = s.db.Flush()
	r.Process = float64((cpu(unix.CLOCK_PROCESS_CPUTIME_ID) - process).Microseconds()) / n
	runtime.ReadMemStats(&after)
	r.Allocations = float64(after.Mallocs-before.Mallocs) / n
	return r, err
}

func cpu(clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

func encode(c *metapb.Command) ([]byte, error) {
	c.Level, c.TimeMs, c.Seed = max(c.Level, meta.LevelOf(c)), 1_700_000_000_000, make([]byte, 16)
	return meta.EncodeEntry(nil, &metapb.Entry{Level: c.Level, Commands: []*metapb.Command{c}})
}

// apply does what a coordinator does with a committed entry.
func (s *store) apply(entry []byte) (*metapb.Result, error) {
	e, err := meta.DecodeEntry(entry)
	if err != nil {
		return nil, err
	}
	s.index++
	b := s.db.NewBatch()
	results, err := s.machine.Apply(b, s.index, e)
	if err == nil && results[0].Failed {
		err = errors.New(results[0].Message)
	}
	if err == nil {
		err = b.SetApplied(s.index, 1)
	}
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return results[0], b.Commit()
}

// create makes a cluster of three volumes with a session and a bucket.
func (s *store) create(level uint32) (err error) {
	if s.machine, err = meta.New(s.db); err != nil {
		return err
	}
	cluster := &metapb.CreateCluster{Id: make([]byte, 16), Fsync: "always", Pool: &metapb.PoolRow{Shards: shards, Replication: 3, BlobSize: 4 << 20}}
	for n := range uint32(3) {
		cluster.Volumes = append(cluster.Volumes, &metapb.VolumeRow{Number: n + 1, Id: binary.BigEndian.AppendUint32(make([]byte, 12), n)})
	}
	for n := range uint32(shards) {
		cluster.Shards = append(cluster.Shards, &metapb.ShardRow{Shard: n, Epoch: 1, Members: []uint32{1, 2, 3}})
	}
	for _, c := range []*metapb.Command{
		{Op: &metapb.Command_CreateCluster{CreateCluster: cluster}, Level: level},
		{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: level}}},
		{Op: &metapb.Command_OpenSession{OpenSession: &metapb.OpenSession{Id: s.session}}},
		{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: "bench", Owner: owner}}},
	} {
		entry, err := encode(c)
		if err != nil {
			return err
		}
		r, err := s.apply(entry)
		if err != nil {
			return err
		}
		s.bucket = &metapb.BucketRef{Name: r.GetBucket().GetName(), Id: r.GetBucket().GetId()}
	}
	return nil
}

// owner has the length of a canonical user ID.
const owner = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

func (s *store) bytes(n uint64) []byte {
	b := make([]byte, n)
	_, _ = s.random.Read(b) // it never fails
	return b
}

// batch is the command that a gateway proposes for the workload's nth batch.
func (s *store) batch(w workload, n int) *metapb.Command {
	batch := &metapb.Batch{Bucket: s.bucket}
	for i := n * batchPuts; i < (n+1)*batchPuts; i++ {
		put := &metapb.BatchPut{Object: &metapb.NewObject{
			Size: w.size, Etag: s.bytes(16), Owner: owner, Checksum: &metapb.Checksum{Algorithm: 3, Type: 1, Value: s.bytes(8)},
		}}
		if w.inline {
			data := s.bytes(w.size)
			put.Written = &metapb.Written{Inline: &metapb.InlineRow{Data: data, Crc: crc32c.Checksum(data)}}
		} else {
			put.Written = onVolumes(uint64(i), w.size)
		}
		key := i
		if w.keys > 0 {
			key %= w.keys
		}
		batch.Ops = append(batch.Ops, &metapb.BatchOp{Key: fmt.Sprintf("dir/%016x", uint64(key)*0x9E3779B97F4A7C15), Op: &metapb.BatchOp_Put{Put: put}})
	}
	sequence := uint64(n + 1)
	return &metapb.Command{Session: s.session, Sequence: sequence, LowestOutstanding: sequence, Op: &metapb.Command_Batch{Batch: batch}}
}

// onVolumes is the nth run of a gateway, which names them in blocks of 65,536.
func onVolumes(n, size uint64) *metapb.Written {
	var random [12]byte
	binary.BigEndian.PutUint64(random[:], (n>>16+1)*0x9E3779B97F4A7C15)
	binary.BigEndian.PutUint16(random[10:], uint16(n))
	base := object.NewRunBase(0, random)
	return &metapb.Written{
		LowestEpoch: 1, Run: &metapb.Run{Base: base[:], BlobSize: 4 << 20, Length: size, Ranges: []*metapb.CounterRange{{Count: 1}}},
		Shards: []*metapb.ShardWrite{{
			Shard: base.Blob(0).Shard(shards), Epoch: 1, Confirmations: []*metapb.Confirmation{{Volumes: []uint32{1, 2, 3}, Counters: []uint32{0}}},
		}},
	}
}
