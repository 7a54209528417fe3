package monitor

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/internal/ops"
	"minikv/internal/vfs"
)

const epoch = 1_800_000_000 // a multiple of fineStep and coarseStep

// getSample returns a sample of ten seconds with n GET requests that each took the same time.
func getSample(end int64, n uint64, took time.Duration) *sample {
	s := &sample{end: end, millis: 10_000}
	s.set(Gateway, 1)
	s.set(UsedBytes, 100)
	s.latency[classGet][bucketOf(took)] = n
	return s
}

func openHistory(path string) *History { return OpenHistory(vfs.OS(), path, zap.NewNop()) }

func (h *History) record(s *sample) {
	h.add(s)
	h.file.save(h, s.pack())
}

func answerOf(q ops.HistoryRequest, now int64, nodes ...*History) *ops.HistoryAnswer {
	query, count := planHistory(&q, time.Unix(now+1, 0))
	var replies []reply[historyReply]
	for _, h := range nodes {
		replies = append(replies, reply[historyReply]{"n", h.read(query)})
	}
	return combineHistory(query, count, q.PerNode, replies, nil)
}

func TestHistorySumsNodesAndMarksGaps(t *testing.T) {
	fast, slow := openHistory(t.TempDir()+"/h"), openHistory(t.TempDir()+"/h")
	for _, end := range []int64{10, 20, 40} {
		fast.add(getSample(epoch+end, 950, time.Millisecond))
	}
	for _, end := range []int64{10, 40} {
		slow.add(getSample(epoch+end, 50, time.Second))
	}
	a := answerOf(ops.HistoryRequest{Seconds: 50, PerNode: true}, epoch+40, fast, slow)
	require.Equal(t, []int64{epoch, epoch + 10, epoch + 20, epoch + 30, epoch + 40}, a.Times)
	require.Equal(t, []*float64{nil, new(100.0), new(95.0), nil, new(100.0)}, a.Total.Get.Rate)
	require.Equal(t, []*float64{nil, new(5.0), nil, nil, new(5.0)}, a.Nodes[1].Series.All.Rate)
	require.Equal(t, []bool{false, false, true, true, false}, a.Incomplete)
	require.Equal(t, 200.0, *a.Total.UsedBytes[1])
	require.Equal(t, 0.0, *a.Total.Put.Rate[1])
	require.Nil(t, a.Total.Put.P50Ms[1])
	require.Nil(t, a.Total.Objects[1])
	require.InEpsilon(t, 1, *a.Total.Get.P50Ms[1], 0.42)
	require.InEpsilon(t, 1000, *a.Total.Get.P99Ms[1], 0.42, "from the summed buckets, not an average of percentiles")
}

func TestAWeekOfTheBusiestSamplesFitsTheFile(t *testing.T) {
	path := t.TempDir() + "/h"
	h := openHistory(path)
	busy := getSample(0, 0, 0)
	for class := range busy.latency {
		for i := range busy.latency[class] {
			busy.latency[class][i] = 5000
		}
	}
	end := int64(epoch)
	for range h.coarse.capacity + 5 {
		end += coarseStep
		busy.end = end
		h.add(busy)
	}
	for i := range h.fine.capacity + 5 {
		end += fineStep
		busy.end = end
		if i < h.fine.capacity-500 {
			h.add(busy)
		} else {
			h.record(busy)
		}
	}
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.LessOrEqual(t, info.Size(), int64(historyFileMax))
	again := openHistory(path)
	require.Equal(t, h.fine, again.fine)
	require.Equal(t, h.coarse, again.coarse)
	week := answerOf(ops.HistoryRequest{Seconds: ops.HistorySecondsMax, Points: 7}, end, again)
	require.Len(t, week.Times, 7)
	require.NotContains(t, week.Total.All.Rate, (*float64)(nil))
}

func TestTornFileAndClockSetBack(t *testing.T) {
	path := t.TempDir() + "/h"
	h := openHistory(path)
	for _, end := range []int64{10, 20, 86400, 30, 40} {
		h.record(getSample(epoch+end, 10, time.Millisecond))
	}
	require.NoError(t, os.Truncate(path, h.file.size-1))
	h = openHistory(path)
	h.record(getSample(epoch+50, 10, time.Millisecond))
	a := answerOf(ops.HistoryRequest{Seconds: 50}, epoch+50, openHistory(path))
	require.Equal(t, []*float64{new(1.0), new(1.0), new(1.0), nil, new(1.0)}, a.Total.All.Rate)
}

func FuzzSample(f *testing.F) {
	f.Add([]byte(getSample(epoch, 7, time.Second).pack()))
	f.Add([]byte{0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		s := packed(b).unpack()
		require.Equal(t, s, s.pack().unpack())
	})
}
