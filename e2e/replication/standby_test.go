//go:build e2e

package replication

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

var drBucket = aws.String("photos")

// drWrite is a PUT of a key, or a DELETE if body is empty.
type drWrite struct{ key, body string }

// drLoad writes to whichever site of a disaster recovery pair accepts writes, as clients behind a
// load balancer do.
type drLoad struct {
	mu    sync.Mutex
	acked map[string]drWrite // the acknowledged writes, by version ID
	// bySite counts the writes that each site has acknowledged.
	bySite         [2]int
	unknownOutcome map[string]bool // keys of the writes that may or may not have taken effect
	stop           func()
}

func startDRLoad(t *testing.T, sites ...*harness.Cluster) *drLoad {
	l := &drLoad{acked: map[string]drWrite{}, unknownOutcome: map[string]bool{}}
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for w := range 6 {
		var clients []*s3.Client
		for _, site := range sites {
			clients = append(clients, site.Nodes[w%3].AWS(func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }))
		}
		writers.Go(func() {
			for i, at := 0, 0; ctx.Err() == nil; i++ {
				harness.Pause(ctx, 60*time.Millisecond)
				write := drWrite{key: fmt.Sprintf("w%d/%d", w, i/3), body: strings.Repeat(fmt.Sprint(i, " "), []int{1, 400, 4000}[i%3])}
				if i%7 == 6 {
					write.body = ""
				}
				version, err := write.send(t.Context(), clients[at])
				l.mu.Lock()
				status, _ := harness.Status(err)
				if err == nil {
					l.acked[version] = write
					l.bySite[at]++
				} else if status == http.StatusForbidden {
					at = (at + 1) % len(clients)
				} else {
					l.unknownOutcome[write.key] = true
				}
				l.mu.Unlock()
			}
		})
	}
	l.stop = func() { cancel(); writers.Wait() }
	t.Cleanup(l.stop)
	return l
}

func (w drWrite) send(ctx context.Context, c *s3.Client) (version string, err error) {
	if w.body == "" {
		a, err := c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: drBucket, Key: &w.key})
		if err != nil {
			return "", err
		}
		return *a.VersionId, nil
	}
	a, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: drBucket, Key: &w.key, Body: strings.NewReader(w.body)})
	if err != nil {
		return "", err
	}
	return *a.VersionId, nil
}

// await waits until the site with the given index has acknowledged the given number of additional
// writes.
func (l *drLoad) await(t *testing.T, site, more int) {
	count := func() int { l.mu.Lock(); defer l.mu.Unlock(); return l.bySite[site] }
	want := count() + more
	harness.Eventually(t, 2*time.Minute, "writes", func() error {
		if n := count(); n < want {
			return fmt.Errorf("site %d has acknowledged %d of %d", site, n, want)
		}
		return nil
	})
}

// drVersions returns a description of each version and delete marker of a bucket, keyed by version
// ID.
func drVersions(t *testing.T, n *harness.Node, bucket string) map[string]string {
	all := map[string]string{}
	for pages := s3.NewListObjectVersionsPaginator(n.AWS(harness.Retries), &s3.ListObjectVersionsInput{Bucket: &bucket}); pages.HasMorePages(); {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		for _, v := range page.Versions {
			all[*v.VersionId] = fmt.Sprint(*v.Key, " ", *v.ETag, *v.IsLatest, v.LastModified)
		}
		for _, m := range page.DeleteMarkers {
			all[*m.VersionId] = fmt.Sprint(*m.Key, " ", *m.IsLatest, m.LastModified)
		}
	}
	return all
}

