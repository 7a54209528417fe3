package consensus

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/internal/cluster/election"
	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// These are the timeouts and limits of Raft.
const (
	standAgainAfter  = 50 * time.Millisecond  // until a single voter that has stepped down elects itself
	leaseTimeout     = 500 * time.Millisecond // with the default election timeout; see Node.lease
	appendEntriesMax = 16
	// snapshotEveryEntries is Raft's own snapshot threshold, which it checks every few minutes. Under
	// load, the limit of logSizes is reached first.
	snapshotEveryEntries = 65536
	trailingEntriesMax   = 10240
	trailingEntriesMin   = 4
	watchEvery           = 100 * time.Millisecond
	// saveEvery is the interval at which SYNCED is synced and, if the node is idle, the newest applied
	// index is saved.
	saveEvery       = time.Second
	saveAnywayTicks = 10 // a busy node saves its applied index every this many intervals
	confirmTimeout  = 2 * time.Second
	closeGrace      = 5 * time.Second
	// settleTimeout bounds the last flush of the state at shutdown. Containers get 10 s to stop.
	settleTimeout = 5 * time.Second
)

// Options configures a Node. FS, Dir and Fatal are required, and the other fields have defaults.
type Options struct {
	FS  vfs.FS
	Dir string // the coordinator's own directory
	Log *zap.Logger
	KV  kv.Options
	// Fatal is called with any error after which it is unsafe to continue. In a server it ends the
	// process. If it returns, the node refuses all further work.
	Fatal func(error)
	// OnNoSpace, if not nil, is called when the log or the database lacks disk space. It may free some
	// before it returns, but must not call the Node.
	OnNoSpace func()
	// Transport creates the transport for Raft's messages between coordinators. If it is nil, the node
	// is a single voter without a network.
	Transport func(id raft.ServerID) (raft.Transport, error)
	// Confirmer asks the other voters to confirm the leader's term before a read. A single voter does
	// not need it.
	Confirmer Confirmer
	// Bootstrap makes a node with an empty directory the only voter of a new group.
	Bootstrap bool

	Now                func() time.Time // the clock for the timestamps of commands; default time.Now
	SnapshotEveryBytes uint64           // log bytes between snapshots; by default 1.5 to 64 MiB
	SegmentBytes       int              // size of a log segment; by default 1 to 16 MiB
	LogCacheBytes      int              // default 8 MiB
	AppendHangMax      time.Duration    // default 5 election timeouts, or 1 min for a single voter
	ElectionTimeout    time.Duration    // default 1 s; a longer one also lengthens the leader's lease
	// TrailingEntries is the number of entries that stay in the log after a snapshot. By default,
	// 1.5 to 64 MiB of entries stay. These defaults grow with the store and its disk.
	TrailingEntries uint64
	Witness         Witness // may be nil
}

func (o *Options) setDefaults() error {
	if o.FS == nil || o.Dir == "" || o.Fatal == nil {
		return errs.E("consensus.Open", errs.Invalid, "FS, Dir and Fatal must be set")
	}
	if o.Log == nil {
		o.Log = zap.NewNop()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Witness == nil {
		o.Witness = nopWitness{}
	}
	if o.Transport == nil {
		o.AppendHangMax = cmp.Or(o.AppendHangMax, appendHangMaxSingle)
	}
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, election.DefaultTimeout)
	o.LogCacheBytes = cmp.Or(o.LogCacheBytes, logCacheBytesMax)
	o.AppendHangMax = cmp.Or(o.AppendHangMax, election.Timeout(o.ElectionTimeout).Scale(appendHangMax))
	return nil
}

func (n *Node) electionTimeout() election.Timeout { return election.Timeout(n.opts.ElectionTimeout) }

// lease returns how long this node stays the leader without contact to a majority. Raft accepts no
// election timeout that is shorter.
func (n *Node) lease() time.Duration {
	return min(n.electionTimeout().Scale(leaseTimeout), n.opts.ElectionTimeout)
}

func (n *Node) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = n.id
	c.HeartbeatTimeout, c.ElectionTimeout = n.opts.ElectionTimeout, n.opts.ElectionTimeout
	c.LeaderLeaseTimeout = n.lease()
	if n.opts.Transport == nil { // Raft wakes up to check the lease, which a single voter cannot lose
		c.LeaderLeaseTimeout = c.HeartbeatTimeout
	}
	c.MaxAppendEntries = appendEntriesMax
	c.BatchApplyCh = true
	c.ShutdownOnRemove = true
	c.TrailingLogs = cmp.Or(n.opts.TrailingEntries, trailingEntriesMax)
	c.SnapshotThreshold = snapshotEveryEntries
	c.NoSnapshotRestoreOnStart = true
	c.NoLegacyTelemetry = true
	c.NotifyCh = n.notify
	logger := newRaftLogger(n.opts.Log, n.opts.Transport == nil)
	logger.filter = n.logFilter
	c.Logger = logger
	return c
}
