//go:build e2e && long

package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// busySize is the size of the objects in the bucket "busy". Every code stores them as stripes.
const busySize = 512 << 10

// keepBusy reads, copies, deletes and writes the first objects that putMany has put into the bucket
// "busy". The function that it returns stops that, and requires that no request has failed.
func keepBusy(t *testing.T, c *s3.Client, count int) (stop func()) {
	ctx, bucket := t.Context(), "busy"
	use := func(round int) error {
		key, want := strconv.Itoa(round%count), harness.Noise(uint64(round%count), busySize)
		if _, err := c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &bucket, Key: new("copy"), CopySource: new("busy/" + key)}); err != nil {
			return err
		}
		if round%7 == 0 {
			if err := harness.PutKey(ctx, c, bucket, key, want); err != nil {
				return err
			}
		}
		for _, key := range []string{key, "copy"} {
			o, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key})
			if err != nil {
				return err
			}
			got, err := io.ReadAll(o.Body)
			_ = o.Body.Close()
			if err != nil || !bytes.Equal(want, got) {
				return fmt.Errorf("%s differs from what was written: %v", key, err)
			}
		}
		_, err := c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: new("copy")})
		return err
	}
	running, cancel := context.WithCancel(ctx)
	var client errgroup.Group
	client.Go(func() (err error) {
		for round := 0; err == nil && running.Err() == nil; round++ {
			err = use(round)
			harness.Pause(running, 50*time.Millisecond)
		}
		return err
	})
	return func() {
		t.Helper()
		cancel()
		require.NoError(t, client.Wait())
	}
}

// putLarge fills the bucket "large" with objects that exceed the buffers of a download.
func putLarge(t *testing.T, n *harness.Node) (body []byte) {
	body = fmt.Appendf(nil, "%x", harness.Noise(9, 20<<20))
	createBucket(t, n.AWS(), "large", false)
	run(t, n, 0, "storage", "set", "large", "--compress", "on")
	put(t, n, "large", "compressed", body)
	upload := harness.NewUpload(t, n.AWS(), new("large"), "encrypted-parts", func(in *s3.CreateMultipartUploadInput) {
		in.ServerSideEncryption = types.ServerSideEncryptionAes256
	})
	for i := range 4 {
		upload.Must(int32(i+1), body[i*len(body)/4:][:len(body)/4])
	}
	succeeds(t)(upload.Complete())
	run(t, n, 0, "storage", "set", "large", "--compress", "encrypted")
	put(t, n, "large", "sse-s3", body)
	return body
}

// stallDownloads opens the objects of putLarge, and returns a function that reads them.
func stallDownloads(t *testing.T, n *harness.Node, want []byte) (finish func()) {
	open := map[string]io.Reader{}
	for _, key := range harness.ListKeys(t, n.AWS(), "large") {
		o, err := n.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("large"), Key: &key})
		require.NoError(t, err)
		t.Cleanup(func() { _ = o.Body.Close() })
		open[key] = o.Body
	}
	return func() {
		for key, body := range open {
			got, err := io.ReadAll(body)
			require.NoError(t, err, key)
			require.True(t, bytes.Equal(want, got), key)
		}
	}
}

func awaitConversion(t *testing.T, n *harness.Node, what string, ok func(ops.ConvertStatusAnswer) bool) (a ops.ConvertStatusAnswer) {
	t.Helper()
	harness.Eventually(t, 3*patience, what, func() error {
		a = ops.ConvertStatusAnswer{}
		if err := n.Operate("convert/status", ops.None{}, &a); err != nil || ok(a) {
			return err
		}
		return fmt.Errorf("%+v", a)
	})
	return a
}

// awaitProgress waits until a running conversion has converted something more.
func awaitProgress(t *testing.T, n *harness.Node) {
	t.Helper()
	before := awaitConversion(t, n, "the status", func(ops.ConvertStatusAnswer) bool { return true })
	require.Equal(t, ops.ConvertRunning, before.State)
	awaitConversion(t, n, "progress", func(a ops.ConvertStatusAnswer) bool { return a.ConvertedBytes > before.ConvertedBytes })
}

