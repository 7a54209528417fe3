package node

import "minikv/internal/tracing/otlp"

// startTracing turns tracing on if the environment asks for it. It comes before the other parts,
// so that their last spans are exported at shutdown.
func (n *Node) startTracing() (err error) {
	if n.spans, err = otlp.Start(otlp.Process{Node: n.cfg.Node, Roles: n.cfg.Roles}, n.log); err != nil {
		return SettingError{err}
	}
	n.onClose("tracing", func() error { n.spans.Close(); return nil })
	return nil
}
