package node

import (
	"sync"

	"minikv/gateway"
)

// notifier is the gateway that gets the notification targets of a reload.
type notifier struct {
	sync.Mutex
	gateway *gateway.Gateway // nil until it is open
}

// updateNotifyTargets gives the gateway the targets of the last reload, which may have come while
// it was opening. opened names the gateway once it is open.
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
