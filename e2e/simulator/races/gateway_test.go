package races

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/objects"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/volume"

	hist "minikv/e2e/history"
)

// simMeta is one node's client of the coordinators, and finds their leader. Like the client in
// internal/cluster/rpc, it resends a command to another coordinator only if the command has
// certainly not been proposed.
type simMeta struct {
	s    *sim
	from string

	mu   sync.Mutex // guards last
	last int        // the index of the coordinator that responded last
}

var _ metaclient.Coordinator = (*simMeta)(nil)

func (m *simMeta) at(n int) (*simCoord, int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := (m.last + n) % simNodes
	return m.s.coords[simName("c", i)], i
}

func (m *simMeta) answered(i int) {
	m.mu.Lock()
	m.last = i
	m.mu.Unlock()
}

// Propose implements metaclient.Coordinator.
func (m *simMeta) Propose(ctx context.Context, cmd *metapb.Command) (res *metapb.Result, err error) {
	for n := range simNodes {
		c, i := m.at(n)
		var sent bool
		sent, err = m.s.call(ctx, m.from, c.name, func() error {
			coord := c.current()
			if coord == nil {
				return errs.E("sim", errs.NotProposed, "down")
			}
			if res, err = coord.Propose(ctx, cmd); err == nil && !res.Failed && m.s.coded != nil {
				m.s.coded.check(m.s.t, cmd.GetPutObject().GetWritten())
			}
			return err
		})
		switch {
		case err == nil:
			m.answered(i)
			return res, nil
		case sent && err == errLost:
			return nil, errs.WrapKind("sim.Propose", errs.IndeterminateResult, err)
		case !sent || errs.Is(err, errs.NotLeader) || errs.Is(err, errs.NotProposed):
			err = errs.WrapKind("sim.Propose", errs.NotProposed, err)
		default:
			return nil, err
		}
	}
	return nil, err
}

// Read implements metaclient.Coordinator.
func (m *simMeta) Read(ctx context.Context, q *metapb.Query) (a *metapb.Answer, err error) {
	for n := range simNodes {
		c, i := m.at(n)
		_, err = m.s.call(ctx, m.from, c.name, func() error {
			coord := c.current()
			if coord == nil {
				return errLost
			}
			a, err = coord.Read(ctx, q)
			return err
		})
		if err == nil {
			m.answered(i)
			return a, nil
		}
	}
	return nil, err
}

// simRuns looks up the states of runs for a volume's garbage collector.
type simRuns struct{ m *simMeta }

func (r simRuns) RunStates(ctx context.Context, bases []object.RunBase) ([]object.RunState, uint64, error) {
	q := &metapb.RunStatesQuery{}
	for i := range bases {
		q.Bases = append(q.Bases, bases[i][:])
	}
	a, err := r.m.Read(ctx, &metapb.Query{Q: &metapb.Query_RunStates{RunStates: q}})
	if err != nil {
		return nil, 0, err
	}
	out := make([]object.RunState, len(bases))
	for i, st := range a.GetRunStates().GetStates() {
		out[i].Life = []object.RunLife{object.RunNone, object.RunDying, object.RunAlive}[st.State]
		for _, c := range st.Ranges {
			out[i].Ranges = append(out[i].Ranges, object.CounterRange{First: c.First, Count: c.Count, Pool: uint8(c.Pool)})
		}
	}
	return out, a.GetRunStates().GetHorizon(), nil
}

// simBlobs lets a coordinator delete blobs on the simulated volumes.
type simBlobs struct {
	s    *sim
	from string
}

func (b simBlobs) Delete(ctx context.Context, number uint32, ids ...object.BlobID) error {
	return b.s.vols[number].call(ctx, b.from, func(v *volume.Server) error { return v.Delete(ctx, ids...) })
}

// simVolumes gives a gateway access to the simulated volumes.
type simVolumes struct {
	s    *sim
	from string
}

func (x simVolumes) Volume(number uint32) (objects.Volume, bool) {
	v := x.s.vols[number]
	return simVolume{v, x.from}, v != nil
}

type simVolume struct {
	v    *simVol
	from string
}

func (x simVolume) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error) {
	// Copy the data, because a delayed request may be read after its sender has moved on.
	var copied [][]byte
	for _, d := range data {
		copied = append(copied, bytes.Clone(d))
	}
	var stored bool
	err = x.v.call(ctx, x.from, func(v *volume.Server) (err error) {
		stored, err = v.Prepare(ctx, id, ep, copied)
		return err
	})
	if err == nil && stored && id.Coded() {
		x.v.s.coded.confirm(id, x.v.number)
	}
	return stored, err
}

func (x simVolume) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (bool, error) {
	var stored bool
	err := x.v.call(ctx, x.from, func(v *volume.Server) (err error) {
		stored, err = v.PrepareMany(ctx, ids, epochs, data)
		return err
	})
	return stored, err
}

func (x simVolume) Commit(ctx context.Context, ids ...object.BlobID) error {
	return x.v.call(ctx, x.from, func(v *volume.Server) error { return v.Commit(ctx, ids...) })
}

