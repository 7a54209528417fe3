package consensus

import "minikv/coordinator/meta"

// fromMachine calls f with the state machine. It never waits, and returns the zero value while the
// node is closed or restores a snapshot.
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

// TakeWrites is that of meta.Machine. It may return nil.
func (n *Node) TakeWrites() meta.Writes { return fromMachine(n.state, (*meta.Machine).TakeWrites) }

// LastChangeMs is that of meta.Machine, or 0.
func (n *Node) LastChangeMs() int64 { return fromMachine(n.state, (*meta.Machine).LastChangeMs) }

// Overcount is that of meta.Machine, or 0.
func (n *Node) Overcount(rows int) (bytes uint64, err error) {
	err = fromMachine(n.state, func(m *meta.Machine) (err error) {
		bytes, err = m.Overcount(rows)
		return err
	})
	return bytes, err
}
