package races

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/vfs"
	"minikv/volume"
	"minikv/volume/store"
)

// simVol is a volume with an in-memory disk, which can crash and restart.
type simVol struct {
	s      *sim
	name   string
	number uint32
	lost   atomic.Bool // if set, the volume is permanently unreachable

	mu  sync.Mutex // guards the fields below
	fs  *vfs.Mem
	vol *volume.Server // nil while the volume is down
}

func (v *simVol) current() *volume.Server {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.vol
}

func (v *simVol) open() {
	vol, err := volume.Open("/volume", volume.Config{CollectEvery: 500 * time.Millisecond, Store: store.Options{
		FS: v.fs, Reserve: -1, Ballast: -1, SmallSegment: 256 << 10, LargeSegment: 512 << 10, FirstSegment: 128 << 10,
		LargeBlob: 32 << 10, GroupBytes: 64 << 10, BlobMax: v.s.blob,
	}})
	if err == nil {
		err = vol.Shards(simShards)
	}
	if err != nil {
		v.s.t.Errorf("open %s: %v", v.name, err)
		return
	}
	v.mu.Lock()
	v.vol = vol
	v.mu.Unlock()
	vol.Start(simRuns{&simMeta{s: v.s, from: v.name}})
}

func (v *simVol) crash() {
	if !v.s.markDown(v.name) {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	old, fs := v.vol, v.fs
	v.fs, v.vol = fs.CrashClone(v.s.survival()), nil
	if old != nil {
		v.s.wg.Go(func() { _ = old.Close() })
	}
}

func (v *simVol) restart() {
	v.s.markUp(v.name)
	v.open()
}

// call runs do on the volume as an RPC from the node named from.
func (v *simVol) call(ctx context.Context, from string, do func(*volume.Server) error) error {
	_, err := v.s.call(ctx, from, v.name, func() error {
		vol := v.current()
		if vol == nil || v.lost.Load() {
			return errLost
		}
		return do(vol)
	})
	return err
}
