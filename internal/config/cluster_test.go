package config

import (
	"slices"
	"strings"
	"testing"
)

// memberFlags returns valid flags for a founding node of a cluster, followed by more.
func memberFlags(more ...string) []string {
	return append([]string{"--node", "n1", "--cluster", "n1=10.0.0.1:5001,n2=10.0.0.2:5001"}, more...)
}

// secretEnv has the secrets that a cluster node needs, which cannot be set with flags.
var secretEnv = []string{"MINIKV_CLUSTER_SECRET=0123456789abcdef", "MINIKV_ROOT_USER=rootkey", "MINIKV_ROOT_PASSWORD=root-secret-key-01"}

func TestClusterNodeSettings(t *testing.T) {
	c, err := load(t, "", secretEnv, memberFlags())
	if err != nil {
		t.Fatal(err)
	}
	own, founds := c.Founding()
	if !c.Clustered() || !founds || own.Address != "10.0.0.1:5001" || !slices.Equal(c.Coordinators(), []string{"10.0.0.1:5001", "10.0.0.2:5001"}) {
		t.Fatalf("%+v", c)
	}
	for _, role := range []string{RoleGateway, RoleCoordinator, RoleVolume} {
		if !c.Has(role) {
			t.Errorf("no role %s", role)
		}
	}
	c, err = load(t, "", secretEnv, []string{"--node", "v1", "--join", "h1:5001,h2:5001", "--roles", "volume", "--rpc", "h3:5001"})
	if err != nil {
		t.Fatal(err)
	}
	if _, founds := c.Founding(); founds || c.Has(RoleGateway) || !c.Has(RoleVolume) || len(c.Coordinators()) != 2 {
		t.Fatalf("%+v", c)
	}
	if c, err = load(t, "", nil, nil); err != nil || c.Clustered() || !c.Has(RoleVolume) {
		t.Fatalf("a process alone: %v", err)
	}
}

// With roles auto, founding and joining nodes can share their settings: the setting cluster decides
// which nodes are coordinators, and rpc-advertise may repeat the address listed there.
func TestAutoRolesFollowClusterList(t *testing.T) {
	for node, want := range map[string][]string{"n1": {RoleGateway, RoleCoordinator, RoleVolume}, "n3": {RoleGateway, RoleVolume}} {
		address := map[string]string{"n1": "10.0.0.1:5001", "n3": "10.0.0.3:5001"}[node]
		c, err := load(t, "", secretEnv, memberFlags("--node", node, "--roles", "auto", "--rpc-advertise", address))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(c.Roles, want) || len(c.Coordinators()) != 2 {
			t.Errorf("%s: %v %v, want %v", node, c.Roles, c.Coordinators(), want)
		}
	}
	if c, err := load(t, "", nil, []string{"--roles", "auto"}); err != nil || !c.Has(RoleCoordinator) {
		t.Fatalf("a process alone: %v", err)
	}
}

// Each refusal of invalid cluster settings names the setting, and never shows the cluster secret.
func TestInvalidClusterSettingsAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		args []string
		says string
	}{
		"a cluster without a name":       {[]string{"--cluster", "n1=h:5001"}, "cluster: requires node"},
		"no way to others":               {[]string{"--node", "n1"}, "cluster and join: both are empty"},
		"two ways to others":             {memberFlags("--join", "h:5001"), "cluster and join: both are set"},
		"not listed":                     {memberFlags("--node", "n3"), "does not list node"},
		"another address than listed":    {memberFlags("--rpc-advertise", "10.0.0.9:5001"), "rpc-advertise"},
		"listed without the role":        {memberFlags("--roles", "volume"), "no role coordinator"},
		"a peer without a name":          {memberFlags("--cluster", "10.0.0.1:5001"), "cluster"},
		"a peer without a port":          {memberFlags("--cluster", "n1=10.0.0.1"), "cluster"},
		"a peer twice":                   {memberFlags("--cluster", "n1=10.0.0.1:5001,n1=10.0.0.2:5001"), "cluster"},
		"an address twice":               {memberFlags("--cluster", "n1=10.0.0.1:5001,n2=10.0.0.1:5001"), "cluster"},
		"an address that nobody reaches": {memberFlags("--cluster", "n1=0.0.0.0:5001,n2=10.0.0.2:5001"), "cluster"},
		"a role that is none":            {memberFlags("--roles", "gateway,leader"), "roles"},
		"no role":                        {memberFlags("--roles", ""), "roles"},
		"too many replicas":              {memberFlags("--replication", "8"), "replication"},
		"a weight that is none":          {memberFlags("--volume-weight", "heavy"), "volume-weight"},
		"a weight below none":            {memberFlags("--volume-weight", "-1"), "volume-weight"},
	} {
		_, err := load(t, "", secretEnv, c.args)
		if err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v; want %q", name, err, c.says)
		}
		if err != nil && strings.Contains(err.Error(), "0123456789abcdef") {
			t.Errorf("%s: the secret is told: %v", name, err)
		}
	}
}

// A cluster node needs a secret of sufficient length, and the error does not show the secret.
func TestMissingOrShortClusterSecretIsRefused(t *testing.T) {
	for _, environ := range [][]string{secretEnv[1:], append([]string{"MINIKV_CLUSTER_SECRET=tooshort"}, secretEnv[1:]...)} {
		_, err := load(t, "", environ, memberFlags())
		if err == nil || !strings.Contains(err.Error(), "cluster-secret") || strings.Contains(err.Error(), "tooshort") {
			t.Errorf("%v", err)
		}
	}
}

// The weight "auto" is parsed as nil, which means the disk's capacity. A weight of 0 is distinct
// from it.
func TestVolumeWeightIsParsed(t *testing.T) {
	for text, want := range map[string]any{"auto": nil, "0": uint64(0), "7": uint64(7), "4TiB": uint64(4 << 40)} {
		c, err := load(t, "", secretEnv, memberFlags("--volume-weight", text))
		if err != nil {
			t.Fatal(err)
		}
		if w := c.VolumeWeight; (w == nil) != (want == nil) || w != nil && *w != want {
			t.Errorf("%s: %v, want %v", text, w, want)
		}
	}
}
