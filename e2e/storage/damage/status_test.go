//go:build e2e

package damage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// corruptSegment overwrites 512 bytes at the given offset in the first segment file for large blobs
// on a disk.
func corruptSegment(t *testing.T, dir string, offset int64) {
	names, err := filepath.Glob(filepath.Join(dir, "volume-1", "*.large.seg"))
	require.NoError(t, err)
	overwrite(t, names[0], offset, harness.Noise(7, 512))
}

func hasProblem(kind ops.ProblemKind) func(ops.StatusAnswer) bool {
	return func(st ops.StatusAnswer) bool {
		return slices.ContainsFunc(st.Problems, func(p ops.Problem) bool { return p.Code == kind.Code })
	}
}

// TestStatusShowsLostData checks that data that a read or a verification has found to be lost shows
// in the status, also after restarts, until its object is deleted. The status must not also report
// the data as repairable.
func TestStatusShowsLostData(t *testing.T) {
	t.Parallel()
	for _, disks := range []int{1, 4} {
		for _, finder := range []string{"read", "verify"} {
			t.Run(fmt.Sprint(disks, " disks ", finder), func(t *testing.T) {
				t.Parallel()
				s := startServer(t, disks)
				n, key := s.nodes[0], "lost"
				s.objects[key] = harness.Noise(1, 1<<20)
				require.NoError(t, harness.PutKey(t.Context(), n.AWS(harness.Retries), s.bucket, key, s.objects[key]))
				for _, dir := range s.dirs()[:max(1, disks-1)] {
					corruptSegment(t, dir, 100_000)
				}
				if finder == "read" {
					require.NotEmpty(t, s.read(t, n))
				} else {
					require.Contains(t, n.CLI(t, "verify", "--deep").Out, key)
				}
				require.NotZero(t, n.CLI(t, "status").Code)
				for range 2 {
					st := harness.StatusShows(t, n, "lost data", hasProblem(ops.ProblemDataLost))
					require.Len(t, st.Problems, 1)
					require.Equal(t, ops.Unavailable, st.Health)
					n.Restart()
					require.NotZero(t, n.CLI(t, "status").Code)
				}
				_, err := n.AWS(harness.Retries).DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &s.bucket, Key: &key})
				require.NoError(t, err)
				st := harness.StatusShows(t, n, "health", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
				require.Contains(t, strings.Join(st.Notes, "\n"), "of deleted objects cannot be read")
			})
		}
	}
}

// TestRemediesRepairDamagedSegment checks that the commands that the status suggests make a store
// with a damaged segment healthy, and that it stays healthy after a restart.
func TestRemediesRepairDamagedSegment(t *testing.T) {
	t.Parallel()
	for name, offset := range map[string]int64{"header": 0, "first record": 4096} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, 3)
			n := s.nodes[0]
			s.write(t, n, 20)
			s.stop(t)
			corruptSegment(t, n.Disks[1], offset)
			require.NoError(t, os.Remove(filepath.Join(n.Disks[1], "volume-1", "INDEX")))
			s.run(t)
			harness.StatusShows(t, n, "the damage", hasProblem(ops.ProblemVolumeDamaged))
			harness.Eventually(t, time.Minute, "the remedies work", func() error {
				st, _ := harness.StatusOf(t, n)
				for _, p := range st.Problems {
					if p.Remedy != "" {
						n.CLI(t, strings.Fields(p.Remedy)[1:]...)
					}
				}
				if st.Health != ops.Healthy {
					return fmt.Errorf("%+v", st.Problems)
				}
				return nil
			})
			kept, err := filepath.Glob(filepath.Join(n.Disks[1], "volume-1", "*.checked"))
			require.NoError(t, err)
			require.Len(t, kept, 1)
			n.Restart()
			harness.StatusShows(t, n, "health", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
			require.Zero(t, n.CLI(t, "verify", "--deep").Code)
			require.Empty(t, s.read(t, n))
		})
	}
}

// TestRemedyWorksOnceLostObjectsAreDeleted checks that minikv verify --deep --repair clears the
// report of a missing segment file once its lost object is deleted, even though soft delete still
// references the lost data.
func TestRemedyWorksOnceLostObjectsAreDeleted(t *testing.T) {
	t.Parallel()
	s := startServer(t, 1)
	n, key := s.nodes[0], "lost"
	require.NoError(t, harness.PutKey(t.Context(), n.AWS(harness.Retries), s.bucket, key, harness.Noise(1, 1<<20)))
	s.stop(t)
	names, err := filepath.Glob(filepath.Join(s.dirs()[0], "volume-1", "*.large.seg"))
	require.NoError(t, err)
	require.NoError(t, os.Remove(names[0]))
	s.run(t)
	n.CLI(t, "verify", "--deep", "--repair")
	harness.StatusShows(t, n, "the damage", hasProblem(ops.ProblemVolumeDamaged))
	_, err = n.AWS(harness.Retries).DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &s.bucket, Key: &key})
	require.NoError(t, err)
	n.CLI(t, "verify", "--deep", "--repair")
	harness.StatusShows(t, n, "health", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
}

// TestVerifyAndStopRescueDeletedSegment deletes a segment file that a running volume still has
// open. The volume looks for such files only every few seconds, so a deep verification and a clean
// stop must each copy the segment's blobs immediately.
func TestVerifyAndStopRescueDeletedSegment(t *testing.T) {
	t.Parallel()
	for _, saver := range []string{"verify", "stop"} {
		t.Run(saver, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, 1)
			n, key := s.nodes[0], "kept"
			s.objects[key] = harness.Noise(1, 1<<20)
			require.NoError(t, harness.PutKey(t.Context(), n.AWS(harness.Retries), s.bucket, key, s.objects[key]))
			names, err := filepath.Glob(filepath.Join(s.dirs()[0], "volume-1", "*.large.seg"))
			require.NoError(t, err)
			require.NoError(t, os.Remove(names[0]))
			if saver == "verify" {
				require.Contains(t, n.CLI(t, "verify", "--deep").Out, "sound")
				n.Kill()
			} else {
				s.stop(t)
			}
			s.run(t)
			s.requireNothingLost(t)
		})
	}
}
