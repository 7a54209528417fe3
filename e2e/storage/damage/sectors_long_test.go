//go:build e2e && long

package damage

import (
	"math/rand/v2"
	"testing"

	"minikv/internal/testutil/testenv"
)

// TestOneBadSector damages one sector of each kind of file that a node writes, at the start, in the
// middle or at the end of its written bytes (I9, I10, I26, I29 to I32). It does so after a clean
// stop, after SIGKILL, and while the node runs. By default it tries only a seeded sample; see
// -damage.sample.
//
// With redundancy, nothing may be lost and the damaged copy must be repaired. Without redundancy,
// the result must be the right bytes or an error that names the file.
func TestOneBadSector(t *testing.T) {
	t.Parallel()
	seed := *seedFlag
	if seed == 0 {
		seed = testenv.Seed(t)
	}
	t.Logf("-damage.seed %d", seed)
	stream := uint64(0)
	for _, layout := range []struct {
		name  string
		start func(*testing.T) *store
	}{
		{"one disk", func(t *testing.T) *store { return startServer(t, 1) }},
		{"three disks", func(t *testing.T) *store { return startServer(t, 3) }},
		{"three nodes", func(t *testing.T) *store { return startCluster(t, 1) }},
	} {
		for _, stop := range []string{"stopped", "killed", "running"} {
			stream++
			rng := rand.New(rand.NewPCG(seed, stream))
			t.Run(layout.name+" "+stop, func(t *testing.T) {
				t.Parallel()
				tryBadSectors(t, layout.start(t), stop, rng)
			})
		}
	}
}
