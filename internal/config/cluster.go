package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
)

// Roles of a node.
const (
	RoleGateway     = "gateway"
	RoleCoordinator = "coordinator"
	RoleVolume      = "volume"
)

// rolesAuto selects all roles on a node that the setting cluster lists, and gateway and volume on
// any other node. The founding nodes and those that join later can then share the same settings.
const rolesAuto = "auto"

// ClusterTLSAuto is the value of cluster-tls with which each node generates its own certificate,
// and the cluster secret authenticates the nodes.
const ClusterTLSAuto = "auto"

// clusterSecretMin is the minimum length of the cluster secret, in bytes.
const clusterSecretMin = 16

const (
	allowedPeers  = "name=host:port, separated by commas"
	allowedListen = "host:port, or empty"

	allowedAdvertise = "a host:port that other nodes can connect to, or empty"
)

// Peer is an entry of the setting cluster: the name and RPC address of a founding coordinator.
type Peer struct{ Name, Address string }

var clusterSettings = []*setting{
	{key: "node", typ: "string", def: "", group: groupCluster, allowed: allowedNode,
		usage: "name of this node; setting it makes the process a member of a cluster",
		set:   fieldSetter(func(c *Config) *string { return &c.Node }, parseNode)},
	{key: "cluster", typ: "list", def: "", group: groupCluster, allowed: allowedPeers,
		usage: "names and RPC addresses of the initial coordinators; must be the same on each of them",
		set:   fieldSetter(func(c *Config) *[]Peer { return &c.Cluster }, parsePeers)},
	{key: "join", typ: "list", def: "", group: groupCluster, allowed: "host:port, separated by commas",
		usage: "RPC addresses of coordinators of an existing cluster to join",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Join }, parseAddrs)},
	{key: "roles", typ: "list", def: "gateway,coordinator,volume", group: groupCluster, allowed: "auto, or any of gateway, coordinator, volume, separated by commas",
		usage: "roles of this node; auto means all roles if cluster lists the node, otherwise gateway and volume",
		set:   fieldSetter(func(c *Config) *[]string { return &c.Roles }, parseRoles)},
	{key: "rpc", typ: "address", def: "", group: groupCluster, allowed: allowedListen,
		usage: "listen address for RPC between nodes; defaults to this node's address in cluster, or else 127.0.0.1:5001",
		set:   fieldSetter(func(c *Config) *string { return &c.RPC }, parseAddrOrNone)},
	{key: "raft", typ: "address", def: "", group: groupCluster, allowed: allowedListen,
		usage: "listen address for Raft; defaults to the port after that of rpc",
		set:   fieldSetter(func(c *Config) *string { return &c.Raft }, parseAddrOrNone)},
	{key: "rpc-advertise", typ: "address", def: "", group: groupCluster, allowed: allowedAdvertise,
		usage: "RPC address that other nodes connect to, behind NAT, port mapping or a proxy; defaults to this node's address in cluster, or else rpc",
		set:   fieldSetter(func(c *Config) *string { return &c.RPCAdvertise }, parseReachableOrNone)},
	{key: "raft-advertise", typ: "address", def: "", group: groupCluster, allowed: allowedAdvertise,
		usage: "Raft address that other nodes connect to; defaults to the host of rpc-advertise with the port of raft",
		set:   fieldSetter(func(c *Config) *string { return &c.RaftAdvertise }, parseReachableOrNone)},
	{key: "zone", typ: "string", def: "", group: groupCluster, allowed: "a word, or empty",
		usage: "failure domain of this node, such as a rack or an availability zone",
		set:   fieldSetter(func(c *Config) *string { return &c.Zone }, parseZone)},
	{key: "cluster-secret", typ: "string", def: "", group: groupCluster, secret: true, allowed: "16 to 128 printable characters without spaces",
		usage: "shared secret that authenticates every call between nodes; with 32 or more characters, it also encrypts the key ring",
		set:   fieldSetter(func(c *Config) *string { return &c.ClusterSecret }, parseClusterSecret)},
	{key: "cluster-secret-old", typ: "string", def: "", group: groupCluster, secret: true, allowed: "16 to 128 printable characters without spaces",
		usage: "previous cluster-secret, still accepted during a secret rotation",
		set:   fieldSetter(func(c *Config) *string { return &c.ClusterSecretOld }, parseClusterSecret)},
	{key: "cluster-plaintext", typ: "bool", def: "false", group: groupCluster, allowed: allowedBool,
		usage: "allow traffic between nodes without TLS on addresses other than loopback",
		set:   fieldSetter(func(c *Config) *bool { return &c.ClusterPlaintext }, parseBool)},
	{key: "cluster-tls", typ: "path", def: "", group: groupCluster, allowed: "auto, or a path",
		usage: "directory with ca.crt, NODE.crt and NODE.key for mutual TLS between nodes (see minikv cert); auto enables TLS without certificate files, authenticated by cluster-secret",
		set:   fieldSetter(func(c *Config) *string { return &c.ClusterTLS }, anyText)},
	{key: "replication", typ: "int", def: "3", group: groupCluster, allowed: "a number from 1 to 7",
		usage: "number of volumes that should store each blob, as far as there are nodes or disks; minikv pool set-replication overrides it",
		set:   fieldSetter(func(c *Config) *int { return &c.Replication }, intIn(1, 7))},
	{key: "volume-weight", typ: "size", def: "auto", group: groupCluster, allowed: "auto (its capacity), a number, or a size such as 4TiB, up to 2^60",
		usage: "initial weight of the volume, which sets its share of the shards; 0 means no shards; change it later with minikv node set-weight",
		set:   fieldSetter(func(c *Config) **uint64 { return &c.VolumeWeight }, ParseWeight)},
	{key: "repair.rate", typ: "size", def: "auto", group: groupCluster,
		allowed: "auto (64MiB, or 1GiB while clients are idle) or a size from 0 to 1TiB",
		usage:   "cluster-wide bandwidth limit for repairing replicas, in bytes per second; 0 means no limit",
		set:     fieldSetter(func(c *Config) *int64 { return &c.RepairRate }, sizeAutoOrOff(1<<40))},
	{key: "rebalance.auto", typ: "bool", def: "true", group: groupCluster, allowed: allowedBool,
		usage: "move shards automatically so that all volumes are about equally full; set it on coordinators",
		set:   fieldSetter(func(c *Config) *bool { return &c.RebalanceAuto }, parseBool)},
	{key: "rebalance.delay", typ: "duration", def: "10m", group: groupCluster, allowed: "a duration from 1s to 720h",
		usage: "how long volumes must be unevenly full before shards move; a twentieth of it after volumes, weights or zones have changed, or when a disk is over 90% full",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.RebalanceDelay }, durationIn(time.Second, 720*time.Hour))},
	{key: "rebalance.slow-window", typ: "duration", def: "1m", group: groupCluster, allowed: "a duration from 1s to 1h",
		usage: "how long a volume must be much slower than the others before requests avoid it; they avoid it for five times as long",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.RebalanceSlowWindow }, durationIn(time.Second, time.Hour))},
	{key: "rebalance.load", typ: "bool", def: "false", group: groupCluster, allowed: allowedBool,
		usage: "move shards off volumes that stay overloaded; requires rebalance.auto; set it on coordinators",
		set:   fieldSetter(func(c *Config) *bool { return &c.RebalanceLoad }, parseBool)},
	{key: "rebalance.load-window", typ: "duration", def: "1h", group: groupCluster, allowed: "a duration from 1s to 24h",
		usage: "with rebalance.load, a volume that is overloaded for three quarters of this time loses a tenth of its share, at most once in 24 such windows",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.RebalanceLoadWindow }, durationIn(time.Second, 24*time.Hour))},
	{key: "compare.interval", typ: "duration", def: "1h", group: groupCluster, allowed: "a duration from 1s to 720h",
		usage: "time between anti-entropy rounds, which compare the contents of all replicas",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.CompareInterval }, durationIn(time.Second, 720*time.Hour))},
	{key: "cluster-volumes", typ: "int", def: "0", group: groupCluster, allowed: "a number from 0 to 4096",
		usage: "number of volumes that a new cluster waits for; 0 means the larger of replication and the number of nodes in cluster",
		set:   fieldSetter(func(c *Config) *int { return &c.ClusterVolumes }, intIn(0, 4096))},
	{key: "election-timeout", typ: "duration", def: "1s", group: groupCluster, allowed: "a duration from 1s to 1m",
		usage: "time without contact to the leader after which the coordinators elect another; raise it for slow links, on all nodes",
		set:   fieldSetter(func(c *Config) *time.Duration { return (*time.Duration)(&c.ElectionTimeout) }, durationIn(time.Second, time.Minute))},
	{key: "down-after", typ: "duration", def: "30s", group: groupCluster, allowed: "a duration from 1s to 24h",
		usage: "time without a heartbeat after which a volume counts as down; set it on coordinators",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.DownAfter }, durationIn(time.Second, 24*time.Hour))},
	{key: "out-after", typ: "duration", def: "10m", group: groupCluster, allowed: "a duration from 1s to 8760h",
		usage: "time without a heartbeat after which a volume's shards move to other volumes; set it on coordinators",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.OutAfter }, durationIn(time.Second, 8760*time.Hour))},
}