func (x simVolume) Abort(ctx context.Context, ids ...object.BlobID) error {
	return x.v.call(ctx, x.from, func(v *volume.Server) error { return v.Abort(ctx, ids...) })
}

func (x simVolume) ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (n int, err error) {
	err = x.v.call(ctx, x.from, func(v *volume.Server) error {
		n, err = v.ReadAt(ctx, id, dst, off)
		return err
	})
	return n, err
}

// simGate is a gateway without listeners.
type simGate struct {
	name string
	meta *metaclient.Client
	gate *gateway.Gateway
	objs *objects.Objects // the same as gate.Objects
	row  *metapb.BucketRow
}

const simBucket = "histories"

// simWorkers is the interval of the gateways' background workers. It is short, so that the moves of
// staged objects race with the operations of a history.
const simWorkers = 300 * time.Millisecond

// openGates opens the gateways g1 to g3.
func (s *sim) openGates() (gates []*simGate) {
	for i := range simNodes {
		gates = append(gates, s.openGate(simName("g", i)))
	}
	return gates
}

// openGate opens a gateway once the cluster serves, and creates simBucket unless it exists.
// sim.close closes the gateway.
func (s *sim) openGate(name string) *simGate {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	m, err := metaclient.New(ctx, &simMeta{s: s, from: name}, metaclient.Config{RetryFor: time.Second, RenewEvery: 5 * time.Second})
	require.NoError(s.t, err)
	gate, err := gateway.Open(ctx, gateway.Options{
		Accounts: simAccounts(), Connect: gateway.Connected(m, simVolumes{s, name}),
		RingSlots:       []keyring.Slot{keyring.File{Read: func() ([]byte, error) { return make([]byte, 32), nil }}},
		BodyBudgetBytes: 16 << 20, InlineMax: s.inlineMax, Encrypt: s.encrypt,
		Staging: s.staging, Node: name, WorkerInterval: simWorkers,
	})
	require.NoError(s.t, err)
	g := &simGate{name: name, meta: m, gate: gate, objs: gate.Objects}
	s.gates = append(s.gates, g)
	_, err = g.objs.CreateBucket(ctx, ownerAsks(iam.CreateBucket, simBucket, ""), &metapb.CreateBucket{Owner: "o"}, nil)
	if !errs.Is(err, errs.BucketOwned) {
		require.NoError(s.t, err)
	}
	if s.versions {
		permit, err := g.objs.Allow(ctx, ownerAsks(iam.PutBucketVersioning, simBucket, ""))
		require.NoError(s.t, err)
		require.NoError(s.t, g.objs.SetVersioning(ctx, permit, metapb.Versioning_ENABLED))
	}
	g.row, err = g.objs.Bucket(ctx, ownerAsks(iam.ListBucket, simBucket, ""))
	require.NoError(s.t, err)
	return g
}

func (g *simGate) close() {
	g.gate.Close()
	_ = g.meta.Close()
}

var _ hist.Store = (*simStore)(nil)

// simStore implements history.Store on top of a gateway's objects package.
type simStore struct{ g *simGate }

// bucketOwner owns the buckets of the tests that call gateway/objects directly.
var bucketOwner = &iam.Account{CanonicalID: "o"}

func ownerAsks(action iam.Action, bucket object.Bucket, key object.Key) objects.Ask {
	return objects.Ask{Who: bucketOwner, Action: action, Bucket: bucket, Key: key}
}

func (x simStore) ask(action iam.Action, key string) objects.Ask {
	return ownerAsks(action, simBucket, object.Key(key))
}

// permit authorizes an action. If the bucket had no documents, such as a policy, when the gateway
// was opened, it uses the bucket row from that time.
func (x simStore) permit(ctx context.Context, action iam.Action, key string) (objects.Permit, error) {
	if x.g.row.Revision != 0 {
		return x.g.objs.Allow(ctx, x.ask(action, key))
	}
	return objects.Grant(x.g.row, x.ask(action, key))
}

// outcome wraps err in the history error that describes its outcome, if that is known.
func (simStore) outcome(err error) error {
	switch errs.KindOf(err) {
	case errs.Precondition:
		return fmt.Errorf("%w: %w", hist.ErrPrecondition, err)
	case errs.NoSuchKey:
		return fmt.Errorf("%w: %w", hist.ErrAbsent, err)
	case errs.Unsupported: // renames are not supported in versioned buckets
		return fmt.Errorf("%w: %w", hist.ErrRefused, err)
	}
	return err
}

func etagOf(row *metapb.ObjectRow) string {
	e := digest.ETag{Parts: row.EtagParts}
	copy(e.Sum[:], row.Etag)
	return e.String()
}

func conditionsOf(c hist.Condition) *metapb.Conditions {
	switch c.When {
	case hist.IfAbsent:
		return &metapb.Conditions{IfNoneMatchAny: true}
	case hist.IfMatch:
		return &metapb.Conditions{IfMatch: []string{c.ETag}}
	}
	return nil
}

