package meta

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Whatever happened while the clock was wrong, the changes that are made after its correction can
// be undone (I15, I20).
func TestAWrongClockHidesNoHistory(t *testing.T) {
	purge := func(h *harness, op *metapb.PurgeHistory) {
		h.do(&metapb.Command{Op: &metapb.Command_PurgeHistory{PurgeHistory: op}})
	}
	for name, event := range map[string]func(*harness, **metapb.BucketRef){
		"delete":     func(h *harness, b **metapb.BucketRef) { h.remove(*b, "a") },
		"trim":       func(h *harness, b **metapb.BucketRef) { h.remove(*b, "a"); h.do(trimCommand((*b).Id, h.time+1000, 0)) },
		"trim times": func(h *harness, _ **metapb.BucketRef) { h.do(trimCommand(nil, h.time, 0)) },
		"purge": func(h *harness, b **metapb.BucketRef) {
			purge(h, &metapb.PurgeHistory{BucketId: (*b).Id, Bucket: (*b).Name})
		},
		"purge all":  func(h *harness, _ **metapb.BucketRef) { purge(h, &metapb.PurgeHistory{}) },
		"restore":    func(h *harness, _ **metapb.BucketRef) { h.restore(time.UnixMilli(h.time)); h.epoch = h.m.cluster.Epoch },
		"new bucket": func(h *harness, b **metapb.BucketRef) { *b = h.bucket("newer") },
		"turned on":  func(h *harness, _ **metapb.BucketRef) { h.do(setSoftDelete("", 0)); h.do(setSoftDelete("", 60)) },
	} {
		for _, level := range []uint32{levelPools, Level} {
			for _, wrong := range []int64{365 * dayMs, hourMs, -365 * dayMs} {
				for _, later := range []int64{5000, 10 * dayMs} {
					t.Run(fmt.Sprint(name, "/", level, "/", wrong, "/", later), func(t *testing.T) {
						h, b := softDeleteHarnessAt(t, level)
						h.put(b, "a", 1)
						h.time += wrong
						event(h, &b)
						h.time += 5000 - wrong
						h.putInline(b, "b", "1")
						h.time += later
						h.do(trimCommand(b.Id, h.time-60_000, 0))
						then := object.MomentText(h.time)
						h.time += 5000
						h.remove(b, "b")
						h.reopen()
						require.Contains(t, h.listAll(object.Alias(b.Name, then), ""), "b")
						for _, d := range h.histories(h.time) {
							require.LessOrEqual(t, max(d.Floor.TimeMs, d.OldestMs), h.time)
						}
						require.False(t, h.canShow(b.Name, object.MomentText(testTime-hourMs)), "a time before the store existed")
					})
				}
			}
		}
	}
}

// A command whose clock is behind the trusted time does not change the times of earlier changes.
func TestAClockThatIsBehindErasesNoHistory(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.time += 10 * 60_000
	h.put(b, "a", 1)
	h.put(b, "b", 1)
	h.time += 5000
	then := object.MomentText(h.time)
	h.time += 5000
	h.remove(b, "a")
	h.time -= dayMs
	h.remove(b, "b")
	h.time += dayMs + 5000
	require.Zero(t, h.do(trimCommand(b.Id, h.time-60_000, 0)).GetTrimmed().Rows)
	require.Equal(t, []string{"a", "b"}, h.listAll(object.Alias(b.Name, then), ""))
}

// An object that was written while the clock was ahead is visible at the moments after the clock's
// correction, even if the correcting command changed no history.
func TestAnyCommandCorrectsTheTimes(t *testing.T) {
	h, b := softDeleteHarness(t)
	h.time += dayMs
	h.put(b, "a", 1)
	h.time -= dayMs - 5000
	h.do(trimCommand(nil, 0, 0))
	h.time += 5000
	then := object.MomentText(h.time)
	h.time += 5000
	h.remove(b, "a")
	require.Equal(t, []string{"a"}, h.listAll(object.Alias(b.Name, then), ""))
}
