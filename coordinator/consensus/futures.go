package consensus

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// untilShutdown makes the future f of the node n end with raft.ErrRaftShutdown if it is still
// pending when Close has shut Raft down. It returns f, and must be called before f.Error.
//
// Raft does not resolve the futures that are in its queues at shutdown, so their callers would wait
// forever. Every pending future has the exported field ShutdownCh for this purpose, but Raft sets
// it only in a few internal futures, and the types of the futures are not exported. Only the method
// Error reads the field, so setting it does not race with Raft.
func untilShutdown[F raft.Future](n *Node, f F) F {
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer { // other futures have already failed
		v.Elem().FieldByName("ShutdownCh").Set(reflect.ValueOf(n.raftStopped))
	}
	return f
}

// await waits for the future f, and returns its error.
func (n *Node) await(f raft.Future) error { return untilShutdown(n, f).Error() }

// awaitInBackground calls start on a new goroutine, and returns a channel that receives the error
// of its future. The caller may stop waiting for that channel.
func (n *Node) awaitInBackground(start func() raft.Future) <-chan error {
	done := make(chan error, 1)
	go func() { done <- n.await(start()) }()
	return done
}
