package node

import (
	"slices"
	"strings"
	"testing"

	"minikv/gateway/auth/iam"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/config"
)

// A setting's fingerprint changes exactly when its value or the cluster secret changes.
func TestSettingFingerprints(t *testing.T) {
	user := func(key, secret string) iam.User {
		return iam.User{Account: iam.Account{AccessKey: key}, SecretKey: secret}
	}
	root, a, b := user("root", "p"), user("a", "s"), user("b", "s")
	gateway := &config.Config{Roles: []string{config.RoleGateway}, Region: "r", RESTBucket: "b"}
	of := func(cfg *config.Config, secret string, founded bool, users ...iam.User) map[string]string {
		s, err := secure.NewSecret([]byte(secret))
		if err != nil {
			t.Fatal(err)
		}
		out := map[string]string{}
		for _, f := range newNodeInfo(nil, "", "", users, nil).settingFingerprints(cfg, s, founded) {
			if len(f.Mac) != secure.FingerprintLen {
				t.Errorf("%s has %d bytes", f.Setting, len(f.Mac))
			}
			out[f.Setting] = string(f.Mac)
		}
		return out
	}
	differ := func(x, y map[string]string) (names string) {
		var all []string
		for name := range x {
			if x[name] != y[name] {
				all = append(all, name)
			}
		}
		slices.Sort(all)
		return strings.Join(all, " ")
	}
	const secret = "cluster-secret-0123456789"
	base := of(gateway, secret, true, root, a, b)
	for name, c := range map[string]struct {
		other map[string]string
		want  string
	}{
		"the order of users":  {of(gateway, secret, true, root, b, a), ""},
		"a user's secret":     {of(gateway, secret, true, root, a, user("b", "t")), "users"},
		"one user less":       {of(gateway, secret, true, root, a), "users"},
		"moved bytes":         {of(gateway, secret, true, root, user("as", ""), b), "users"},
		"root's password":     {of(gateway, secret, true, user("root", "q"), a, b), "root-password"},
		"another cluster":     {of(gateway, "cluster-secret-9876543210", true, root, a, b), "election-timeout region rest-bucket root-password root-user users"},
		"the region":          {of(&config.Config{Roles: gateway.Roles, Region: "x", RESTBucket: "b"}, secret, true, root, a, b), "region"},
		"a value as username": {of(gateway, secret, true, user("p", "root"), a, b), "root-password root-user"},
	} {
		if got := differ(base, c.other); got != c.want {
			t.Errorf("%s: %q differ, want %q", name, got, c.want)
		}
	}
	coordinator := &config.Config{Node: "c1", Roles: []string{config.RoleCoordinator}, Cluster: []config.Peer{{Name: "c1", Address: "h:1"}}}
	if got := of(coordinator, secret, false); got["replication"] == "" || got["down-after"] == "" || got["root-user"] != "" {
		t.Errorf("before the founding: %v", got)
	}
	if got := of(coordinator, secret, true); got["replication"] != "" {
		t.Error("what counts at the founding only is told after it")
	}
}
