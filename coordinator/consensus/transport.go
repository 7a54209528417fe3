package consensus

import (
	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// NewEmbeddedTransport returns an in-memory transport for a single voter, which needs no network.
func NewEmbeddedTransport(addr raft.ServerAddress) raft.Transport {
	_, t := raft.NewInmemTransport(addr)
	return t
}

// assertWrapped checks, at every start, the properties that a wrapper could silently lose: that the
// transport supports pre-vote, that it is a safeTransport, and that the log store requires
// consecutive indexes.
func assertWrapped(t raft.Transport, l raft.LogStore) error {
	const op = "consensus.assertWrapped"
	if _, ok := t.(raft.WithPreVote); !ok {
		return errs.E(op, errs.Other, "the transport %T has no pre-vote", t)
	}
	if _, ok := t.(*safeTransport); !ok {
		return errs.E(op, errs.Other, "the transport %T passes messages on unchecked", t)
	}
	if m, ok := l.(raft.MonotonicLogStore); !ok || !m.IsMonotonic() {
		return errs.E(op, errs.Other, "the log store %T is not monotonic", l)
	}
	return nil
}
