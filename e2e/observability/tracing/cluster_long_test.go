//go:build e2e && long

package tracing

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestNodesOfAnOlderRelease checks that nodes of a release without tracing serve traced requests in
// every role, and that only upgraded nodes record spans.
func TestNodesOfAnOlderRelease(t *testing.T) {
	r := startReceiver(t)
	f := startFleet(t, r, "n1", "n2", "n3")
	c, bucket := f.Nodes["g1"].AWS(harness.Retries), f.Nodes["g1"].Bucket(t)
	for _, upgraded := range []string{"", "n3"} {
		want := map[string]int{"PutObject > metadata.write": 1, "PutObject > blob.write": 1}
		if n := f.Nodes[upgraded]; n != nil {
			require.NoError(t, n.Stop())
			n.SetRelease(false)
			n.Run()
		}
		t.Run("upgraded="+upgraded, func(t *testing.T) {
			for i := range 12 {
				t.Run(strconv.Itoa(i), func(t *testing.T) {
					t.Parallel()
					size := []int{small, medium, large}[i%3]
					all := awaitTrace(t, r, put(t, c, bucket, t.Name(), size), want)
					require.Empty(t, all.at("PutObject").where(func(s span) bool { return s.failed }))
					get(t, c, bucket, t.Name(), size)
					get(t, f.Nodes["n1"].AWS(harness.Retries), bucket, t.Name(), size)
				})
			}
		})
	}
	harness.Eventually(t, time.Minute, "spans of the upgraded volume", func() error {
		put(t, c, bucket, "large", large)
		if nodes := r.all().where(func(s span) bool { return s.name == "volume.prepare" }).nodes(); !slices.Equal(nodes, []string{"n3"}) {
			return fmt.Errorf("spans of %v", nodes)
		}
		return nil
	})
	for _, name := range f.Names() {
		require.NotContains(t, f.Nodes[name].Log(), "a call was refused", name)
	}
}
