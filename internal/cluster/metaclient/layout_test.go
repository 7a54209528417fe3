package metaclient

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"

	"minikv/proto/metapb"
)

// layoutFake is a fake coordinator that serves a configurable layout, and can hold back its
// responses.
type layoutFake struct {
	*fake
	cluster byte
	index   uint64
	hold    chan struct{} // if not nil, reads block until it is closed
}

func (f *layoutFake) Read(_ context.Context, _ *metapb.Query) (*metapb.Answer, error) {
	f.mu.Lock()
	hold := f.hold
	a := &metapb.Answer{Index: f.index, A: &metapb.Answer_Layout{Layout: &metapb.Layout{
		Cluster: &metapb.ClusterRow{Id: []byte{f.cluster}, LayoutIndex: f.index},
	}}}
	f.mu.Unlock()
	if hold != nil {
		<-hold
	}
	return a, nil
}

func (f *layoutFake) set(cluster byte, index uint64, hold chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cluster, f.index, f.hold = cluster, index, hold
}

// A delayed response with an older layout must not replace a newer one, or the gateway would place
// blobs by a layout that it knows to be stale. The layout of a restored cluster, which has another
// id, is accepted whatever its index.
func TestOlderLayoutDoesNotReplaceNewer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &layoutFake{fake: newFake(), cluster: 1, index: 10}
		c, err := New(t.Context(), f, Config{})
		must(t, err)
		defer c.Close()
		late := make(chan struct{})
		f.set(1, 11, late)
		var wg sync.WaitGroup
		wg.Go(func() {
			if err := c.RefreshLayout(t.Context()); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		f.set(1, 12, nil)
		must(t, c.RefreshLayout(t.Context()))
		close(late)
		wg.Wait()
		if at := c.Layout().Cluster.LayoutIndex; at != 12 {
			t.Errorf("the layout of index %d took the place of that of 12", at)
		}
		f.set(2, 3, nil)
		must(t, c.RefreshLayout(t.Context()))
		if l := c.Layout(); l.Cluster.LayoutIndex != 3 {
			t.Errorf("another cluster's layout was not taken: %v", l)
		}
	})
}
