//go:build e2e

package events

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/gateway/events/changestream"
)

// startLineReader starts a program that runs until the test ends, or for at most three minutes. It
// returns a function that waits for the program's next line of output.
func startLineReader(t *testing.T, env []string, program string, args ...string) (next func() string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(env, "HOME="+t.TempDir())
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cancel(); _ = cmd.Wait() })
	lines := bufio.NewScanner(out)
	return func() string {
		t.Helper()
		require.True(t, lines.Scan(), "%s has ended", program)
		return lines.Text()
	}
}

func startWatch(t *testing.T, n *harness.Node, args ...string) (next func() changestream.Change) {
	env := []string{"MINIKV_ENDPOINT=" + n.REST, "MINIKV_ACCESS_KEY=" + harness.RootUser, "MINIKV_SECRET_KEY=" + harness.RootPassword}
	line := startLineReader(t, env, harness.Binary(t), append([]string{"watch", "--json"}, args...)...)
	return func() (c changestream.Change) {
		t.Helper()
		require.NoError(t, json.Unmarshal([]byte(line()), &c))
		return c
	}
}

// TestWatch checks that minikv watch and minio-go receive the changes of a bucket. minikv watch
// must also continue after a crash and after a clean restart of the server.
func TestWatch(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	ctx, c, start := t.Context(), n.AWS(), operator.WatchedBucket(t, n, "photos")
	next := startWatch(t, n, "photos/2026/", "--after", start)
	expect := func(kind, key string) changestream.Change {
		t.Helper()
		change := next()
		require.Equal(t, kind+" "+key, change.Kind+" "+change.Key)
		return change
	}
	listening, leave := context.WithCancel(ctx)
	events := n.Minio(t).ListenBucketNotification(listening, "photos", "2026/", ".jpg", []string{"s3:ObjectRemoved:*", "s3:ObjectCreated:*", "s3:ObjectAccessed:*"})
	harness.AwaitMetric(t, n, "minikv_watch_streams", 2)

	const key = "2026/a b+\n%41.jpg"
	s3test.PutAll(t, c, "photos", map[string]string{"2025/old.jpg": "x"})
	s3test.PutAll(t, c, "photos", map[string]string{"2026/notes.txt": "x"})
	_, err := n.Minio(t).PutObject(ctx, "photos", key, strings.NewReader("cat"), 3, minio.PutObjectOptions{ContentType: "image/jpeg"})
	require.NoError(t, err)
	s3test.DeleteAll(t, c, "photos", key)
	expect("put", "2026/notes.txt")
	put := expect("put", key)
	require.Equal(t, []any{uint64(3), *harness.ETagOf("cat"), "image/jpeg", harness.RootUser}, []any{*put.Size, `"` + put.ETag + `"`, put.ContentType, put.AccessKey})
	expect("delete", key)
	for _, name := range []string{"s3:ObjectCreated:Put", "s3:ObjectRemoved:Delete"} {
		info := <-events
		require.NoError(t, info.Err)
		require.Equal(t, name+" "+key, info.Records[0].EventName+" "+info.Records[0].S3.Object.Key)
	}
	leave()
	require.Regexp(t, `^\S+Z\tdelete\t"2026/a b\+\\n%41.jpg"\t-\t\w+\.4\n$`, n.CLI(t, "watch", "photos", "--after", put.ID, "--no-follow").Out)

	n.Kill()
	n.Run()
	s3test.PutAll(t, n.AWS(), "photos", map[string]string{"2026/after a crash": "x"})
	expect("put", "2026/after a crash")
	require.NoError(t, n.Stop(), "a stream does not hold up a shutdown")
	n.Set("--changes.keep=1s")
	n.Run()
	harness.AwaitMetric(t, n, "minikv_watch_streams", 1)
	s3test.PutAll(t, n.AWS(), "photos", map[string]string{"2026/after a shutdown": "x"})
	last := expect("put", "2026/after a shutdown")

	harness.Eventually(t, time.Minute, "trimming", func() error {
		if r := n.CLI(t, "watch", "photos", "--after", start, "--no-follow"); r.Code != 1 || !strings.Contains(r.Err, "410 Gone") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	operator.Run(t, n, 0, "watch", "photos", "--after", last.ID, "--no-follow")
	require.Contains(t, operator.Run(t, n, 2, "watch", "photos", "--after", "yesterday"), "not the id of a change")
}

// TestWatchInACluster checks that minikv watch neither misses nor repeats a change when the leader
// is killed, and when the gateway that it is connected to is killed.
func TestWatchInACluster(t *testing.T) {
	t.Parallel()
	cluster := harness.StartCluster(t, 3, nil)
	leader, followers := cluster.Roles()
	own, writer := followers[0], followers[1].AWS(harness.Retries)
	start := operator.WatchedBucket(t, own, "photos")
	next, written, last := startWatch(t, own, "photos", "--after", start), 0, changestream.Change{}
	write := func() {
		for range 20 {
			harness.Eventually(t, time.Minute, "a put", func() error {
				_, err := writer.PutObject(t.Context(), &s3.PutObjectInput{Bucket: new("photos"), Key: new(fmt.Sprint(written)), IfNoneMatch: new("*")})
				if status, _ := harness.Status(err); status == http.StatusPreconditionFailed {
					// An earlier attempt has already created the object.
					return nil
				}
				return err
			})
			written++
		}
	}
	seen := 0
	expectAll := func() {
		for ; seen < written; seen++ {
			last = next()
			require.Equal(t, fmt.Sprint(seen), last.Key)
		}
	}
	write()
	leader.Kill()
	write()
	expectAll()
	leader.Run()
	own.Kill()
	write()
	require.Equal(t, 20, strings.Count(leader.Ask(t, "watch", "photos", "--after", last.ID, "--no-follow").Out, "\n"), "another gateway")
	own.Run()
	write()
	expectAll()
}
