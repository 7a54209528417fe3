package collectors

import (
	"minikv/internal/cluster/linkprobe"
	"minikv/internal/telemetry"
)

// Links returns the metrics of a cluster node's links, sync time and followers.
func Links(m *linkprobe.Monitor, node string) (out []telemetry.Sample) {
	p := m.Picture()
	for _, l := range p.Links() {
		if l.From != node {
			continue
		}
		out = append(out, telemetry.PeerReachable.Sample(boolValue(!l.Failing), l.To))
		if l.RoundTrip > 0 && !l.Failing {
			out = append(out, telemetry.PeerRoundTripSeconds.Sample(l.RoundTrip.Seconds(), l.To))
		}
	}
	if d := p.Sync(node); d > 0 {
		out = append(out, telemetry.RaftLogSyncSeconds.Sample(d.Seconds()))
	}
	for follower, lag := range m.FollowerLags() {
		out = append(out, telemetry.RaftFollowerLagSeconds.Sample(lag.Seconds(), follower))
	}
	return out
}
