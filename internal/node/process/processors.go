package process

import (
	"os"
	"runtime"
	"sync"
)

// SpareProcessor lets one more goroutine run than there are processors, for nodes that write logs.
// A goroutine that syncs a file stands in the kernel for some hundred microseconds, and the runtime
// notices only after a while that it may give its place to another one. On two cores the logs of
// volume and coordinator, syncing at the same time, left nobody to serve requests: PUT of 1 KiB
// with 16 clients made 5,400 per second, and 6,980 with the spare. More than one gained nothing,
// nor did fewer processors than there are, a GOGC of 400, or a profile for the compiler. GOMAXPROCS
// in the environment is left as it is. Once a process.
var SpareProcessor = sync.OnceFunc(addProcessor)

func addProcessor() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	}
}
