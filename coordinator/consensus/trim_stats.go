package consensus

import "minikv/coordinator/meta"

// fromMachine calls f with the state machine. It never blocks, and returns the zero value if the
// node is closed or is restoring a snapshot.
func fromMachine[T any](s *state, f func(*meta.Machine) T) (result T) {
	if !s.mu.TryRLock() {
		return result
	}
	defer s.mu.RUnlock()
	if s.machine == nil {
		return result
	}
	return f(s.machine)
}

// TakeWrites calls meta.Machine.TakeWrites. It returns nil if the node is closed or is restoring a
// snapshot.
func (n *Node) TakeWrites() meta.Writes { return fromMachine(n.state, (*meta.Machine).TakeWrites) }

// LastChangeMs calls meta.Machine.LastChangeMs. It returns 0 if the node is closed or is restoring
// a snapshot.
func (n *Node) LastChangeMs() int64 { return fromMachine(n.state, (*meta.Machine).LastChangeMs) }