// finishConversion lifts the limit, and stops the clients when the conversion is done. It then
// converts what their copies have shared, and waits until the old data is deleted.
func finishConversion(t *testing.T, n *harness.Node, code string, stopClients func()) {
	t.Helper()
	run(t, n, 0, "convert", "resume", "--limit", "0")
	done := awaitConversion(t, n, "the end", func(a ops.ConvertStatusAnswer) bool { return a.State == ops.ConvertDone })
	stopClients()
	require.Zero(t, done.UnreadableBytes)
	rest, _ := convertTo(t, n, code, 0)
	require.LessOrEqual(t, rest.Bytes, uint64(2*busySize))
}

// blobBytes returns the size of the replicas and pieces on all volumes.
func blobBytes(t *testing.T, n *harness.Node) (sum float64) {
	st, _ := harness.StatusOf(t, n)
	for _, v := range st.Volumes {
		sum += float64(v.Bytes)
	}
	return sum
}

// TestGrownStoreConvertsBothWays tries to break I25 with clients, backups and crashes.
func TestGrownStoreConvertsBothWays(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := r.newStore("--disks.shared", "--shards=12", "--rebalance.auto=false", "--soft-delete.period=off", "--queue.delay=0s")
	putMany(t, n, "busy", 20, busySize)
	large := putLarge(t, n)
	createBucket(t, n.AWS(), "archive", true)
	for i := range uint64(3) {
		put(t, n, "archive", "sse-c", harness.Noise(i, busySize))
		succeeds(t)(n.AWS().PutObject(t.Context(), &s3.PutObjectInput{Bucket: new("archive"), Key: new("locked"),
			Body: bytes.NewReader(harness.Noise(i, busySize)), ObjectLockLegalHoldStatus: types.ObjectLockLegalHoldStatusOn,
			ObjectLockMode: types.ObjectLockModeCompliance, ObjectLockRetainUntilDate: new(time.Now().Add(time.Hour))}))
	}
	want := versionsIn(t, n.AWS(), "archive", "large")
	requireIntact := func(n *harness.Node) {
		require.Equal(t, want, versionsIn(t, n.AWS(), "archive", "large"))
		run(t, n, 0, "verify", "--deep")
	}
	backups := []ops.RepoBackupAnswer{backUp(t, n)}

	for range 5 {
		run(t, n, 0, "disk", "add", t.TempDir())
	}
	n.Restart()
	harness.AwaitPool(t, n, "three replicas", harness.SteadyAt(3))
	run(t, n, 0, "pool", "add", "3+2")
	for _, code := range []string{"3+2", "replicas"} {
		run(t, n, 0, "storage", "set", "--code", code)
		before := blobBytes(t, n)
		plan := answer[ops.ConvertPlanAnswer](t, n, 0, "convert", "start", "--limit", "4MiB")
		require.Equal(t, code == "3+2", plan.RawAfter < plan.RawBefore)
		awaitProgress(t, n)
		n.Restart()

		finishDownloads, stop := stallDownloads(t, n, large), keepBusy(t, n.AWS(), 20)
		backup := inBackground(t, n, "repo", "backup", "--json")
		finishConversion(t, n, code, stop)
		finishDownloads()
		ran := <-backup
		require.Zero(t, ran.Code, ran.Err)
		backups = append(backups, decode[ops.RepoBackupAnswer](t, ran.Out))
		requireIntact(n)
		// The crash leaves the blobs of one step until the next sweep.
		require.InDelta(t, float64(plan.RawAfter)-float64(plan.RawBefore), blobBytes(t, n)-before, 24<<20)
	}
	for _, b := range backups {
		requireIntact(r.serve(r.restore("--backup", b.Backup.ID)))
	}
}

