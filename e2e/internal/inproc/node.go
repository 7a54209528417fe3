package inproc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/coordinator"
	"minikv/coordinator/kv"
	"minikv/e2e/internal/memnet"
	"minikv/internal/config"
	"minikv/internal/node"
	"minikv/internal/vfs"
)

// openMax is the timeout for starting a node. It only serves to end a test that hangs.
const openMax = 2 * time.Minute

// LoadConfig parses the flags and the environment of minikv serve. They override the defaults that
// all in-process nodes share.
func LoadConfig(args, env []string) (*config.Config, error) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	return config.Load(flags, append([]string{
		"MINIKV_DATA=/data", "MINIKV_ROOT_USER=" + RootKey, "MINIKV_ROOT_PASSWORD=" + RootSecret,
		"MINIKV_SHARDS=16", "MINIKV_REACH_ALLOW=127.0.0.0/8",
	}, env...))
}

// useLittleMemory shrinks a coordinator's caches and files, so that many fit into one test process.
func useLittleMemory(c *coordinator.Config) {
	c.KV = kv.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10}
	c.Raft.SegmentBytes = 1 << 20
}

// Node is a simulated machine with an in-memory disk and network host, and the node that runs on
// it. Its fields may be changed while the node is stopped.
type Node struct {
	*node.Node // nil while the node is stopped

	Name string
	Host *memnet.Host // Kill replaces Host and FS
	FS   *vfs.Mem
	Args []string // flags of minikv serve
	Env  []string // the environment of minikv serve, as NAME=value
	// ClockOffset is how many nanoseconds the machine's clock is ahead. It may change at any time.
	ClockOffset atomic.Int64
	// FoundLevel is the format level of a new store that the node founds. Zero means the newest level.
	FoundLevel uint32
	// OpenMax, if not zero, shortens the wait for a start that is expected to fail.
	OpenMax time.Duration
	// Adjust, if not nil, changes the options of each start.
	Adjust func(*node.Options)

	t   testing.TB
	log syncBuffer
	run *run // the latest start
}

// run is one start of a Node. After a kill, its log lines and fatal errors are ignored.
type run struct {
	log    *syncBuffer
	killed atomic.Bool
}

func (r *run) Write(p []byte) (int, error) {
	if r.killed.Load() {
		return len(p), nil
	}
	return r.log.Write(p)
}

// These are the ports that a Node listens on.
const (
	S3Port   = 9000
	RESTPort = 5000
	RPCPort  = 5001
)

// NewNode adds a machine to a network. Its node does not run until Open is called, and is stopped
// when the test ends. If the test fails, the node's log is printed. The test must run in simulated
// time, because in real time a busy machine causes elections.
func NewNode(t testing.TB, network *memnet.Network, name string, args ...string) *Node {
	t.Helper()
	require.True(t, timeIsSimulated(), "a node on the network in memory needs simulated time: use site.Simulate")
	n := &Node{Name: name, Host: network.NewHost(), FS: vfs.NewMem(), t: t}
	n.Args = append([]string{"--s3", n.Host.Address(S3Port), "--rest", n.Host.Address(RESTPort), "--shutdown-delay", "0s"}, args...)
	t.Cleanup(func() {
		n.stopAtEnd()
		if t.Failed() {
			t.Logf("the log of %s:\n%s", name, n.Log())
		}
	})
	return n
}

// StartNode starts a store that consists of a single node.
func StartNode(t testing.TB, network *memnet.Network, name string, args ...string) *Node {
	t.Helper()
	n := NewNode(t, network, name, args...)
	require.NoError(t, n.Open())
	return n
}

// Open starts the node, and waits until it serves.
func (n *Node) Open() error {
	cfg, err := LoadConfig(n.Args, n.Env)
	if err != nil {
		return err
	}
	run := &run{log: &n.log}
	n.run = run
	n.Host.Reconnect()
	ctx, cancel := context.WithTimeout(n.t.Context(), cmp.Or(n.OpenMax, openMax))
	defer cancel()
	opt := node.Options{
		Config: cfg, Log: run, FS: n.FS, Listen: n.Host.Listen, DialNode: n.Host.Dial, DialOutside: n.Host.Dial,
		Now:       func() time.Time { return Now(time.Duration(n.ClockOffset.Load())) },
		Intervals: node.Intervals{Heartbeat: 100 * time.Millisecond, Workers: 50 * time.Millisecond, Reports: 100 * time.Millisecond},
		AdjustCoordinator: func(c *coordinator.Config) {
			useLittleMemory(c)
			c.FoundLevel = n.FoundLevel
		},
		Fatal: func(err error) {
			if !run.killed.Load() {
				n.t.Errorf("%s: fatal: %v", n.Name, err)
			}
		},
	}
	if n.Adjust != nil {
		n.Adjust(&opt)
	}
	n.Node, err = node.Open(ctx, opt)
	return err
}

