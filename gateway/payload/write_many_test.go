package payload

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// fakeManyVolume is a fakeVolume with PrepareMany, whose calls it counts. Such a call stops at the
// first blob that fails.
type fakeManyVolume struct {
	*fakeVolume
	shared atomic.Int32
}

func (v *fakeManyVolume) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (durable bool, err error) {
	v.shared.Add(1)
	for i := 0; i < len(ids) && err == nil; i++ {
		durable, err = v.Prepare(ctx, ids[i], epochs[i], data[i:i+1])
	}
	return durable, err
}

// WriteMany makes one batched call to each volume, writes every blob to a quorum (P1), and aborts
// all blobs that no run references (P3).
func TestWriteMany(t *testing.T) {
	type hook = func(context.Context, object.BlobID, object.Epochs) error
	var calls atomic.Int32
	staleOnce := func(context.Context, object.BlobID, object.Epochs) error {
		if calls.Add(1) == 10 {
			return errs.E("fake", errs.StaleShardEpoch, "injected")
		}
		return nil
	}
	down, full := failing(errs.Unavailable), failing(errs.StorageFull)
	for name, c := range map[string]struct {
		volumes, replicas int
		hooks             []hook // prepare hooks for volumes 1, 2, and so on
		unsynced          bool
		want              errs.Kind
	}{
		"healthy":                  {volumes: 5, replicas: 3},
		"a replica is down":        {volumes: 3, replicas: 3, hooks: []hook{down}},
		"a replica hangs":          {volumes: 3, replicas: 3, hooks: []hook{hanging}},
		"some shards lack quorums": {volumes: 5, replicas: 3, hooks: []hook{down, down}},
		"a shard has moved":        {volumes: 1, replicas: 1, hooks: []hook{staleOnce}},
		"no quorum":                {volumes: 3, replicas: 3, hooks: []hook{down, down}, want: errs.Unavailable},
		"not synced":               {volumes: 3, replicas: 3, unsynced: true, want: errs.Unavailable},
		"full":                     {volumes: 3, replicas: 3, hooks: []hook{full, full}, want: errs.StorageFull},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := newCluster(c.volumes, c.replicas, 10, 64<<10)
				cl.forEachVolume(func(n uint32, v *fakeVolume) {
					v.unsynced, cl.volumes[n] = c.unsynced, (&fakeManyVolume{fakeVolume: v})
					if int(n) <= len(c.hooks) {
						v.prepare = c.hooks[n-1]
					}
				})
				s := NewStore(cl, Options{})
				s.stragglers = time.Minute
				if name == "a replica hangs" {
					s.stragglers = time.Millisecond
				}
				writes := make([]*Write, 200)
				for i := range writes {
					var err error
					writes[i], err = s.Small(body(8+i), WriteOptions{Digests: md5Only})
					require.NoError(t, err)
				}
				err := s.WriteMany(t.Context(), writes)
				require.Equal(t, c.want, errs.KindOf(err), "%v", err)
				named := map[object.BlobID]bool{}
				for i := 0; i < len(writes) && err == nil; i++ {
					written, err := writes[i].Written(t.Context())
					require.NoError(t, err)
					require.GreaterOrEqual(t, len(written.Shards[0].Confirmations[0].Volumes), quorum(c.replicas))
					got, err := readAll(s, written.Run, 0, written.Run.Length)
					require.NoError(t, err)
					require.Equal(t, body(8+i), got)
					named[object.RunBase(written.Run.Base).Blob(written.Run.Ranges[0].First)] = true
				}
				s.Close()
				cl.forEachVolume(func(n uint32, v *fakeVolume) {
					require.EqualValues(t, 1, cl.volumes[n].(*fakeManyVolume).shared.Load())
					for id := range v.blobs {
						require.True(t, named[id], "volume %d keeps a blob of no run", n)
					}
				})
			})
		})
	}
}

// Store.Stored rejects inline data that fails its checksum, so that the mover never copies it to
// volumes (I10).
func TestDamagedInlineBytesAreNotMoved(t *testing.T) {
	_, err := newStore(t, newCluster(1, 1, 1, 64<<10), Options{}).Stored(&metapb.InlineRow{Data: []byte("text"), Crc: 1})
	require.Equal(t, errs.Corrupt, errs.KindOf(err))
}
