// Package argon derives keys with Argon2id. [Key] is the only place where minikv does so, which
// lets a test binary lower the cost of all derivations with [LowerCostForTests].
package argon

import (
	"runtime/debug"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/argon2"
)

// lowMemoryKiB is the memory of a derivation at the lower cost.
const lowMemoryKiB = 32

var lowCost atomic.Bool

// Key derives a key of keyBytes bytes from a secret and a salt.
func Key(secret string, salt []byte, passes, memoryKiB uint32, threads uint8, keyBytes uint32) []byte {
	if lowCost.Load() {
		memoryKiB = lowMemoryKiB
	}
	return argon2.IDKey([]byte(secret), salt, passes, memoryKiB, threads, keyBytes)
}

// FreeMemory returns the memory of past derivations to the operating system. An idle process would
// otherwise keep it for minutes.
func FreeMemory() {
	if !lowCost.Load() {
		debug.FreeOSMemory()
	}
}

// LowerCostForTests makes all derivations in the process cheap, until restore is called. The keys
// differ from the real ones, so the tests cannot share encrypted data with another program or with
// a release. It panics outside a test binary.
func LowerCostForTests() (restore func()) {
	if !testing.Testing() {
		panic("argon: only tests may lower the cost")
	}
	wasLow := lowCost.Swap(true)
	return func() { lowCost.Store(wasLow) }
}
