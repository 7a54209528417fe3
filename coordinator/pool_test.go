package coordinator_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// unavailableVolumes fails every request of a shard move, so no shard moves.
type unavailableVolumes struct{}

var errVolumeUnavailable = errs.E("test", errs.Unavailable, "nothing moves here")

func (unavailableVolumes) Fence(context.Context, uint32, uint32, uint32, uint64) error {
	return errVolumeUnavailable
}
func (unavailableVolumes) ListShard(context.Context, uint32, uint32, uint32, object.BlobID, int) ([]object.BlobInfo, error) {
	return nil, errVolumeUnavailable
}
func (unavailableVolumes) Fetch(context.Context, uint32, []object.Want) ([]object.Fetched, error) {
	return nil, errVolumeUnavailable
}

// poolConfig returns a Config with one volume for each element of at, which has the form "node" or
// "node/zone".
func poolConfig(t *testing.T, replication uint32, at ...string) coordinator.Config {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	cfg.Pool.Replication, cfg.Moves, cfg.Volumes = replication, unavailableVolumes{}, nil
	cfg.DownAfter = time.Hour // the volumes send no heartbeats in these tests
	for i, s := range at {
		node, zone, _ := strings.Cut(s, "/")
		cfg.Volumes = append(cfg.Volumes, &metapb.VolumeRow{Number: uint32(i + 1), Id: append(make([]byte, 15), byte(i+1)), Node: node, Zone: zone, Capacity: 1 << 30})
	}
	return cfg
}

func replicationOf(t *testing.T, c *coordinator.Coordinator) uint32 {
	t.Helper()
	l, err := c.Layout(t.Context())
	must(t, err)
	return l.Pools[0].Replication
}

// TestSetReplicationNeedsEnoughVolumesAndNodes checks that a replication factor needs as many
// volumes and, unless it is forced, as many nodes. Too few zones only cause a warning, and a lower
// factor must be confirmed.
func TestSetReplicationNeedsEnoughVolumesAndNodes(t *testing.T) {
	c := open(t, poolConfig(t, 2, "n1/a", "n2/a", "n3/b", "n3/b", "n4/c"))
	refused := func(kind errs.Kind, text string, q coordinator.ReplicationChange) {
		t.Helper()
		before := replicationOf(t, c)
		if _, err := c.SetReplication(t.Context(), q); !errs.Is(err, kind) || !strings.Contains(err.Error(), text) {
			t.Errorf("%+v: %v", q, err)
		}
		if replicationOf(t, c) != before {
			t.Errorf("%+v changed it", q)
		}
	}
	set := func(q coordinator.ReplicationChange, note string) {
		t.Helper()
		notes, err := c.SetReplication(t.Context(), q)
		if err != nil || replicationOf(t, c) != q.Replication || !strings.Contains(fmt.Sprint(notes), note) {
			t.Fatalf("%+v: %v, %v", q, notes, err)
		}
	}
	refused(errs.Invalid, "1 to 7", coordinator.ReplicationChange{Replication: 8})
	refused(errs.Invalid, "1 to 7", coordinator.ReplicationChange{})
	refused(errs.Invalid, "no pool 3", coordinator.ReplicationChange{Pool: 3, Replication: 3})
	refused(errs.Conflict, "5 volumes are up and accept shards, but 6 replicas", coordinator.ReplicationChange{Replication: 6})
	refused(errs.Conflict, "5 replicas on 4 nodes", coordinator.ReplicationChange{Replication: 5})
	refused(errs.Conflict, "--yes", coordinator.ReplicationChange{Replication: 1})
	set(coordinator.ReplicationChange{Replication: 5, Crowded: true}, "share a node")
	set(coordinator.ReplicationChange{Replication: 4, Fewer: true}, "3 zones")
	set(coordinator.ReplicationChange{Replication: 3, Fewer: true}, "[]")
	must(t, c.DrainNode(t.Context(), "n4"))
	weight := uint64(0)
	must(t, c.SetWeight(t.Context(), "1", &weight))
	refused(errs.Conflict, "(volume 1 on n1 has weight 0, volume 5 on n4 is draining)", coordinator.ReplicationChange{Replication: 4})
	if err := c.SetWeight(t.Context(), "n2", &weight); !errs.Is(err, errs.Conflict) {
		t.Errorf("the last but two: %v", err)
	}
	if err := c.DrainNode(t.Context(), "n2"); !errs.Is(err, errs.Conflict) {
		t.Errorf("the last but two: %v", err)
	}
	set(coordinator.ReplicationChange{Replication: 3}, "[]") // setting the current factor succeeds
}

// TestSingleProcessRefusesMoreReplicas checks that a store with one volume refuses a second
// replica, with an error that explains why.
func TestSingleProcessRefusesMoreReplicas(t *testing.T) {
	c := open(t, testConfig(t, vfs.NewMem(), "/c"))
	if _, err := c.SetReplication(t.Context(), coordinator.ReplicationChange{Replication: 1}); err != nil {
		t.Error(err)
	}
	if _, err := c.SetReplication(t.Context(), coordinator.ReplicationChange{Replication: 2}); !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "single-process store") {
		t.Error(err)
	}
}

// TestOldCoordinatorCannotJoinWhileLevelIsRaised checks that a coordinator of an older release
// cannot join while the members are being asked about a new format level. It would stop at the
// first entry of that level.
func TestOldCoordinatorCannotJoinWhileLevelIsRaised(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := poolConfig(t, 1, "n1", "n2", "n3")
		cfg.FoundLevel = object.LevelFloor
		var c *coordinator.Coordinator
		old := &coordpb.JoinRequest{Node: "old", Fsync: "always", Incarnation: strings.Repeat("cd", 16), RaftAddress: "old", Level: meta.Level - 1}
		var joined error
		isJoining := false
		cfg.LevelOf = func(ctx context.Context, _ consensus.Member) (uint32, error) {
			if isJoining {
				_, joined = c.Join(ctx, old)
			}
			return meta.Level, nil
		}
		c = open(t, cfg)
		must(t, c.Admit(strings.Repeat("ab", 16), "elsewhere"))
		isJoining = true
		_, err := c.RaiseFormat(t.Context())
		require.ErrorContains(t, err, "runs an older version")
		if !errs.Is(joined, errs.Unavailable) {
			t.Errorf("while the level was raised: %v", joined)
		}
		isJoining = false
		time.Sleep(time.Minute)
		_, err = c.RaiseFormat(t.Context())
		must(t, err)
		if _, err := c.Join(t.Context(), old); !errs.Is(err, errs.Conflict) {
			t.Errorf("afterwards: %v", err)
		}
		members, err := c.Members()
		must(t, err)
		if len(members) != 2 {
			t.Errorf("%v", members)
		}
	})
}
