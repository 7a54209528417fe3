package node

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/member"
	"minikv/coordinator/upkeep"
	"minikv/gateway"
	"minikv/internal/config"
	"minikv/internal/reach"
	"minikv/internal/vfs"
	"minikv/volume"
)

// Options configure a node. Config and Fatal are required. The zero values of the others give a
// node that uses the disks, the network and the clock of this machine.
type Options struct {
	Config *config.Config // must be valid
	// Fatal is called after a failure that makes it unsafe to go on, or even to close (N3). A server
	// ends its process there. If Fatal returns, the node refuses all work.
	Fatal func(error)
	Log   io.Writer // nil: standard error

	// Reload reads the configuration again, for each value of Reloads.
	Reload  func() (*config.Config, error)
	Reloads <-chan struct{}

	// FS holds the data directories. Files that the settings name, such as certificates and the audit
	// log, are always those of the operating system.
	FS vfs.FS
	// Listen opens all ports. The address of a listener must be a *net.TCPAddr.
	Listen member.ListenFunc
	// DialNode connects to the other nodes of the cluster.
	DialNode reach.Dialer
	// DialOutside connects to all other servers: remotes, origins, notification targets, OIDC issuers,
	// Vault and the audit webhook. Host names are resolved by the operating system.
	DialOutside reach.Dialer

	// Now reads the node's wall clock, which may be offset from this machine's. It gives the time of
	// the coordinator, of heartbeats, of signatures and of the moments of soft delete. As with
	// time.Now, the difference of two results must not change when the clock is set.
	Now       func() time.Time
	Intervals Intervals

	// These let a test change what no setting offers, such as the format level of a new store or the
	// size of segments, just before the role opens.
	AdjustCoordinator func(*coordinator.Config)
	AdjustGateway     func(*gateway.Options)
	AdjustVolume      func(*volume.Config)

	// ownsProcess is set by Run. Only then does the node change what the whole process shares: the
	// runtime's limits, tracing and the state at the service manager.
	ownsProcess bool
}

// Intervals are the periods of the background work that has no setting. Zero values are the
// defaults.
type Intervals struct {
	Election  time.Duration // Raft's election timeout; 1 s, or 50 ms without other nodes
	Heartbeat time.Duration // of a node to the leader; 1 s
	Workers   time.Duration // the gateway looks for work for its workers; 1 s
	Reports   time.Duration // a volume looks for damage to report; 2 s
	Disks     time.Duration // the volumes are compared with the disks; 250 ms
}

func (o *Options) setDefaults() error {
	if o.Config == nil || o.Fatal == nil {
		return errors.New("node.Open: Options.Config and Options.Fatal are required")
	}
	if o.Log == nil {
		o.Log = os.Stderr
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Listen == nil {
		o.Listen = new(net.ListenConfig).Listen
	}
	o.Intervals.Reports = cmp.Or(o.Intervals.Reports, 2*time.Second)
	o.Intervals.Disks = cmp.Or(o.Intervals.Disks, 250*time.Millisecond)
	return nil
}

// files returns the file system of the data directories.
func (o *Options) files() vfs.FS {
	if o.FS == nil {
		return vfs.OS()
	}
	return o.FS
}

// nodeClock is the clock of the node's coordinator.
type nodeClock struct {
	upkeep.RealClock
	opt *Options
}

func (c nodeClock) Now() time.Time { return c.opt.Now() }
