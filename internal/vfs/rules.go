package vfs

import (
	"path"
	"slices"
	"sync/atomic"
	"time"
)

// Match selects the operations that a fault applies to.
type Match func(Op) bool

// Kinds matches operations of the given kinds. Without arguments, it matches all operations that
// change the disk.
func Kinds(kinds ...OpKind) Match {
	return func(op Op) bool {
		if len(kinds) == 0 {
			return op.Kind.Changes()
		}
		return slices.Contains(kinds, op.Kind)
	}
}

// OnPath matches the operations that m matches and whose last path element matches pattern, in the
// syntax of path.Match.
func OnPath(pattern string, m Match) Match {
	return func(op Op) bool {
		ok, _ := path.Match(pattern, path.Base(op.Path))
		return ok && m(op)
	}
}

// FailNth returns a Before hook that fails the nth matching operation, counting from 1, with err.
// If that operation is a write, it stores short bytes first.
func FailNth(n int64, m Match, err error, short int) func(Op) Fault {
	var seen atomic.Int64
	return func(op Op) Fault {
		if m(op) && seen.Add(1) == n {
			return Fault{Err: err, Short: short}
		}
		return Fault{}
	}
}

// FailFrom returns a Before hook that fails the nth matching operation and all later ones with err.
func FailFrom(n int64, m Match, err error) func(Op) Fault {
	var seen atomic.Int64
	return func(op Op) Fault {
		if m(op) && seen.Add(1) >= n {
			return Fault{Err: err}
		}
		return Fault{}
	}
}

// Slow returns a Before hook that delays each matching operation by d.
func Slow(m Match, d time.Duration) func(Op) Fault {
	return func(op Op) Fault {
		if m(op) {
			return Fault{Delay: d}
		}
		return Fault{}
	}
}
