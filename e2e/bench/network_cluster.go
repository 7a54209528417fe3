package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"minikv/e2e/internal/wan"
	"minikv/internal/ops"
)

// Each node has a namespace of its own, so all use the same ports.
const (
	clientPort   = ":9000"
	peerPort     = ":5001"
	clientOrigin = "http://127.0.0.1" + clientPort
	restAddress  = "127.0.0.1:5000"
	voters       = 3
)

// cluster is a store whose nodes are the hosts of a wan.Network.
type cluster struct {
	*wan.Network
	spec
	coded bool
	nodes []*node
}

// node is one process of a cluster, with a client on the same host.
type node struct {
	store
	id       string
	args     []string
	settings []string // its environment
	client   *http.Client
}

// newCluster creates the hosts of a cluster. The caller must close it.
func newCluster(of spec, dir string, coded bool) (*cluster, error) {
	size := voters
	if coded {
		size = 4
	}
	network, err := wan.New(size)
	if err != nil {
		return nil, err
	}
	c := &cluster{Network: network, spec: of, coded: coded}
	for _, h := range network.Hosts {
		n := &node{id: fmt.Sprint("n", h.Index+1)}
		n.store = store{spec: of, dir: filepath.Join(dir, n.id), host: h}
		n.client = &http.Client{Transport: &http.Transport{DialContext: h.Dial, MaxIdleConnsPerHost: 64}} // one for each client
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

func (c *cluster) close() error {
	for _, n := range c.nodes {
		n.client.CloseIdleConnections()
		n.stop(os.Kill)
	}
	return c.Close()
}

// start starts the nodes, and waits until each accepts a write.
func (c *cluster) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	for _, n := range c.nodes {
		if err := os.Mkdir(n.dir, 0o700); err != nil {
			return err
		}
		if err := c.configure(n); err != nil {
			return err
		}
		if err := n.launch(); err != nil {
			return err
		}
	}
	if c.isPeer(garageStore) {
		if err := c.joinGarage(ctx); err != nil {
			return err
		}
	}
	if err := retry(ctx, func() error { return c.nodes[0].createBucket(ctx) }); err != nil {
		return c.nodes[0].notStarted(err)
	}
	for _, n := range c.nodes {
		if err := retry(ctx, func() error { return n.putNew(ctx, 10) }); err != nil {
			return n.notStarted(err)
		}
	}
	return nil
}

func (n *node) launch() error { return n.spawn(n.settings, n.args...) }

func (s spec) isPeer(name string) bool { return s.peer != nil && s.name == name }

// members returns the list that describes the voters. format gets the name and the address of each.
func (c *cluster) members(format string) string {
	var all []string
	for _, n := range c.nodes[:voters] {
		all = append(all, fmt.Sprintf(format, n.id, n.host.IP+peerPort))
	}
	return strings.Join(all, ",")
}

// configure sets the command of a node. All stores keep their default timeouts.
func (c *cluster) configure(n *node) error {
	address := n.host.IP + peerPort
	switch {
	case c.isPeer(garageStore):
		n.args = []string{"-c", n.garageFile(), "server"}
		return n.configureGarage(voters, address, "127.0.0.1"+clientPort)
	case c.isPeer(minioStore):
		n.settings, n.args = minioEnv, []string{"server", "--quiet", "--address", clientPort}
		for _, other := range c.nodes {
			n.args = append(n.args, "http://"+other.host.IP+clientPort+filepath.Join(other.dir, "data"))
		}
	case c.isPeer(etcdStore):
		n.args = []string{
			"--name", n.id, "--data-dir", "data", "--initial-cluster", c.members("%s=https://%s"), "--peer-auto-tls",
			"--listen-peer-urls", "https://" + address, "--initial-advertise-peer-urls", "https://" + address,
			"--listen-client-urls", clientOrigin, "--advertise-client-urls", clientOrigin,
		}
	default:
		n.settings = []string{"MINIKV_ROOT_USER=" + accessKey, "MINIKV_ROOT_PASSWORD=" + secretKey, "MINIKV_CLUSTER_SECRET=" + secretKey}
		n.args = []string{
			"serve", "--node", n.id, "--data", filepath.Join(n.dir, "data"), "--s3", "127.0.0.1" + clientPort, "--rest", restAddress,
			"--rpc", address, "--cluster", c.members("%s=%s"), "--cluster-tls", "auto",
		}
		if c.coded {
			n.args = append(n.args, "--roles", "auto", "--code", "2+2", "--cluster-volumes", "4")
		}
		n.args = append(n.args, c.flags...)
	}
	return nil
}

// joinGarage connects the nodes, and gives each a zone of its own.
func (c *cluster) joinGarage(ctx context.Context) error {
	var assignments [][]string
	for i, n := range c.nodes {
		address, err := n.garage(ctx, "node", "id", "-q")
		if err != nil {
			return err
		}
		for _, other := range c.nodes[:i] {
			if _, err := other.garage(ctx, "node", "connect", address); err != nil {
				return err
			}
		}
		assignments = append(assignments, garageAssignment(n.id, address))
	}
	return c.nodes[0].applyGarageLayout(ctx, assignments...)
}

// putLeaderFirst moves the leader to the front of c.nodes, if the store has leaders.
func (c *cluster) putLeaderFirst(ctx context.Context) error {
	if c.isPeer(garageStore) || c.isPeer(minioStore) {
		return nil
	}
	for i, n := range c.nodes {
		leads, err := n.leads(ctx)
		if err != nil {
			return err
		}
		if leads {
			c.nodes = slices.Concat(c.nodes[i:i+1], c.nodes[:i], c.nodes[i+1:])
			return nil
		}
	}
	return fmt.Errorf("%s has no leader", c.name)
}

// checkReturned returns an error until an operator would go on with a rolling restart after that of
// n: when minikv is healthy, or when another store accepts a write through n.
func (c *cluster) checkReturned(ctx context.Context, n *node) error {
	if c.peer != nil {
		return n.putNew(ctx, 10)
	}
	status, err := c.nodes[0].status(ctx)
	if err != nil {
		return err
	}
	if status.Health != ops.Healthy {
		return fmt.Errorf("the store is %s: %q", status.Health, status.Reasons)
	}
	return nil
}

// setRoundTrips sets the round trip between each of some nodes and all others.
func (c *cluster) setRoundTrips(d time.Duration, some ...*node) {
	for _, a := range some {
		for _, b := range c.nodes {
			c.SetRoundTrip(a.host.Index, b.host.Index, d)
		}
	}
}

func (c *cluster) setLines(line wan.Line) {
	for _, h := range c.Hosts {
		c.SetLine(h.Index, line)
	}
}