// TestConversionContinuesOnAnotherNode kills each node in turn, and therefore that of the worker.
func TestConversionContinuesOnAnotherNode(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Nodes: 4, Args: []string{"--code=2+2", "--soft-delete.period=off", "--queue.delay=0s"}})
	nodes := f.Gateways()
	putMany(t, nodes[0], "busy", 5, busySize)
	putMany(t, nodes[0], "still", 250, busySize/4)
	want := versionsIn(t, nodes[0].AWS(), "still")
	run(t, nodes[0], 0, "storage", "set", "--code", "replicas")
	run(t, nodes[0], 0, "convert", "start", "--no-backup", "--limit", "128KiB")
	awaitProgress(t, nodes[0])
	for i, victim := range nodes {
		other := nodes[(i+1)%len(nodes)]
		stop := keepBusy(t, other.AWS(harness.Retries), 5)
		victim.Kill()
		awaitProgress(t, other)
		stop()
		victim.Run()
	}
	finishConversion(t, nodes[0], "replicas", keepBusy(t, nodes[1].AWS(), 5))
	run(t, nodes[0], 0, "pool", "remove", "2+2")
	harness.StatusShows(t, nodes[0], "all replicas", func(st ops.StatusAnswer) bool { return len(st.Reasons) == 0 })
	require.Equal(t, want, versionsIn(t, nodes[0].AWS(), "still"))
	verified := nodes[0].Ask(t, "verify", "--deep")
	require.Zero(t, verified.Code, "%s%s", verified.Out, verified.Err)
}

func TestConversionReportsWhatItDidNotConvert(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	putMany(t, n, "busy", 2, busySize)
	run(t, n, 0, "storage", "set", "--code", "replicas")
	run(t, n, 0, "convert", "start", "busy", "--no-backup", "--limit", "1KiB")
	run(t, n, 0, "rb", "busy", "--force")
	n.CLI(t, "convert", "resume", "--limit", "0") // the conversion may be done already
	status := n.CLI(t, "convert", "status", "--wait")
	require.Contains(t, status.Out, "skipped    1.0 MiB")
	// If the worker scans the bucket after rb has emptied it, it finds data that soft delete holds.
	wantCode := 0
	if strings.Contains(status.Out, "that soft delete or snapshots hold") {
		wantCode = 8
	}
	require.Equal(t, wantCode, status.Code, "%s%s", status.Out, status.Err)
	again := answer[ops.ConvertStatusAnswer](t, n, 8, "convert", "start", "--no-backup", "--wait")
	require.EqualValues(t, 2*busySize, again.HeldBytes)
}

func TestChangedCodeNeedsNewPlan(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	putMany(t, n, "busy", 2, busySize)
	run(t, n, 0, "mb", "other")
	run(t, n, 0, "storage", "set", "--code", "replicas")
	run(t, n, 0, "convert", "start", "busy", "--no-backup", "--limit", "1KiB")
	run(t, n, 0, "storage", "set", "--code", "replicas")
	run(t, n, 0, "storage", "set", "busy", "--compress", "on")
	run(t, n, 0, "pool", "add", "2+1", "--yes")
	run(t, n, 0, "storage", "set", "other", "--code", "2+2")
	require.Equal(t, ops.ConvertRunning, answer[ops.ConvertStatusAnswer](t, n, 0, "convert", "status").State)

	for _, change := range [][]string{{"pool", "add", "3+1", "--default", "--yes"}, {"storage", "set", "busy", "--code", "3+1"}, {"pool", "remove", "2+1"}} {
		run(t, n, 0, change...)
		require.Contains(t, run(t, n, 8, "convert", "status").Err, "minikv convert start")
		require.Contains(t, run(t, n, 1, "convert", "resume").Err, "minikv convert start")
		require.Contains(t, run(t, n, 2, "convert", "start", "--no-backup").Err, "fewer lost disks")
		run(t, n, 0, "convert", "start", "--no-backup", "--yes", "--limit", "1KiB")
	}
}
