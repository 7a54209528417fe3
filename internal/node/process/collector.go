package process

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// Between two collections, a large heap may gather as many bytes of garbage as a collection has to
// scan, and in addition what the process allocates in collectEvery, within these bounds. A
// collection of a busy node takes about 10 ms of CPU time. A full block cache makes it longer, so
// the garbage may also be a quarter of the heap.
const (
	collectEvery    = 150 * time.Millisecond
	garbageBytesMin = 24 << 20
	garbageBytesMax = 96 << 20
)

// DelayCollector lets the heap grow to 16 MiB instead of 4 before its first collection, which most
// commands then do without. It does nothing if GOGC is set in the environment.
func DelayCollector() {
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(400)
	runtime.AddCleanup(new(*byte), func(percent int) { debug.SetGCPercent(percent) }, usual)
}

// PaceCollector makes the garbage collector run by how much it has to scan, instead of by the size
// of the heap. By default, the heap doubles between two collections. But most of it is memtables,
// cached blocks and body buffers, which have no pointers and cost a collection nothing.
//
// Only the first call has an effect, and none does if GOGC is set in the environment.
var PaceCollector = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		new(pacer).run()
	}
})

// pacer holds what was measured at the previous collection.
type pacer struct {
	at        time.Time
	allocated uint64  // bytes since the start of the process
	rate      float64 // bytes per second in the cycle before it
}

// run sets the target of the next collection, and runs again after it.
func (p *pacer) run() {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/total:bytes"},
		{Name: "/gc/gogc:percent"},
	}
	metrics.Read(s)
	percent := p.percent(time.Now(), s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64())
	if percent != s[3].Value.Uint64() { // setting it stops the world, even if it stays the same
		debug.SetGCPercent(int(percent))
	}
	runtime.AddCleanup(new(*byte), (*pacer).run, p)
}

// percent returns the value of GOGC after a collection, which is never above the runtime's default
// of 100. It takes the bytes that were ever allocated, that are live, and that a collection scans.
func (p *pacer) percent(now time.Time, allocated, live, scanned uint64) uint64 {
	rate := float64(allocated-p.allocated) / max(now.Sub(p.at), time.Millisecond).Seconds()
	// One fast cycle is usually a pool of buffers that fills, and those are no garbage.
	steady := min(rate, p.rate)
	*p = pacer{now, allocated, rate}
	garbage := min(max(uint64(steady*collectEvery.Seconds()), live/4, garbageBytesMin), garbageBytesMax)
	return min(max(100*(garbage+scanned)/max(live, 1), 5), 100)
}
