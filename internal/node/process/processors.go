package process

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
)

// SpareProcessor raises GOMAXPROCS by one, for nodes that sync log files. A goroutine in fsync
// blocks in the kernel for a few hundred microseconds, and the runtime is slow to hand its
// processor to another goroutine. On two cores, a volume and a coordinator that sync at the same
// time would leave no processor for requests. Adding more than one gains nothing.
//
// Only the first call has an effect, and none does if GOMAXPROCS is set in the environment.
var SpareProcessor = sync.OnceFunc(addProcessor)

func addProcessor() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
		hasSpare.Store(true)
	}
}

var hasSpare atomic.Bool

// recountProcessors follows a new CPU limit. The runtime does that only until GOMAXPROCS is set.
func recountProcessors() {
	if hasSpare.Load() {
		runtime.SetDefaultGOMAXPROCS()
		addProcessor()
	}
}
