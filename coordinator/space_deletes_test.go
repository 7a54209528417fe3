package coordinator_test

import (
	"crypto/md5"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/cluster/metaclient"
	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Deletes that outrun a slow compaction would fill the disk for good (I11).
func TestDeletesKeepWaitingForASlowCompaction(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := &spaceScript{openSpaceStore(t, scriptArgs{t: t})}
		s.lines("bucket a", "database size=16 compaction=hangs", "disk free=8", "delete a keys=1000 long", "shrink")
		for range 5 {
			require.Equal(t, "retry later after 3s", s.lines("delete a"))
		}
		require.Equal(t, "ok", s.lines("database size=16", "delete a"))
	})
}

// fillWithTinyObjects writes inline objects until the disk is full, and returns their keys.
func fillWithTinyObjects(t *testing.T, m *metaclient.Client, b *metapb.BucketRef) (keys []string) {
	for {
		batch := &metapb.Batch{Bucket: b}
		for i := range 500 {
			data := sha256.Sum256(fmt.Append(nil, len(keys)+i))
			etag := md5.Sum(data[:])
			batch.Ops = append(batch.Ops, &metapb.BatchOp{Key: fmt.Sprintf("%x", data), Op: &metapb.BatchOp_Put{Put: &metapb.BatchPut{
				Object:  &metapb.NewObject{Size: uint64(len(data)), Etag: etag[:], Owner: "o"},
				Written: &metapb.Written{Inline: &metapb.InlineRow{Data: data[:], Crc: crc32c.Checksum(data[:])}},
			}}})
		}
		_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_Batch{Batch: batch}})
		if errs.Is(err, errs.StorageFull) || space.IsFreeing(err) {
			return keys
		}
		must(t, err)
		for _, op := range batch.Ops {
			keys = append(keys, op.Key)
		}
		time.Sleep(200 * time.Millisecond) // lets the coordinator measure its database
	}
}

// TestRetryingClientsDeleteEverythingOnAFullDisk checks that a flood of deletes succeeds on a disk
// that is full of metadata, although another program has taken half of the reserve (I11).
func TestRetryingClientsDeleteEverythingOnAFullDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		mem := vfs.NewMem()
		mem.SetCapacity(32 << 20)
		cfg := testConfig(t, mem, "/c")
		cfg.BallastBytes, cfg.SoftDelete = 0, 24*time.Hour
		cfg.KV.MemTableBytes = 4 << 20
		cfg.Blobs = &fakeVolumes{deleted: map[object.BlobID]int{}}
		cfg.OpenReads = func(decided uint64) object.OpenReads { return object.OpenReads{Unread: decided} }
		cfg.VolumeFull = func() bool { return false }
		c := open(t, cfg)
		m := connect(t, c)
		b := createBucket(t, m, "bucket")
		keys := fillWithTinyObjects(t, m, b)

		usage, err := mem.GetDiskUsage("/c")
		must(t, err)
		mem.SetNeighbor(int64(usage.AvailBytes) - 10<<20)

		var clients sync.WaitGroup
		deadline := time.Now().Add(10 * time.Minute)
		for page := range slices.Chunk(keys, 1000) {
			request := &metapb.DeleteObjects{Bucket: b}
			for _, key := range page {
				request.Keys = append(request.Keys, &metapb.DeleteKey{Key: key})
			}
			clients.Go(func() {
				for {
					_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: request}})
					if !space.IsFreeing(err) || time.Now().After(deadline) {
						assert.NoError(t, err)
						return
					}
				}
			})
		}
		clients.Wait()
		require.Zero(t, c.Counts().Objects)
		mem.SetNeighbor(0)
		require.Eventually(t, func() bool { return put(t.Context(), m, b, "new") == nil }, time.Minute, time.Second)
	})
}

func TestQuotaIsAFullDisk(t *testing.T) {
	simulate(t, func(t *testing.T) {
		mem := vfs.NewMem()
		mem.SetCapacity(1 << 30)
		cfg := testConfig(t, mem, "/c")
		cfg.BallastBytes = 6 << 20
		c := open(t, cfg)
		m := connect(t, c)
		b := createBucket(t, m, "bucket")
		for _, key := range []string{"a", "b", "c"} {
			must(t, put(t.Context(), m, b, key))
		}
		time.Sleep(time.Minute)
		used := func() int64 {
			u, err := mem.GetDiskUsage("/c")
			must(t, err)
			return int64(u.UsedBytes)
		}
		requireFull := func(keyToDelete string) {
			t.Helper()
			deleteKey(t, m, b, keyToDelete)
			require.Eventually(t, func() bool { return c.Status().StorageFull }, time.Minute, time.Second)
			err := put(t.Context(), m, b, "new")
			require.Equal(t, errs.StorageFull, errs.KindOf(err))
			require.ErrorContains(t, err, space.QuotaIsUsedUp)
			require.Negative(t, c.Room())
			time.Sleep(time.Minute)
			require.True(t, c.Status().StorageFull, "the released ballast is no room for writes")
		}

		quota := used()
		mem.SetQuota(quota)
		must(t, c.Snapshot()) // its flush is the first write that needs space
		requireFull("a")

		mem.SetQuota(0)
		require.Eventually(t, func() bool { return put(t.Context(), m, b, "new") == nil }, time.Minute, time.Second)
		require.Zero(t, c.MissingBallast())

		must(t, m.Close())
		must(t, c.Close())
		mem.SetQuota(used())
		c = open(t, cfg)
		m = connect(t, c)
		requireFull("b")
	})
}