// Stop shuts the node down cleanly, if it runs.
func (n *Node) Stop() error {
	running := n.Node
	if running == nil {
		return nil
	}
	n.Node = nil
	return running.Close()
}

func (n *Node) stopAtEnd() {
	if err := n.Stop(); err != nil {
		n.t.Errorf("stopping %s: %v", n.Name, err)
	}
}

// Kill simulates a power cut of a running node. Its connections are closed, and its disk keeps only
// the data that was synced.
func (n *Node) Kill() {
	running := n.Node
	n.run.killed.Store(true)
	n.Node, n.Host = nil, n.Host.Replace()
	n.FS = n.FS.CrashClone(vfs.Survival{})
	// The old node shuts down in the background, on a host and a disk that nothing else uses.
	go func() { _ = running.Close() }()
}

// Log returns everything that the node has logged, across all its starts.
func (n *Node) Log() string { return n.log.String() }

// S3URL returns the URL of the node's S3 port.
func (n *Node) S3URL() string { return "http://" + n.Host.Address(S3Port) }

// RESTURL returns the URL of the node's REST port.
func (n *Node) RESTURL() string { return "http://" + n.Host.Address(RESTPort) }

// S3 returns an S3 client for the node, with root's credentials. from must be the Client of a
// memnet.Host.
func (n *Node) S3(from *http.Client) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(n.S3URL()), UsePathStyle: true, HTTPClient: from,
		Retryer:     retry.NewStandard(func(o *retry.StandardOptions) { o.MaxAttempts, o.BaseDelay = 8, time.Second }), // outlasts an election
		Credentials: credentials.NewStaticCredentialsProvider(RootKey, RootSecret, ""),
	})
}

// Admin returns a client for the node's REST port, with root's credentials. The client implements
// ops.Caller.
func (n *Node) Admin(from *http.Client) *client.Client {
	c, err := client.New(client.Config{Endpoint: n.RESTURL(), AccessKey: RootKey, SecretKey: RootSecret, Transport: from.Transport})
	require.NoError(n.t, err)
	return c
}

// Cluster holds the nodes of one store.
type Cluster struct {
	Nodes []*Node

	t       testing.TB
	network *memnet.Network
	args    []string // the flags that all nodes share
}

// NewCluster creates size nodes with all roles, named n1, n2 and so on. It does not start them.
func NewCluster(t testing.TB, network *memnet.Network, size int, args ...string) *Cluster {
	c := &Cluster{t: t, network: network, args: args}
	var founders []string
	for range size {
		n := c.newNode()
		founders = append(founders, n.Name+"="+n.Host.Address(RPCPort))
	}
	for _, n := range c.Nodes {
		n.Args = append(n.Args, "--cluster", strings.Join(founders, ","))
	}
	t.Cleanup(c.stop)
	return c
}

// StartCluster calls NewCluster and starts the nodes.
func StartCluster(t testing.TB, network *memnet.Network, size int, args ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, network, size, args...)
	require.NoError(t, c.Open())
	return c
}

func (c *Cluster) newNode() *Node {
	name := fmt.Sprint("n", len(c.Nodes)+1)
	n := NewNode(c.t, c.network, name, c.args...)
	n.Args = append(n.Args, "--node", name, "--rpc", n.Host.Address(RPCPort))
	n.Env = []string{"MINIKV_CLUSTER_SECRET=the-secret-of-a-cluster-in-memory"}
	c.Nodes = append(c.Nodes, n)
	return n
}

// Add creates another node, which joins the cluster through the founding nodes. It does not start
// the node.
func (c *Cluster) Add(args ...string) *Node {
	var known []string
	for _, n := range c.Nodes {
		if slices.Contains(n.Args, "--cluster") {
			known = append(known, n.Host.Address(RPCPort))
		}
	}
	n := c.newNode()
	n.Args = slices.Concat(n.Args, []string{"--join", strings.Join(known, ",")}, args)
	return n
}

// IPs returns the addresses of the nodes.
func (c *Cluster) IPs() (ips []netip.Addr) {
	for _, n := range c.Nodes {
		ips = append(ips, n.Host.IP)
	}
	return ips
}

// Open starts all nodes that are stopped, and waits until they serve.
func (c *Cluster) Open() error {
	failures := make([]error, len(c.Nodes))
	var wg sync.WaitGroup
	for i, n := range c.Nodes {
		if n.Node == nil {
			wg.Go(func() { failures[i] = n.Open() })
		}
	}
	wg.Wait()
	return errors.Join(failures...)
}

// stop shuts all nodes down concurrently. If they stopped one by one, the last node would wait for
// a leader.
func (c *Cluster) stop() {
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Go(n.stopAtEnd)
	}
	wg.Wait()
}

type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