func init() { settings = append(settings, clusterSettings...) }

// Clustered reports whether the process is a node of a cluster.
func (c *Config) Clustered() bool { return c.Node != "" }

// Has reports whether the node has a role. A single process has all roles.
func (c *Config) Has(role string) bool { return slices.Contains(c.Roles, role) }

// Coordinators returns the RPC addresses of the coordinators in the settings join and cluster.
func (c *Config) Coordinators() []string {
	all := slices.Clone(c.Join)
	for _, p := range c.Cluster {
		all = append(all, p.Address)
	}
	return all
}

// Founding returns this node's entry in the setting cluster, and reports whether the node is one of
// those founding coordinators.
func (c *Config) Founding() (Peer, bool) {
	for _, p := range c.Cluster {
		if p.Name == c.Node {
			return p, true
		}
	}
	return Peer{}, false
}

func (c *Config) validateCluster() error {
	if c.RebalanceLoad && !c.RebalanceAuto {
		return errors.New("rebalance.load: requires rebalance.auto, which is false; allowed: only with automatic rebalancing")
	}
	if !c.Clustered() {
		return c.validateSingleProcess()
	}
	// A node founds the cluster if the setting cluster lists it.
	own, founds := c.Founding()
	switch {
	case len(c.Cluster)+len(c.Join) == 0:
		return errors.New("cluster and join: both are empty although node is set; allowed: one of them")
	case len(c.Cluster) > 0 && len(c.Join) > 0:
		return errors.New("cluster and join: both are set; allowed: one of them")
	case len(c.ClusterSecret) == 0:
		return fmt.Errorf("cluster-secret: empty with node %q; allowed: at least %d characters, as %sCLUSTER_SECRET or in the file", c.Node, clusterSecretMin, envPrefix)
	case c.ClusterSecretOld == c.ClusterSecret:
		return errors.New("cluster-secret-old: the same as cluster-secret; allowed: the one from before, or empty")
	case founds && !c.Has(RoleCoordinator):
		return fmt.Errorf("cluster: it lists node %q, which has no role coordinator; allowed: only coordinators", c.Node)
	case c.Has(RoleCoordinator) && len(c.Cluster) > 0 && !founds:
		return fmt.Errorf("cluster: it does not list node %q, a coordinator; allowed: list it, or use join", c.Node)
	case founds && c.RPCAdvertise != "" && c.RPCAdvertise != own.Address:
		return fmt.Errorf("rpc-advertise: set, and cluster lists node %q; allowed: its address there is the one that others reach", c.Node)
	case c.Has(RoleGateway) && c.RootUser == "" && !c.Dev:
		return errors.New("root-user and root-password: not set; allowed in a cluster: the same ones on every gateway")
	}
	return nil
}

