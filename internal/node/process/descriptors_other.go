//go:build !unix

package process

import "math"

func Descriptors() uint64 { return math.MaxUint64 }
