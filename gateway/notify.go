package gateway

import (
	"context"

	"minikv/gateway/events/notify"
	"minikv/gateway/metadata"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/ops"
)

func (g *Gateway) openNotify(meta metadata.Store) {
	opt := &g.opt
	g.notify = notify.New(notify.Config{
		Meta: meta, Accounts: opt.Accounts.directory, Region: opt.Region, Endpoint: opt.S3URL, Reach: opt.outbound(0), Log: g.log.Named("notify"),
	})
	g.notify.SetTargets(opt.NotifyTargets)
	g.onClose(g.notify.Close)
}

// SetNotifyTargets replaces Options.NotifyTargets. Like NotifyTargets and TestNotifyTarget, it must
// be called only on a node with the gateway role.
func (g *Gateway) SetNotifyTargets(targets []notifyconfig.Target) { g.notify.SetTargets(targets) }

// NotifyTargets describes the notification targets, without their secrets.
func (g *Gateway) NotifyTargets() []ops.NotifyTarget {
	return g.notify.Targets(g.opt.Accounts.Root().AccountID)
}

// TestNotifyTarget sends a test event to the notification target whose id has the form NAME:TYPE.
func (g *Gateway) TestNotifyTarget(ctx context.Context, id string) error {
	return g.notify.Test(ctx, id)
}
