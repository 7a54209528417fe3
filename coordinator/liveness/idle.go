package liveness

import "time"

// Idle reports whether all nodes that send heartbeats serve hardly any requests of clients. It
// returns false if there are no such nodes.
func (n *Nodes) Idle(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	heard := false
	for _, node := range n.byName {
		if now.Sub(node.at) >= nodeSilent {
			continue
		}
		if !node.info.GetIdle() {
			return false
		}
		heard = true
	}
	return heard
}
