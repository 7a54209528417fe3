// Package memlimit keeps buffers and caches within the memory limit of the process. That limit is
// the Go runtime's, which a node sets at its start from its cgroup or from memory.limit.
//
// Cap sizes a buffer or cache for the limit, and Reserve makes room for one large allocation.
package memlimit

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// None is the limit of a process that has no memory limit.
const None = math.MaxInt64

// Bytes returns the memory limit of the process, or None.
func Bytes() int64 { return debug.SetMemoryLimit(-1) }

// Cap returns bytes, but at most the memory limit divided by divisor. It takes a lock of the
// runtime, so it is not for code that every request runs.
func Cap(bytes, divisor int64) int64 { return min(bytes, Bytes()/divisor) }

// Available returns the memory limit, or the memory of the machine if that is known to be less.
func Available() int64 { return min(Bytes(), machineBytes()) }

// Reserve waits for at most reserveWait, and checks for room at intervals of reservePoll.
const (
	reserveWait = 30 * time.Second
	reservePoll = 500 * time.Millisecond
)

// Reserve returns when the process can allocate the given number of bytes at once and stay within
// its limit. The runtime alone would collect garbage only after such an allocation, when the kernel
// may already have killed the process. Reserve returns errs.SlowDown if other work keeps the memory
// for reserveWait. It does not wait for more than two thirds of the limit, which are never free.
//
// It is meant for key derivations with Argon2, of which each caller runs one at a time.
func Reserve(ctx context.Context, bytes int64) error {
	const op = "memlimit.Reserve"
	limit := Bytes()
	fits := func() bool { return inUse()+bytes <= limit }
	if limit == None || fits() {
		return nil
	}
	for end := time.Now().Add(reserveWait); ; {
		runtime.GC() // a pool keeps its unused buffers for one more collection
		debug.FreeOSMemory()
		if fits() || bytes > limit/3*2 {
			return nil
		}
		if time.Now().After(end) {
			return errs.E(op, errs.SlowDown, "deriving a key needs %d MiB of memory, which the server's limit of %d MiB does not leave; try again, or raise the limit",
				bytes>>20, limit>>20)
		}
		if err := throttle.Sleep(ctx, reservePoll); err != nil {
			return errs.Wrap(op, err)
		}
	}
}

// inUse returns the bytes that count toward the runtime's memory limit.
func inUse() int64 {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() - s[1].Value.Uint64())
}
