package coordinator_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// TestDocumentsWaitForEveryNode checks that bucket documents are refused until all coordinators and
// gateways support them, and that the error names the node to upgrade. Other commands keep working.
func TestDocumentsWaitForEveryNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := poolConfig(t, 1, "n1", "n2", "n3")
		cfg.FoundLevel = 1
		var other atomic.Uint32
		other.Store(object.LevelDocuments - 1)
		cfg.LevelOf = func(context.Context, consensus.Member) (uint32, error) { return other.Load(), nil }
		c := open(t, cfg)
		must(t, c.Admit(strings.Repeat("ab", 16), "elsewhere:1,elsewhere:2"))
		join := func(level uint32) {
			_, err := c.Join(t.Context(), &coordpb.JoinRequest{
				Node: "g1", Fsync: "always", Address: "g1:5001", Level: level, Info: &coordpb.NodeInfo{Id: []byte("g1"), Roles: []string{"gateway"}},
			})
			must(t, err)
		}
		join(object.LevelDocuments - 1)
		client := connect(t, c)
		b := createBucket(t, client, "bucket")
		set := func() error {
			_, err := client.Do(t.Context(), &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
				Bucket: b, Name: "tags", Document: []byte("1"),
			}}})
			return err
		}
		refused := func(name string) {
			t.Helper()
			if err := set(); !errs.Is(err, errs.Outdated) || !strings.Contains(errs.Message(err), name) {
				t.Errorf("%s is old: %v", name, err)
			}
		}
		refused("at elsewhere:1 runs")
		other.Store(object.LevelDocuments)
		refused("g1")
		createBucket(t, client, "another")
		join(object.LevelDocuments)

		// A refused command stays in the log, so it must raise the level too, to keep older coordinators
		// from joining.
		_, err := client.Do(t.Context(), &metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{
			Name: b.Name, Documents: []*metapb.Document{{Name: "tags", Document: []byte("1")}},
		}}})
		if !errs.Is(err, errs.BucketExists) && !errs.Is(err, errs.BucketOwned) {
			t.Error(err)
		}
		l, err := c.Layout(t.Context())
		must(t, err)
		if l.Cluster.Level != object.LevelDocuments {
			t.Errorf("the cluster is of level %d, and its log has a command of level %d", l.Cluster.Level, object.LevelDocuments)
		}
		must(t, set())
	})
}

// TestLoneCoordinatorRaisesTheLevel checks that a single coordinator raises the format level even
// for a refused command, because coordinators that join later receive its log.
func TestLoneCoordinatorRaisesTheLevel(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := poolConfig(t, 1, "n1")
		cfg.FoundLevel = 1
		c := open(t, cfg)
		client := connect(t, c)
		_, err := client.Do(t.Context(), &metapb.Command{Op: &metapb.Command_RenameObject{RenameObject: &metapb.RenameObject{
			Bucket: createBucket(t, client, "bucket"), Key: "to", Move: &metapb.Move{Source: "none"},
		}}})
		if !errs.Is(err, errs.NoSuchKey) {
			t.Error(err)
		}
		l, err := c.Layout(t.Context())
		must(t, err)
		if l.Cluster.Level != 6 { // the format level of RenameObject
			t.Errorf("the cluster is of level %d, and its log has a command of level 6", l.Cluster.Level)
		}
	})
}

// A gateway that has outlived a restore still knows the higher level of the replaced metadata.
func TestPackedBatchDoesNotRaiseTheLevel(t *testing.T) {
	cfg := poolConfig(t, 1, "n1")
	cfg.FoundLevel = object.LevelPacked - 1
	c := open(t, cfg)
	_, err := c.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_PackedBatch{PackedBatch: new(metapb.PackedBatch)}})
	if !errs.Is(err, errs.NotProposed) {
		t.Errorf("the batch gets %v", err)
	}
	l, err := c.Layout(t.Context())
	must(t, err)
	if l.Cluster.Level != cfg.FoundLevel {
		t.Errorf("the cluster is of level %d", l.Cluster.Level)
	}
}

// TestNewStoresStartAtTheNewestLevel checks that RaiseFormat finds a new store already at the
// newest format level.
func TestNewStoresStartAtTheNewestLevel(t *testing.T) {
	from, err := open(t, poolConfig(t, 1, "n1")).RaiseFormat(t.Context())
	if err != nil || from != meta.Level {
		t.Errorf("a new store has level %d: %v", from, err)
	}
}

// TestRaiseFormatWaitsForEveryCoordinator checks that RaiseFormat leaves the level unchanged while
// a coordinator runs an older release, and that the error names that coordinator.
func TestRaiseFormatWaitsForEveryCoordinator(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := poolConfig(t, 1, "n1")
		cfg.FoundLevel = object.LevelSealed
		var other atomic.Uint32
		other.Store(object.LevelSealed)
		cfg.LevelOf = func(context.Context, consensus.Member) (uint32, error) { return other.Load(), nil }
		c := open(t, cfg)
		must(t, c.Admit(strings.Repeat("ab", 16), "elsewhere:1,elsewhere:2"))
		if _, err := c.RaiseFormat(t.Context()); !errs.Is(err, errs.Outdated) || !strings.Contains(errs.Message(err), "elsewhere:1") {
			t.Errorf("a coordinator is old: %v", err)
		}
		other.Store(meta.Level)
		for _, want := range []uint32{object.LevelSealed, meta.Level} {
			if from, err := c.RaiseFormat(t.Context()); err != nil || from != want {
				t.Errorf("raised from level %d, want %d: %v", from, want, err)
			}
		}
	})
}