// validateSingleProcess refuses the settings that only a node of a cluster can have.
func (c *Config) validateSingleProcess() error {
	for _, s := range []struct {
		key string
		set bool
	}{
		{"cluster", len(c.Cluster) > 0}, {"join", len(c.Join) > 0}, {"rpc", c.RPC != ""}, {"raft", c.Raft != ""},
		{"rpc-advertise", c.RPCAdvertise != ""}, {"raft-advertise", c.RaftAdvertise != ""},
	} {
		if s.set {
			return fmt.Errorf("%s: requires node, which is not set; allowed: only with node, the name that this process has in a cluster", s.key)
		}
	}
	if !c.Has(RoleGateway) || !c.Has(RoleCoordinator) || !c.Has(RoleVolume) {
		return fmt.Errorf("roles: %q without node; allowed: all of them, or a node of a cluster", strings.Join(c.Roles, ","))
	}
	return nil
}

const allowedNode = "1 to 63 letters, digits, '.', '_' and '-', or empty"

func parseNode(s string) (string, error) {
	const plain = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
	if len(s) > 63 || strings.Trim(s, plain) != "" {
		return "", errValue
	}
	for i := range len(s) {
		if strings.IndexByte(plain, s[i]) < 0 {
			return "", errValue
		}
	}
	return s, nil
}