// TestStandbySitesFailOver checks I19 with two sites of three nodes each. They switch roles twice
// under load. Then the primary fails, the standby is promoted, and the old primary rejoins.
func TestStandbySitesFailOver(t *testing.T) {
	t.Parallel()
	a, b := harness.StartCluster(t, 3, nil, "--reach.allow", "127.0.0.0/8"), harness.StartCluster(t, 3, nil, "--reach.allow", "127.0.0.0/8")
	replicate := func(site *harness.Cluster, args ...string) string {
		t.Helper()
		r := site.Nodes[1].Ask(t, append([]string{"replicate"}, args...)...)
		require.Zero(t, r.Code, "%v: %s%s", args, r.Out, r.Err)
		return r.Out
	}
	requireEqual := func(primary *harness.Cluster) map[string]string {
		t.Helper()
		replicate(primary, "wait", "photos", "--timeout", "100s")
		replicate(primary, "verify", "photos")
		versions := drVersions(t, a.Nodes[2], "photos")
		require.Equal(t, versions, drVersions(t, b.Nodes[2], "photos"))
		return versions
	}
	keys := []string{"--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword}
	_, err := a.Nodes[0].AWS(harness.Retries).CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: drBucket})
	require.NoError(t, err)
	replicate(b, append([]string{"standby", "photos", a.Nodes[0].S3}, keys...)...)
	replicate(a, append([]string{"primary", "photos", b.Nodes[0].S3, "--enable-versioning"}, keys...)...)

	load := startDRLoad(t, a, b)
	load.await(t, 0, 200)
	t.Log(replicate(a, "switch", "photos"))
	load.await(t, 1, 100)
	leader, _ := b.Roles()
	leader.Restart()
	load.await(t, 1, 100)
	t.Log(replicate(b, "switch", "photos"))
	load.await(t, 0, 200)
	load.stop()
	versions := requireEqual(a)
	for id, w := range load.acked {
		require.Contains(t, versions, id, "an acknowledged write of %s is lost", w.key)
		if w.body != "" {
			require.Contains(t, versions[id], *harness.ETagOf(w.body))
		}
	}
	replicate(a, "verify", "photos", "--deep")
	t.Logf("acknowledged writes by site: %v", load.bySite)

	// Under load, the standby node that the primary sends to is killed, and then the whole primary
	// site.
	load = startDRLoad(t, a)
	load.await(t, 0, 100)
	b.Nodes[0].Kill()
	load.await(t, 0, 50)
	for _, n := range a.Nodes {
		n.Kill()
	}
	load.stop()
	b.Nodes[0].Run()
	replicate(b, "promote", "photos")
	arrived := drVersions(t, b.Nodes[2], "photos")
	_, err = drWrite{"w0/0", "at the new primary"}.send(t.Context(), b.Nodes[2].AWS(harness.Retries))
	require.NoError(t, err)

	for _, n := range a.Nodes {
		require.NoError(t, n.Launch())
	}
	harness.Eventually(t, 2*time.Minute, "the old primary learns of the promotion", func() error {
		if r := a.Nodes[1].CLI(t, "status"); !strings.Contains(r.Out, "the role of bucket photos is diverged") || r.Code == 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	for _, n := range a.Nodes {
		n.WaitReady()
	}
	missing := drVersions(t, a.Nodes[2], "photos")
	maps.DeleteFunc(missing, func(id, _ string) bool { return arrived[id] != "" })
	listed := map[string]bool{}
	for lines := json.NewDecoder(strings.NewReader(replicate(a, "rejoin", "photos", "--json"))); lines.More(); {
		var w ops.LostWrite
		require.NoError(t, lines.Decode(&w))
		if w.Version != "" {
			require.Contains(t, missing, w.Version)
			require.True(t, load.acked[w.Version].key == w.Key || load.unknownOutcome[w.Key], "nobody wrote %+v", w)
			listed[w.Version] = true
		}
	}
	require.Len(t, listed, len(missing))
	require.GreaterOrEqual(t, len(listed), 50)
	require.Len(t, requireEqual(b), len(arrived)+1)
	saved := a.Nodes[2].AWS(harness.Retries)
	for id, w := range load.acked {
		require.NotEqual(t, arrived[id] != "", listed[id], "version %s of %s must have arrived, or else be listed", id, w.key)
		if listed[id] && w.body != "" {
			got, err := saved.GetObject(t.Context(), &s3.GetObjectInput{Bucket: aws.String("photos-diverged-2"), Key: &w.key, VersionId: &id})
			require.NoError(t, err)
			body, err := io.ReadAll(got.Body)
			require.NoError(t, err)
			require.Equal(t, w.body, string(body))
		}
	}
	t.Logf("%d of %d acknowledged writes did not arrive", len(listed), len(load.acked))
	replicate(b, "switch", "photos")
	requireEqual(a)
}
