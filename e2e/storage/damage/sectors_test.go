//go:build e2e

package damage

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

var (
	seedFlag = flag.Uint64("damage.seed", 0, "seed of the bad sectors; 0: that of MINIKV_TEST_SEED")
	sample   = flag.Int("damage.sample", 1, "try only so many bad sectors of each store and stop; 0: all")
)

func tryBadSectors(t *testing.T, s *store, stop string, rng *rand.Rand) {
	s.write(t, s.nodes[0], 150)
	s.takeSnapshots(t)
	// A clean stop writes the volume's index and the node's records, so that those files can be
	// damaged too.
	s.stop(t)
	s.run(t)
	s.write(t, s.nodes[0], 30)
	operator.AwaitEqualLogs(t, s.nodes[0])
	if stop == "killed" {
		s.kill()
	} else {
		s.stop(t)
	}
	var images []*image
	for _, dir := range s.dirs() {
		images = append(images, readImage(t, dir))
	}
	sectors := images[0].badSectors(rng)
	rng.Shuffle(len(sectors), func(i, j int) { sectors[i], sectors[j] = sectors[j], sectors[i] })
	if *sample > 0 {
		sectors = sectors[:*sample]
	}
	for _, h := range sectors {
		holders := slices.DeleteFunc(slices.Clone(images), func(im *image) bool { return im.largest(h.kind).name == "" })
		victim := holders[rng.IntN(len(holders))]
		t.Run(h.String(), func(t *testing.T) {
			logged := make([]int, len(s.nodes))
			for i, n := range s.nodes {
				logged[i] = len(n.Log())
			}
			defer func() {
				s.kill()
				for i, n := range s.nodes {
					log := n.Log()[logged[i]:]
					if t.Failed() {
						t.Logf("log of node %d:\n%s", i+1, log[max(0, len(log)-5000):])
					}
				}
			}()
			for _, im := range images {
				im.restore(t)
			}
			switch {
			case stop == "running" && h.kind == "volume-N/CLEAN":
				t.Skip("a running volume has no such file")
			case stop == "running":
				s.run(t)
				s.awaitRepaired(t)
				s.checkRunning(t, h.apply(t, readImage(t, victim.root)), len(images) > 1)
			case len(images) > 1:
				h.apply(t, victim)
				s.run(t)
				s.requireNothingLost(t)
			default:
				s.checkOnlyCopy(t, h.apply(t, victim))
			}
		})
	}
}

func (s *store) requireNothingLost(t *testing.T) {
	t.Helper()
	s.awaitRepaired(t)
	require.Empty(t, s.readAfterIndexRebuild(t))
	s.stop(t)
	s.requireIntactCopies(t)
}

// readAfterIndexRebuild is like read. If a store with one disk finds its volume index damaged,
// reads get 503 until the volume has rebuilt the index, so in that case it retries until all reads
// succeed.
func (s *store) readAfterIndexRebuild(t *testing.T) (failed map[string]int) {
	t.Helper()
	n := s.nodes[0]
	from := len(n.Log())
	if failed = s.read(t, n); len(failed) == 0 || len(s.dirs()) > 1 || !strings.Contains(n.Log()[from:], "of the index fails its checksum") {
		return failed
	}
	for key, status := range failed {
		require.Equal(t, http.StatusServiceUnavailable, status, key)
	}
	harness.Eventually(t, time.Minute, "the index is rebuilt", func() error {
		if failed = s.read(t, n); len(failed) > 0 {
			return fmt.Errorf("%v", failed)
		}
		return nil
	})
	return failed
}

// checkRunning checks that a running store repairs the damaged file at path. Without redundancy, a
// volume segment or a database table may have no source for a repair, and the store must report the
// damage instead.
func (s *store) checkRunning(t *testing.T, path string, redundant bool) {
	n := s.nodes[0]
	switch ext := filepath.Ext(path); {
	case !redundant && ext == ".seg":
		s.requireNamedErrors(t, path)
	case !redundant && ext == ".sst" && !strings.Contains(n.CLI(t, "verify", "--deep", "--repair").Out, "0 files damaged"):
		status, _ := harness.StatusOf(t, n)
		require.Equal(t, ops.ProblemMetadataUnrepairable.Code, status.Problems[0].Code)
		require.Contains(t, status.Problems[0].Message, filepath.Base(path))
	default:
		s.requireNothingLost(t)
	}
}

// requireNamedErrors reads all objects. Reads may fail only with a 5xx status, only if the damaged
// file at path is a volume segment, and only if minikv verify --deep reports a problem too.
func (s *store) requireNamedErrors(t *testing.T, path string) {
	t.Helper()
	failed := s.readAfterIndexRebuild(t)
	for key, status := range failed {
		require.Equal(t, ".seg", filepath.Ext(path), "%s gets %d", key, status)
		require.GreaterOrEqual(t, status, http.StatusInternalServerError, key)
	}
	if len(failed) > 0 {
		require.NotZero(t, s.nodes[0].CLI(t, "verify", "--deep").Code)
	}
}

// checkOnlyCopy starts a server with one disk, on which the file at path is damaged. If the start
// is refused, it runs the recovery command that the refusal names, and checks that the command's
// report matches the loss.
func (s *store) checkOnlyCopy(t *testing.T, path string) {
	n := s.nodes[0]
	from := len(n.Log())
	s.launch(t)
	refusal := refusalOf(t, n, from)
	if filepath.Base(path) == "ring.key" {
		// The server checks its key ring in the background, possibly after it is ready.
		harness.AwaitText(t, func() string { return n.Log()[from:] }, path+" is damaged")
		return
	}
	if refusal == "" {
		s.requireNamedErrors(t, path)
		return
	}
	require.Contains(t, refusal, filepath.Base(path))
	report, accepted := acceptLoss(t, refusal)
	t.Log(report)
	if !accepted {
		require.Regexp(t, `\.sst$|MANIFEST`, path)
		return
	}
	s.run(t)
	failed := s.read(t, n)
	t.Logf("%d of %d objects are lost", len(failed), len(s.objects))
	switch {
	case strings.Contains(report, "The damage costs nothing"):
		require.Empty(t, failed)
	case filepath.Ext(path) == ".wal":
		require.Contains(t, report, "entries of the Raft log cannot be read")
		require.LessOrEqual(t, len(failed), 4, "only the writes in that sector are lost")
	default:
		require.Contains(t, report, "ranges of the database cannot be read")
	}
}