func (x simStore) Get(ctx context.Context, key string) (hist.Object, error) {
	obj, rd, err := x.g.objs.Open(ctx, x.ask(iam.GetObject, key), objects.GetRequest{WantBody: true},
		func(o *objects.Object) (uint64, uint64, error) { return 0, o.Size, nil })
	if err != nil {
		return hist.Object{}, x.outcome(err)
	}
	if rd != nil {
		defer func() { _ = rd.Close() }()
	}
	if obj.Row == nil || obj.Row.DeleteMarker {
		return hist.Object{}, hist.ErrAbsent
	}
	body, err := io.ReadAll(rd)
	return hist.Object{Key: key, ETag: etagOf(obj.Row), Body: body}, err
}

func (x simStore) Head(ctx context.Context, key string) (hist.Object, error) {
	obj, err := x.g.objs.Stat(ctx, x.ask(iam.GetObject, key), objects.GetRequest{})
	if err != nil {
		return hist.Object{}, x.outcome(err)
	}
	if obj.Row == nil || obj.Row.DeleteMarker {
		return hist.Object{}, hist.ErrAbsent
	}
	return hist.Object{Key: key, ETag: etagOf(obj.Row)}, nil
}

func (x simStore) Put(ctx context.Context, key string, body []byte, c hist.Condition) error {
	permit, err := x.permit(ctx, iam.PutObject, key)
	if err == nil {
		_, err = x.g.objs.Put(ctx, objects.PutRequest{
			Permit: permit, Conditions: conditionsOf(c), Body: objects.Body{Reader: bytes.NewReader(body), Size: int64(len(body))},
		})
	}
	return x.outcome(err)
}

func (x simStore) Delete(ctx context.Context, key string, c hist.Condition) error {
	permit, err := x.permit(ctx, iam.DeleteObject, key)
	if err != nil {
		return x.outcome(err)
	}
	cond := conditionsOf(c)
	res, err := x.g.objs.Delete(ctx, permit, []*metapb.DeleteKey{{Key: key, Conditions: cond, Strict: cond != nil}})
	if err != nil {
		return x.outcome(err)
	}
	if r := res.Results[0]; r.Failed {
		return x.outcome(errs.E("sim", errs.Kind(r.Kind), "%s", r.Message))
	}
	return nil
}

func (x simStore) Copy(ctx context.Context, from, to string) error {
	permit, err := x.permit(ctx, iam.PutObject, to)
	if err != nil {
		return x.outcome(err)
	}
	source, err := x.permit(ctx, iam.GetObject, from)
	if err == nil {
		_, err = x.g.objs.Copy(ctx, objects.CopyRequest{Permit: permit, Source: objects.CopySource{Permit: source}})
	}
	return x.outcome(err)
}

func (x simStore) Move(ctx context.Context, from, to string) error {
	permit, err := x.permit(ctx, iam.PutObject, to)
	if err == nil {
		err = x.g.objs.Rename(ctx, objects.RenameRequest{Permit: permit, Source: object.Key(from)})
	}
	return x.outcome(err)
}

func (x simStore) List(ctx context.Context, prefix, after string, limit int) (hist.Page, error) {
	page, err := x.g.objs.List(ctx, x.ask(iam.ListBucket, ""), &metapb.ListObjectsQuery{Prefix: prefix, After: after, Limit: uint32(limit)})
	if err != nil {
		return hist.Page{}, x.outcome(err)
	}
	p := hist.Page{More: page.Truncated}
	for _, e := range page.Entries {
		p.Objects = append(p.Objects, hist.Object{Key: e.Key, ETag: etagOf(e.Row)})
	}
	return p, nil
}

func (x simStore) Batch(ctx context.Context, ops []hist.BatchOp) ([]hist.BatchResult, error) {
	in := make([]objects.BatchOp, len(ops))
	for i, o := range ops {
		in[i] = objects.BatchOp{Key: object.Key(o.Key), Conditions: conditionsOf(o.Cond), Delete: o.Kind == hist.Delete, Get: o.Kind == hist.Get,
			From: object.Key(o.From)}
		if o.Kind == hist.Put {
			in[i].Put = &objects.BatchPut{Value: o.Body}
		}
	}
	res, err := x.g.objs.Batch(ctx, x.ask("", ""), in)
	if errs.Is(err, errs.NoSuchKey) {
		return nil, fmt.Errorf("%w: %w", hist.ErrPrecondition, err)
	}
	if err != nil {
		return nil, x.outcome(err)
	}
	var out []hist.BatchResult
	for i, r := range res.Results {
		b := hist.BatchResult{Object: hist.Object{Key: ops[i].Key}}
		if ops[i].Kind != hist.Put {
			b.Found = map[bool]hist.Found{true: hist.Yes, false: hist.No}[r.Found]
		}
		if r.Row != nil {
			b.Object.ETag = etagOf(r.Row)
		}
		out = append(out, b)
	}
	return out, nil
}
