//go:build e2e

package damage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/coordinator/consensus"
	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// store is a server or a cluster under test, together with the objects whose writes it has
// acknowledged.
type store struct {
	nodes   []*harness.Node
	bucket  string
	objects map[string][]byte
}

var fastArgs = []string{"--compare.interval", "2s"}

func startServer(t *testing.T, disks int) *store {
	return newStore(t, harness.Start(t, harness.Options{Disks: disks, Args: fastArgs}))
}

func startCluster(t *testing.T, disks int) *store {
	return newStore(t, harness.StartClusterWithDisks(t, 3, disks, fastArgs...).Nodes...)
}

func newStore(t *testing.T, nodes ...*harness.Node) *store {
	return &store{nodes: nodes, bucket: nodes[0].Bucket(t), objects: map[string][]byte{}}
}

func dirsOf(n *harness.Node) []string {
	if n.Disks != nil {
		return n.Disks
	}
	return []string{n.Data}
}

func (s *store) dirs() (all []string) {
	for _, n := range s.nodes {
		all = append(all, dirsOf(n)...)
	}
	return all
}

// write stores count objects through the node n. They cycle through inline, staged, small and large
// sizes, and every second one is encrypted.
func (s *store) write(t *testing.T, n *harness.Node, count int) {
	t.Helper()
	c := n.AWS(harness.Retries)
	for range count {
		i := len(s.objects)
		key, body := fmt.Sprintf("object-%04d", i), harness.Noise(uint64(i), []int{100, 400, 2000, 20_000, 300_000}[i%5])
		require.NoError(t, harness.PutMixed(t.Context(), c, s.bucket, key, i, body))
		s.objects[key] = body
	}
}

// read reads all objects through the node n, and returns the HTTP status of each failed read, by
// key. It fails the test if a response has wrong bytes.
func (s *store) read(t *testing.T, n *harness.Node) (failed map[string]int) {
	t.Helper()
	c, failed := n.AWS(), map[string]int{}
	for key, want := range s.objects {
		out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &s.bucket, Key: &key})
		if err != nil {
			failed[key], _ = harness.Status(err)
			continue
		}
		got, err := io.ReadAll(out.Body)
		require.NoError(t, out.Body.Close())
		require.True(t, bytes.HasPrefix(want, got) && (err != nil || len(got) == len(want)), "%s has wrong bytes", key)
		if err != nil {
			// The body broke off after a successful response header, which counts as 503.
			failed[key] = http.StatusServiceUnavailable
		}
	}
	return failed
}

func (s *store) launch(t *testing.T) {
	for _, n := range s.nodes {
		require.NoError(t, n.Launch())
	}
}

func (s *store) run(t *testing.T) {
	s.launch(t)
	for _, n := range s.nodes {
		if refusal := refusalOf(t, n, 0); refusal != "" {
			t.Fatalf("the start is refused: %s", refusal)
		}
	}
}

func (s *store) kill() {
	for _, n := range s.nodes {
		n.Kill()
	}
}

func (s *store) stop(t *testing.T) {
	for _, n := range s.nodes {
		require.NoError(t, n.Stop())
	}
}

// exited reports whether the node's process has ended.
func exited(n *harness.Node) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	return n.Wait(ctx) != context.DeadlineExceeded
}

// refusalOf waits until a node is ready or has exited. It returns "" if the node is ready.
// Otherwise it returns the node's log from the offset from on, limited to the last 4000 bytes.
func refusalOf(t *testing.T, n *harness.Node, from int) (log string) {
	t.Helper()
	client := n.HTTPClient()
	defer client.CloseIdleConnections()
	harness.Eventually(t, 2*time.Minute, "the node is ready, or has ended", func() error {
		if exited(n) {
			n.Kill()
			log = n.Log()[from:]
			log = log[max(0, len(log)-4000):]
			return nil
		}
		resp, err := client.Get(n.REST + "/health/ready")
		if err == nil && resp.Body.Close() == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("status %d", resp.StatusCode)
		}
		return err
	})
	return log
}

// awaitRepaired repeats minikv verify --deep --repair until it finds no problem and the store is
// healthy.
func (s *store) awaitRepaired(t *testing.T) {
	t.Helper()
	n := s.nodes[0]
	harness.Eventually(t, 90*time.Second, "the store is sound and healthy", func() error {
		for _, args := range [][]string{{"verify", "--deep", "--repair"}, {"status"}} {
			if ran := n.CLI(t, args...); ran.Code != 0 {
				return fmt.Errorf("%v exits with %d:\n%s%s", args, ran.Code, ran.Out, ran.Err)
			}
		}
		return nil
	})
}

// requireIntactCopies checks that every copy of the metadata in a stopped store is usable and
// undamaged.
func (s *store) requireIntactCopies(t *testing.T) {
	t.Helper()
	for _, dir := range s.dirs() {
		r, err := consensus.Inspect(vfs.OS(), filepath.Join(dir, "coordinator"), integrity.Deep)
		require.NoError(t, err)
		require.True(t, r.Usable && r.LogIndex > 0 && len(r.Damage) == 0, "%s: %+v", dir, r.Damage)
	}
}

// takeSnapshots makes every coordinator take a Raft snapshot. To trigger that, it damages each copy
// of the Raft log, because the repair replaces a damaged log with a snapshot.
func (s *store) takeSnapshots(t *testing.T) {
	t.Helper()
	operator.AwaitEqualLogs(t, s.nodes[0])
	for _, dir := range s.dirs() {
		logs, err := filepath.Glob(filepath.Join(dir, "coordinator", "log", "*.wal"))
		require.NoError(t, err)
		overwrite(t, logs[0], sector, make([]byte, sector))
	}
	found, _, code := harness.Verify(t, s.nodes[0], "--deep")
	require.Equal(t, [2]int{8, len(s.dirs())}, [2]int{code, found.Metadata.Damaged})
	status, _ := harness.StatusOf(t, s.nodes[0])
	require.Contains(t, status.Problems, ops.Problem{
		Code: ops.ProblemMetadataDamaged.Code, Health: ops.Degraded, Message: status.Problems[0].Message, Remedy: "minikv verify --deep --repair",
	})
	s.awaitRepaired(t)
}

var salvageCommand = regexp.MustCompile(`minikv (restore --from-coordinator [^;"\n]+)`)

// acceptLoss runs the minikv restore command that a refused start names, first without --yes, which
// must change nothing, and then with it. It returns the command's report. accepted is false if the
// command cannot recover the metadata and advises restoring a backup instead.
func acceptLoss(t *testing.T, refusal string) (report string, accepted bool) {
	t.Helper()
	match := salvageCommand.FindStringSubmatch(refusal)
	require.NotNil(t, match, refusal)
	args := strings.Fields(match[1])
	before := readImage(t, filepath.Join(args[2], "coordinator"))
	ran := harness.Command(t, nil, args...)
	require.NotZero(t, ran.Code)
	require.Equal(t, before, readImage(t, before.root), "without --yes, the command has changed files")
	if strings.Contains(ran.Err, "restore a backup instead") && !strings.Contains(ran.Err, "--yes") {
		return ran.Err, false
	}
	ran = harness.Command(t, nil, append(args, "--yes")...)
	require.Zero(t, ran.Code, ran.Err)
	_, err := os.Stat(before.root + ".old-1")
	require.NoError(t, err, "the damaged directory is kept")
	return ran.Err, true
}
