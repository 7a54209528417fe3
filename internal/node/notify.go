package node

import (
	"sync"

	"minikv/gateway"
)

// notifier holds the gateway that receives the notification targets when the settings are reloaded.
type notifier struct {
	sync.Mutex
	gateway *gateway.Gateway // nil until the gateway is open
}

// updateNotifyTargets passes the notification targets of the last reload to the gateway. It is
// called with nil after each reload, and with the gateway once that is open, because a reload may
// have happened while the gateway was opening.
func (n *Node) updateNotifyTargets(opened *gateway.Gateway) {
	n.notifier.Lock()
	defer n.notifier.Unlock()
	if opened != nil {
		n.notifier.gateway = opened
	}
	if c := n.reloaded.Load(); c != nil && n.notifier.gateway != nil {
		n.notifier.gateway.SetNotifyTargets(c.NotifyTargets)
	}
}