func parsePeers(s string) ([]Peer, error) {
	var all []Peer
	for _, entry := range parseList(s) {
		name, addr, ok := strings.Cut(entry, "=")
		if _, err := parseNode(name); !ok || err != nil || name == "" {
			return nil, errValue
		}
		if err := checkReachable(addr); err != nil {
			return nil, err
		}
		for _, p := range all {
			if p.Name == name || p.Address == addr {
				return nil, errValue
			}
		}
		all = append(all, Peer{name, addr})
	}
	return all, nil
}

func parseAddrs(s string) ([]string, error) {
	all := parseList(s)
	for _, a := range all {
		if err := checkReachable(a); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// checkReachable refuses an address that other nodes cannot connect to, such as one with a wildcard
// host or port 0.
func checkReachable(addr string) error {
	if _, err := parseAddr(addr); err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(addr)
	wildcard := host == "" || host == "0.0.0.0" || host == "::"
	if err != nil || wildcard || port == "0" {
		return errValue
	}
	return nil
}

// resolveAutoRoles replaces the value auto of the setting roles with this node's actual roles.
func (c *Config) resolveAutoRoles() {
	if !slices.Equal(c.Roles, []string{rolesAuto}) {
		return
	}
	c.RolesAuto = true
	c.Roles = []string{RoleGateway, RoleCoordinator, RoleVolume}
	if _, founds := c.Founding(); c.Clustered() && !founds {
		c.Roles = []string{RoleGateway, RoleVolume}
	}
}

func parseRoles(s string) ([]string, error) {
	all := parseList(strings.ToLower(s))
	if slices.Equal(all, []string{rolesAuto}) {
		return all, nil
	}
	for i, r := range all {
		known := r == RoleGateway || r == RoleCoordinator || r == RoleVolume
		if !known || slices.Contains(all[:i], r) {
			return nil, errValue
		}
	}
	if len(all) == 0 {
		return nil, errValue
	}
	return all, nil
}

func parseAddrOrNone(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	return parseAddr(s)
}

func parseReachableOrNone(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	return s, checkReachable(s)
}

// ParseWeight parses a volume's weight, which is a number or a size. It returns nil for "auto".
func ParseWeight(s string) (*uint64, error) {
	if strings.EqualFold(s, "auto") {
		return nil, nil
	}
	n, err := sizeIn(0, 1<<60, false)(s)
	if err != nil {
		return nil, fmt.Errorf("%q is not a weight: %w", s, reasonOf(err))
	}
	w := uint64(n)
	return &w, nil
}

func parseZone(s string) (string, error) { return printable(63)(s) }

func parseClusterSecret(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	if strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return "", reason("it contains a space, or a character that is not printable ASCII")
	}
	return s, checkLength(s, clusterSecretMin, 128)
}
