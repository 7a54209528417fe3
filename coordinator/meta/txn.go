package meta

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta/internal/codec"
	"minikv/proto/metapb"
)

// txn is what one command changes. Changes stay in the transaction until commit, so that a refusal
// leaves no trace (M1); reads of single rows see them, scans do not.
type txn struct {
	m             *Machine
	b             *kv.Batch
	c             *metapb.Command
	index         uint64
	number        uint16 // of the command in the entry
	op            uint16 // of the operation in the command
	queued        uint32 // next number of a queue row in the entry
	blockLoads    int    // new blocks of runs; see published
	stats         counters
	cluster       *metapb.ClusterRow // set when changed
	layout        bool               // pools, shards and volumes changed all at once
	shards        []*metapb.ShardRow // changed
	volumes       []*metapb.VolumeRow
	pools         []*metapb.PoolRow
	stripes       []stripeChange
	buckets       []string      // changed names
	endedSessions [][idLen]byte // sessions that ended
	usages        []usageChange
	usageKeys     usageKeys
	// uncounted is what the sums did not have: see noteUncounted.
	uncounted      struct{ objects, bytes uint64 }
	missing        []missingAt // scratch of verify
	confirm        []confirmed // scratch of verify
	arena          []byte      // keys and values of pending
	pending        []change    // in order of first change
	pendingIndex   pendingIndex
	ahead          change // the stored row of a batch's current operation; see readAhead
	decoder        codec.Decoder
	scratch        []byte
	by             string                     // who makes the changes, for the history
	historyChanged bool                       // a history has changed
	feeds          map[string]*metapb.FeedRow // changed, by bucket id; nil: removed
	renaming       struct{ from, to string }  // set during a move

	slicesLeft int               // that the command may still count; see countBody
	charged    Space             // bytes that have begun to count as kept
	writer     *metapb.BucketRow // that a client writes to; see noteWrites
	written    Space
}

type change struct {
	key, value []byte // nil value: deleted
}

// counters are what StatsAnswer counts, as differences.
type counters struct {
	buckets, objects, bytes, uploads, queued, missing, sessions, inlineObjects, inlineBytes int64
	stagedObjects, stagedBytes                                                              int64
	keptRows, keptBytes, keptMetadataBytes, snapshotBytes                                   int64
	writtenBytes, writtenMetadataBytes, restoring, pushedOut, uncounted                     int64
}

// begin makes the transaction empty for the next command.
func (t *txn) begin(b *kv.Batch, index uint64, number uint16, c *metapb.Command) {
	t.b, t.c, t.index, t.number, t.op = b, c, index, number, 0
	t.queued, t.blockLoads, t.by, t.historyChanged = t.m.queued, 0, c.By, false
	t.stats, t.cluster, t.layout = counters{}, nil, false
	t.uncounted.objects, t.uncounted.bytes = 0, 0
	t.shards, t.volumes, t.pools, t.stripes = nil, nil, nil, t.stripes[:0]
	t.buckets, t.endedSessions, t.usages = t.buckets[:0], t.endedSessions[:0], t.usages[:0]
	t.arena, t.pending, t.pendingIndex = t.arena[:0], t.pending[:0], t.pendingIndex[:0]
	t.ahead, t.usageKeys.of = change{}, nil
	t.slicesLeft, t.charged, t.writer, t.written = countSlicesMax, Space{}, nil, Space{}
	clear(t.feeds)
}

// Get appends the value of key, changes of this transaction included.
func (t *txn) Get(dst, key []byte) ([]byte, bool, error) {
	if i := t.find(key); i >= 0 {
		v := t.pending[i].value
		return append(dst, v...), v != nil, nil
	}
	if a := &t.ahead; a.key != nil && bytes.Equal(a.key, key) {
		return append(dst, a.value...), a.value != nil, nil
	}
	return t.b.Get(dst, key)
}

// load reads a row.
func (t *txn) load(key []byte, m proto.Message) (bool, error) {
	v, found, err := t.peek(key)
	if err != nil || !found {
		return false, err
	}
	return true, decodeRow(v, m)
}

// peek returns the value of a key. It is valid until the next use of the transaction.
func (t *txn) peek(key []byte) (value []byte, found bool, err error) {
	n := len(t.arena)
	v, found, err := t.Get(t.arena, key)
	if err != nil || !found {
		return nil, false, err
	}
	t.arena = v[:n] // the bytes after n are free again
	return v[n:], true, nil
}

// store writes a row.
func (t *txn) store(key []byte, m proto.Message) error {
	n := len(t.arena)
	a, err := codec.Append(t.arena, m)
	if err != nil {
		return err
	}
	t.arena = a
	v := a[n:len(a):len(a)]
	if v == nil {
		v = []byte{} // nil would delete
	}
	t.put(key, v)
	return nil
}

// remove deletes a row.
func (t *txn) remove(key []byte) { t.put(key, nil) }

// commit moves the changes to the batch and to what the machine has cached.
func (t *txn) commit() error {
	if err := t.writePending(); err != nil {
		return err
	}
	if t.historyChanged || t.correctsTime() {
		if err := t.noteTime(); err != nil {
			return err
		}
	}
	return t.m.absorb(t)
}

func (t *txn) write(c change) error {
	if c.value == nil {
		return t.b.Delete(c.key)
	}
	return t.b.Set(c.key, c.value)
}

// version is the stamp of the operation at hand.
func (t *txn) version() []byte { return stamp(t.index, t.number, t.op) }

// newID is a new id for an upload or body: the stamp of the operation and four bytes of the
// command's seed, from one of its quarters. Ids sort by creation.
func (t *txn) newID(quarter int) []byte {
	id := t.version()
	var r [4]byte
	if s := t.c.GetSeed(); len(s) >= 4*quarter+4 {
		copy(r[:], s[4*quarter:])
	}
	return append(id, r[:]...)
}
