//go:build !unix

package process

import "math"

// Descriptors returns the open file limit, which is treated as unlimited on this platform.
func Descriptors() uint64 { return math.MaxUint64 }
