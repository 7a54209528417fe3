package payload

import (
	"context"
	"crypto/md5"
	"hash"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"minikv/internal/digest/hashlanes"
	"minikv/internal/object"
)

// watchedHash records whether it was written to.
type watchedHash struct {
	hash.Hash
	written atomic.Bool
}

func (h *watchedHash) Write(p []byte) (int, error) {
	h.written.Store(true)
	return len(p), nil
}

// A blob of 1 MiB ends in small chunks. Idle streams make the scheduler delay all hashing until a
// result is needed, and the first stream in its queue shows when that happens.
func TestABlobIsWrittenWithoutWaitingForItsMD5(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(1, 1, 4, 4<<20)
		s := newStore(t, c, Options{})
		s.placing.add(time.Second)
		for range runtime.NumCPU() {
			idle := &hashlanes.Stream{Hash: md5.New(), Scheduler: s.md5}
			idle.Feed([]byte{0})
			idle.Wait()
			defer idle.Close()
		}
		var watched watchedHash
		first := &hashlanes.Stream{Hash: &watched, Scheduler: s.md5, Delay: time.Hour}
		first.Feed([]byte{0})
		defer first.Close()
		synctest.Wait()
		if watched.written.Load() {
			t.Skip("hashing is never delayed without SIMD lanes")
		}

		c.fakes[1].prepare = func(context.Context, object.BlobID, object.Epochs) error {
			assert.False(t, watched.written.Load(), "the upload waited for its MD5")
			return nil
		}
		data := body(1 << 20)
		w, _ := mustWrite(t, s, data)
		assert.Equal(t, md5.Sum(data), w.Sums.MD5)
	})
}
