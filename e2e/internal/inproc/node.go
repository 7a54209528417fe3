package inproc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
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

// openMax bounds the start of a node. It only ends a test that hangs.
const openMax = 2 * time.Minute

// LoadConfig reads the flags and the environment of minikv serve, after the defaults of all nodes
// in memory.
func LoadConfig(args, env []string) (*config.Config, error) {
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	return config.Load(flags, append([]string{
		"MINIKV_DATA=/data", "MINIKV_ROOT_USER=" + RootKey, "MINIKV_ROOT_PASSWORD=" + RootSecret,
		"MINIKV_SHARDS=16", "MINIKV_BALLAST_SIZE=0", "MINIKV_REACH_ALLOW=127.0.0.0/8",
	}, env...))
}

// useLittleMemory shrinks a coordinator's caches and files, so that many fit into one test process.
func useLittleMemory(c *coordinator.Config) {
	c.KV = kv.Options{CacheBytes: 1 << 20, MemTableBytes: 256 << 10}
	c.Raft.SegmentBytes = 1 << 20
}

// Node is a machine with a disk and a network in memory, and the node that runs on it. Its fields
// may be changed while it is stopped.
type Node struct {
	*node.Node // nil while it is stopped

	Name string
	Host *memnet.Host // Kill replaces it, and FS
	FS   *vfs.Mem
	Args []string // flags of minikv serve
	Env  []string // its environment, as NAME=value
	// ClockOffset is how many nanoseconds the machine's clock is ahead. It may change at any time.
	ClockOffset atomic.Int64
	// FoundLevel is the format level of a store that the node founds. 0: the newest.
	FoundLevel uint32

	t   testing.TB
	log syncBuffer
	run *run // the latest start
}

// run is one start of a Node. After a kill, its log lines and its failures are dropped.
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

// The ports of a Node.
const (
	S3Port   = 9000
	RESTPort = 5000
	RPCPort  = 5001
)

// NewNode adds a machine to a network. Its node is stopped until Open, and again when the test
// ends. A test that fails prints the node's log.
func NewNode(t testing.TB, network *memnet.Network, name string, args ...string) *Node {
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

// StartNode opens a store that is one process.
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
	ctx, cancel := context.WithTimeout(n.t.Context(), openMax)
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

// Kill cuts the power of a running node: the other hosts hear nothing more of it, and its disk
// keeps only what was synced.
func (n *Node) Kill() {
	running := n.Node
	n.run.killed.Store(true)
	n.Node, n.Host = nil, n.Host.Replace()
	n.FS = n.FS.CrashClone(vfs.Survival{})
	closingNodes.Go(func() { _ = running.Close() }) // nobody sees the old host and disk
}

// closingNodes are the killed nodes that are still closing, to free their memory. That takes
// seconds, because they wait for a leader.
var closingNodes sync.WaitGroup

// AwaitKilled waits until all killed nodes have closed. Call it after the tests, before a search
// for goroutines that are left.
func AwaitKilled() { closingNodes.Wait() }

// Log returns what the node has logged, over all its starts.
func (n *Node) Log() string { return n.log.String() }

// S3URL returns the URL of the node's S3 port.
func (n *Node) S3URL() string { return "http://" + n.Host.Address(S3Port) }

// RESTURL returns the URL of the node's REST port.
func (n *Node) RESTURL() string { return "http://" + n.Host.Address(RESTPort) }

// S3 returns a client of the node with root's credentials. from is a memnet.Host's Client.
func (n *Node) S3(from *http.Client) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(n.S3URL()), UsePathStyle: true, HTTPClient: from,
		RetryMaxAttempts: 8, // outlasts an election
		Credentials:      credentials.NewStaticCredentialsProvider(RootKey, RootSecret, ""),
	})
}

// Admin returns a client of the node's REST port with root's credentials. It is an ops.Caller.
func (n *Node) Admin(from *http.Client) *client.Client {
	c, err := client.New(client.Config{Endpoint: n.RESTURL(), AccessKey: RootKey, SecretKey: RootSecret, Transport: from.Transport})
	require.NoError(n.t, err)
	return c
}

// Cluster is the nodes of one store.
type Cluster struct {
	Nodes []*Node

	t       testing.TB
	network *memnet.Network
	args    []string // of every node
}

// NewCluster prepares size nodes, named n1, n2 and so on, with all roles. They are stopped.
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

// StartCluster is NewCluster and Open.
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

// Add prepares a further node, which joins through the earlier ones. It is stopped.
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

// stop shuts all nodes down together. One after the other, the last would wait for a leader.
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
