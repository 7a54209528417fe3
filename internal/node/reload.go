package node

import (
	"context"
	"slices"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/gateway/auth/iam"
	"minikv/gateway/ratelimit"
	"minikv/internal/config"
)

// reloadLoop reloads the configuration each time Options.Reloads delivers a value, until ctx is
// canceled.
func (n *Node) reloadLoop(ctx context.Context, self *nodeInfo) {
	before := n.cfg
	for {
		select {
		case <-n.opt.Reloads:
			n.manager.Reloading()
			before = n.reload(before, self)
			n.manager.Ready(n.statusLine())
		case <-ctx.Done():
			return
		}
	}
}

func ratesOf(c *config.Config) []ratelimit.Rate {
	all := make([]ratelimit.Rate, len(c.Rates))
	for i, r := range c.Rates {
		all[i] = ratelimit.Rate(r)
	}
	return all
}

// reload reads the configuration, applies the settings that can change at run time, and logs the
// changed settings that need a restart. It returns the new configuration. If that is invalid, it
// changes no settings and returns before.
func (n *Node) reload(before *config.Config, self *nodeInfo) *config.Config {
	if err := n.audit.Reopen(); err != nil {
		n.log.Error("cannot reopen the audit log; still writing to the previous file", zap.Error(err))
	}
	next, users, level, err := n.readReloaded()
	if err != nil {
		n.log.Error("cannot reload the settings; keeping the previous ones", zap.Error(err))
		return before
	}
	n.accounts.Replace(users)
	self.setUsers(users)
	n.reloaded.Store(next)
	n.updateNotifyTargets(nil)
	if !slices.Equal(next.Rates, before.Rates) {
		n.rates.Set(ratesOf(next))
	}
	n.level.SetLevel(min(level, n.level.Level()))
	// The new log level is applied last, so that the messages below appear if either the old or the
	// new level allows them.
	defer n.logLines.Configure(level)
	for _, w := range next.Warnings {
		n.log.Warn(w)
	}
	isLive := func(key string) bool { return slices.Contains(config.Reloadable, key) }
	taken := slices.DeleteFunc(next.Changed(before), func(key string) bool { return !isLive(key) })
	n.log.Info("settings reloaded", zap.Strings("changed", taken))
	if later := slices.DeleteFunc(next.Changed(n.cfg), isLive); len(later) > 0 {
		n.log.Warn("these settings take effect after a restart", zap.Strings("settings", later))
	}
	return next
}

// readReloaded reads the configuration again, with its users and its log level.
func (n *Node) readReloaded() (*config.Config, []iam.User, zapcore.Level, error) {
	next, err := n.opt.Reload()
	if err != nil {
		return nil, nil, 0, err
	}
	users, err := n.loadUsers(next)
	if err != nil {
		return nil, nil, 0, err
	}
	level, err := zapcore.ParseLevel(next.LogLevel)
	return next, users, level, err
}
