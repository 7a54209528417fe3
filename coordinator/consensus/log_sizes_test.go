package consensus

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// fileSizes returns the total size of the files in dir, and the size of the largest one.
func fileSizes(t *testing.T, fs vfs.FS, dir string) (total, largest uint64) {
	names, err := fs.List(dir)
	must(t, err)
	for _, name := range names {
		st, err := fs.Stat(fs.PathJoin(dir, name))
		must(t, err)
		total += uint64(st.Size())
		largest = max(largest, uint64(st.Size()))
	}
	return total, largest
}

func TestLogScalesWithDiskAndLoad(t *testing.T) {
	const mib, entryBytes = 1 << 20, 64 << 10
	const busy, slow = 20 * time.Millisecond, 5 * time.Second
	for _, c := range []struct {
		name            string
		disk, written   int64
		pause           time.Duration
		logMax, segment uint64
	}{
		{"busy on 100 MiB", 100 * mib, 30 * mib, busy, 8 * mib, mib},
		{"busy on 4 GiB", 4096 * mib, 80 * mib, busy, 41 * mib, 3 * mib},
		{"busy on 1 TiB", 1 << 40, 48 * mib, busy, 96 * mib, 16 * mib},
		{"slow on 1 TiB", 1 << 40, 12 * mib, slow, 8 * mib, mib},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := vfs.NewMem()
				fs.SetCapacity(c.disk)
				o := testOptions(t, fs, testDir)
				o.SegmentBytes = 0
				n := openNode(t, o)
				awaitReady(t, n)
				foundCluster(t, n)
				time.Sleep(2 * firstFillAfter)
				synctest.Wait()
				dir := fs.PathJoin(testDir, logDir)
				total, largest := fileSizes(t, fs, dir)
				require.Less(t, total, uint64(3*mib), "a new log")

				// All but the first of these commands are refused, so the metadata stays small.
				create := &metapb.CreateBucket{Name: "bucket", Owner: strings.Repeat("o", entryBytes)}
				for range c.written / entryBytes {
					_, err := n.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: create}})
					must(t, err)
					time.Sleep(c.pause)
					synctest.Wait()
					total, largest = fileSizes(t, fs, dir)
					require.LessOrEqual(t, total, c.logMax)
				}
				require.Equal(t, withHeadroom(c.segment), largest)
			})
		})
	}
}

// META records the largest size for every segment, so a start must take the size from the file.
func TestReopenedTailEndsWithinItsFile(t *testing.T) {
	fs := vfs.NewMem()
	o := logOpts(fs, func(err error) { t.Errorf("fatal: %v", err) })
	o.segmentBytes = 0
	for i := range uint64(10) {
		s, err := openLog(o)
		must(t, err)
		must(t, s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: make([]byte, 200<<10)}))
		s.filer.awaitRotation()
		must(t, s.Close())
	}
	_, largest := fileSizes(t, fs, testLogDir)
	require.Equal(t, withHeadroom(segmentBytesMin), largest)
}

func TestWithoutHeadroomInvertsWithHeadroom(t *testing.T) {
	for size := uint64(0); size <= segmentBytesMax; size += 1021 {
		require.Equal(t, size, withoutHeadroom(withHeadroom(size)))
	}
}
