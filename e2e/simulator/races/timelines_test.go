package races

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

// TestSimulatedTimelines checks that elections, power cuts and Raft snapshot transfers are never
// mistaken for a rollback of the store (I34). At the same time, the coordinators rewrite their
// files as they do to erase deleted data, which must lose no acknowledged write (I1).
func TestSimulatedTimelines(t *testing.T) {
	seed := testenv.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed)
		defer s.close()
		gates := s.openGates()
		faulty, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var positions []*metapb.LogPosition
		locate := func(ctx context.Context) error {
			a, err := gates[s.random(simNodes)].meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Replication{Replication: &metapb.ReplicationQuery{Positions: positions}}})
			if err == nil && assert.False(t, a.GetReplication().Lost, "I34: %v", positions) {
				positions = append(positions, a.GetReplication().Position)
			}
			return err
		}
		var wg sync.WaitGroup
		var acked []string
		wg.Go(func() {
			for n := 0; faulty.Err() == nil; n++ {
				g, key := gates[s.random(simNodes)], fmt.Sprint("key ", n)
				if permit, err := (simStore{g: g}).permit(faulty, iam.PutObject, key); err == nil {
					body := objects.Body{Reader: bytes.NewReader([]byte(key)), Size: int64(len(key))}
					if _, err := g.objs.Put(faulty, objects.PutRequest{Permit: permit, Body: body}); err == nil {
						acked = append(acked, key)
					}
				}
				_ = locate(faulty) // fails while there is no leader
				harness.Pause(faulty, 50*time.Millisecond)
			}
		})
		erased := 0
		wg.Go(func() {
			for ; faulty.Err() == nil; harness.Pause(faulty, time.Second) {
				if c := s.coords[simName("c", s.random(simNodes))].current(); c != nil && c.EraseFiles(faulty, 0) == nil {
					erased++
				}
			}
		})
		faults := s.faults(faulty)
		s.heal()
		wg.Wait()
		require.Eventually(t, func() bool { return locate(t.Context()) == nil }, time.Minute, 100*time.Millisecond)
		for _, key := range acked {
			require.EventuallyWithT(t, func(c *assert.CollectT) {
				_, err := (simStore{g: gates[0]}).Get(t.Context(), key)
				assert.NoError(c, err)
			}, time.Minute, 10*time.Millisecond, "I1: %s", key)
		}
		s.awaitAgreement()
		timelines := slices.CompactFunc(positions, func(a, b *metapb.LogPosition) bool { return a.Timeline == b.Timeline })
		t.Logf("%d faults, %d timelines, %d erasures, %d writes", faults, len(timelines), erased, len(acked))
	})
}
