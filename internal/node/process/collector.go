package process

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// garbageBytes is the garbage that a large heap may gather between two collections, in addition to
// as many bytes as a collection has to scan. Half of it would cost a tenth more CPU time for small
// writes.
const garbageBytes = 96 << 20

// PaceCollector makes the garbage collector run by how much it has to scan, instead of by the size
// of the heap. By default, the heap doubles between two collections. But most of it is memtables,
// cached blocks and body buffers, which have no pointers and cost a collection nothing.
//
// Only the first call has an effect, and none does if GOGC is set in the environment.
var PaceCollector = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		paceNextCollection(struct{}{})
	}
})

// paceNextCollection sets the target of the next collection, and runs again after it.
func paceNextCollection(struct{}) {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/gc/gogc:percent"}}
	metrics.Read(s)
	// Setting the percentage stops the world, even if it stays the same.
	if percent := gcPercent(s[0].Value.Uint64(), s[1].Value.Uint64()); percent != s[2].Value.Uint64() {
		debug.SetGCPercent(int(percent))
	}
	runtime.AddCleanup(new(*byte), paceNextCollection, struct{}{})
}

// gcPercent returns the value of GOGC for a heap with the given numbers of live bytes and of bytes
// that a collection scans. It is never above the runtime's default of 100.
func gcPercent(live, scanned uint64) uint64 {
	return min(max(100*(garbageBytes+scanned)/max(live, 1), 5), 100)
}
