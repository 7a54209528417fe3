package node

import (
	"cmp"
	"context"
	"slices"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/node/clusterops"
	"minikv/internal/ops"
	"minikv/internal/telemetry/monitor"
)

// openMonitor creates the node's monitor, and loads its metrics history and job records from the
// data directory.
func (n *Node) openMonitor() {
	name := cmp.Or(n.cfg.Node, clusterops.Alone)
	fs, history, jobs := n.dir.Records()
	n.monitor = &monitor.Monitor{
		Node: name, Log: n.logLines, Requests: monitor.NewRequests(name),
		History:  monitor.OpenHistory(fs, history, n.log.Named("history")),
		Jobs:     monitor.OpenJobs(name, fs, jobs, n.log.Named("jobs")),
		Settings: func() []ops.SettingInfo { return n.settings(name) },
	}
}

// startMonitor starts recording the metrics history of the open store, and registers the monitor's
// admin operations, which collect records from all nodes.
func (n *Node) startMonitor() {
	b := n.backend
	var others monitor.Cluster
	if !b.alone() {
		others = b.peers
		n.background("the list of nodes", b.peers.maintain)
	}
	n.monitor.History.QuietWhenIdle = b.alone()
	n.background("the metrics history", func(ctx context.Context) {
		n.monitor.History.Record(ctx, n.monitor.Requests, func(set func(monitor.Gauge, uint64)) {
			if n.s3L != nil {
				set(monitor.Gateway, 1)
			}
			measureRoles(b.coord, b.own(), set)
		})
	})
	b.operations.Add(n.monitor.Operations(others)...)
}

// measureRoles reports the gauges of a coordinator, which may be nil, and of the volumes.
func measureRoles(coord *coordinator.Coordinator, volumes []*localVolume, set func(monitor.Gauge, uint64)) {
	var used, free int64
	for _, v := range volumes {
		st := v.Stats()
		used, free = used+st.SegmentBytes, free+st.FreeBytes
	}
	if len(volumes) > 0 {
		set(monitor.UsedBytes, uint64(used))
		set(monitor.FreeBytes, uint64(free))
	}
	if coord == nil {
		return
	}
	st := coord.Status()
	set(monitor.RaftLag, st.CommitIndex-min(st.CommitIndex, st.AppliedIndex))
	if counts := coord.Counts(); counts != nil {
		set(monitor.Objects, counts.Objects)
		set(monitor.ObjectBytes, counts.Bytes)
		set(monitor.MissingReplicas, counts.Missing)
	}
}

// settings returns the settings in effect. Reloadable settings have their values from the last
// reload, and all others have their values from the start.
func (n *Node) settings(name string) (all []ops.SettingInfo) {
	reloaded := cmp.Or(n.reloaded.Load(), n.cfg).Effective()
	for i, s := range n.cfg.Effective() {
		if slices.Contains(config.Reloadable, s.Key) {
			s = reloaded[i]
		}
		all = append(all, settingInfo(name, s))
	}
	return all
}

func settingInfo(node string, s config.Effective) ops.SettingInfo {
	return ops.SettingInfo{
		Name: s.Key, Env: s.Env, Group: s.Group, Usage: s.Usage, Default: s.Default, Secret: s.Secret,
		Values: []ops.SettingValue{{Node: node, Value: s.Value, Source: s.Source}},
	}
}
