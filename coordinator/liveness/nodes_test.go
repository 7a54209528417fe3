package liveness

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// joinOf returns a node's heartbeat. id identifies its data directory, and settings are pairs of a
// name and a value.
func joinOf(name, id string, settings ...string) *coordpb.JoinRequest {
	r := &coordpb.JoinRequest{Node: name, Address: id + ":5001", Info: &coordpb.NodeInfo{Id: []byte(id)}}
	for i := 0; i+1 < len(settings); i += 2 {
		r.Info.Settings = append(r.Info.Settings, &coordpb.Fingerprint{Setting: settings[i], Mac: []byte(settings[i+1])})
	}
	return r
}

// TestNodeNamesAreUnique checks that a node with the same name and another data directory is
// refused while the first node is live, and replaces it once its heartbeats have stopped.
func TestNodeNamesAreUnique(t *testing.T) {
	n, now := Nodes{}, time.Unix(1000, 0)
	join := func(id string, established bool) (string, bool) {
		taken, _, before := n.Heard(joinOf("n1", id), established, now)
		return taken, before != nil
	}
	if taken, replaced := join("a", false); taken != "" || replaced {
		t.Fatal("the first was refused")
	}
	now = now.Add(nodeSilent - 1)
	if taken, _ := join("b", false); !strings.Contains(taken, "at a:5001") {
		t.Fatalf("a second one was not refused with where the first is: %q", taken)
	}
	if _, again, _ := n.Heard(joinOf("n1", "b"), false, now); !again {
		t.Fatal("the same refusal is told again")
	}
	if k := n.All(now)[0]; string(k.Info.Id) != "a" || k.Rival != "b:5001" {
		t.Fatalf("%v", k)
	}
	if taken, _ := join("a", false); taken != "" {
		t.Fatal("the first was refused after the second had come")
	}
	now = now.Add(nodeSilent)
	if taken, replaced := join("b", false); taken != "" || !replaced {
		t.Fatal("a silent one was not replaced")
	}
	if k := n.All(now)[0]; string(k.Info.Id) != "b" || string(k.Replaced) != "a" {
		t.Fatalf("%v", k)
	}
	// A node with a volume at the same address replaces the earlier node, but a gateway does not.
	n.byName["n1"].address = "c:5001"
	if taken, _ := join("c", false); taken == "" {
		t.Fatal("a gateway of the same address was taken for the successor")
	}
	r := joinOf("n1", "c")
	r.Volumes = []*coordpb.NodeVolume{{Incarnation: []byte("v")}}
	if taken, _, before := n.Heard(r, false, now); taken != "" || before == nil {
		t.Fatal("a node in the place of the other was refused")
	}
	n.byName["n1"] = &nodeRecord{info: joinOf("n1", "b").Info, address: "b:5001", at: now, replaced: []byte("a")}
	// A node that the metadata knows is never refused, even if another node had the name first.
	if taken, _ := join("a", true); taken != "" {
		t.Fatal("an established node was refused")
	}
	if k := n.All(now)[0]; k.Rival != "b:5001" {
		t.Fatalf("two of a name are not told: %v", k)
	}
	// A node that shuts down cleanly releases its name, but only if it is the current holder.
	leave := joinOf("n1", "b")
	leave.Info.Leaving = true
	n.Heard(leave, false, now)
	if len(n.All(now)) != 1 {
		t.Fatal("another one's end took the name")
	}
	leave.Info.Id = []byte("a")
	n.Heard(leave, false, now)
	if taken, replaced := join("b", false); taken != "" || replaced {
		t.Fatal("the name was not free")
	}
	// Older releases send no directory ID.
	if taken, replaced := join("", false); taken != "" || replaced {
		t.Fatal("a node without an id was refused")
	}
}

// TestNodesAreForgotten checks that the number of nodes is bounded, and that nodes without
// heartbeats are dropped after nodeForget.
func TestNodesAreForgotten(t *testing.T) {
	n, now := Nodes{}, time.Unix(1000, 0)
	for i := range nodesMax + 5 {
		n.Heard(joinOf(fmt.Sprint("g", i), "x"), false, now)
	}
	if len(n.All(now)) != nodesMax {
		t.Fatalf("%d are remembered", len(n.byName))
	}
	if len(n.All(now.Add(nodeForget+1))) != 0 {
		t.Fatal("they are not forgotten")
	}
}

// TestSettingsThatDiffer checks that live nodes with a setting are grouped by its value, and that
// Changes reports a difference only when it begins, changes or ends.
func TestSettingsThatDiffer(t *testing.T) {
	n, now := Nodes{}, time.Unix(1000, 0)
	text := func(all []*coordpb.Difference) (s string) {
		for _, d := range all {
			s += d.Setting + "=" + strings.Join(GroupTexts(d), "|") + " "
		}
		return s
	}
	n.Heard(joinOf("g3", "3", "root-password", "other", "region", "r"), false, now)
	n.Heard(joinOf("g1", "1", "root-password", "p", "region", "r"), false, now)
	n.Heard(joinOf("g2", "2", "root-password", "p", "region", "r"), false, now)
	n.Heard(joinOf("v1", "4"), false, now)
	all := n.Differences(now)
	if got := text(all); got != "root-password=g1,g2|g3 " {
		t.Fatal(got)
	}
	if len(DifferencesOf(all, "g1")) != 1 || len(DifferencesOf(all, "v1")) != 0 {
		t.Error("told to the wrong ones")
	}
	if begun, over := n.Changes(all); text(begun) != text(all) || over != nil {
		t.Error("not logged")
	}
	if begun, over := n.Changes(n.Differences(now)); begun != nil || over != nil {
		t.Error("logged again")
	}
	n.Heard(joinOf("g2", "2", "root-password", "other", "region", "r"), false, now)
	if begun, _ := n.Changes(n.Differences(now)); text(begun) != "root-password=g2,g3|g1 " {
		t.Error(text(begun))
	}
	now = now.Add(nodeSilent)
	n.Heard(joinOf("g2", "2", "root-password", "other", "region", "r"), false, now)
	if begun, over := n.Changes(n.Differences(now)); begun != nil || !slices.Equal(over, []string{"root-password"}) {
		t.Error("the silent still count")
	}
}

func TestCheckRefusesOversizedHeartbeats(t *testing.T) {
	long := strings.Repeat("x", infoTextMax+1)
	for name, r := range map[string]*coordpb.JoinRequest{
		"name": joinOf(long, "1"), "zone": {Zone: long}, "id": joinOf("n", "01234567890123456"), "setting": joinOf("n", "1", long, "m"),
		"mac": joinOf("n", "1", "s", long), "roles": {Info: &coordpb.NodeInfo{Roles: make([]string, infoRolesMax+1)}},
		"version": {Info: &coordpb.NodeInfo{Version: long}},
	} {
		if err := Check(r); !errs.Is(err, errs.Invalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := Check(joinOf("n", "1", "s", "m")); err != nil {
		t.Error(err)
	}
}
