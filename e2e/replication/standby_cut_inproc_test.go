//go:build !e2e

package replication

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/command"
	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

var cutSeeds = flag.Int("cut.seeds", 1, "how many seeds each variant of TestSimulatedCut runs")

// The paired buckets of a cutSim.
const (
	batchBucket  = "minikv" // the bucket of the REST API
	lockedBucket = "locked" // has object lock, and is in a later term
	idleBucket   = "idle"
)

var cutBuckets = []string{batchBucket, idleBucket, lockedBucket}

// cutVariant is what happens in a cutSim, beyond the writes.
type cutVariant struct {
	plain       bool // promote with --consistent=false
	trimsFeed   bool
	killsCut    bool
	restartsOld bool // the primary restarts shortly before it fails
}

// TestSimulatedCut checks that the current objects after a consistent promotion are those that the
// primary had at the index that the command prints (I19). A slow link holds back large objects,
// which later writes overtake. The same check must fail after a plain promotion.
func TestSimulatedCut(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	for name, variant := range map[string]cutVariant{
		"from the feed": {}, "plain": {plain: true}, "trimmed feed": {trimsFeed: true}, "kills": {killsCut: true}, "restart": {restartsOld: true},
	} {
		for i := range uint64(*cutSeeds) {
			t.Run(fmt.Sprint(name, " ", seed+i), func(t *testing.T) {
				t.Parallel()
				site.Simulate(t, func(t *testing.T) { newCutSim(t, variant, seed+i).run() })
			})
		}
	}
}

// cutSim is a primary and its standby, with a model of the primary.
type cutSim struct {
	cutVariant
	*primaryModel
	network *memnet.Network
	away    *site.Site
}

func newCutSim(t *testing.T, variant cutVariant, seed uint64) *cutSim {
	s := &cutSim{cutVariant: variant, network: new(memnet.Network)}
	client := s.network.NewHost().Client()
	keep := "--changes.keep=1h"
	if s.trimsFeed {
		keep = "--changes.keep=1s"
	}
	s.primaryModel = &primaryModel{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), http: client, versions: map[place][]modelVersion{},
		home: site.At(inproc.StartNode(t, s.network, "home"), client),
	}
	s.away = site.At(inproc.StartNode(t, s.network, "away", keep), client)
	s.home.Node.ClockOffset.Store(int64(time.Duration(s.rng.IntN(13)-6) * time.Minute))
	if !s.trimsFeed { // A clock that jumps delays the trimming.
		s.away.Node.ClockOffset.Store(int64(time.Duration(s.rng.IntN(13)-6) * time.Minute))
	}

	site.CreateBucket(t, s.home.S3, idleBucket)
	site.CreateBucket(t, s.home.S3, tickBucket)
	s.send(http.MethodPut, tickBucket+"?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	s.send(http.MethodPut, lockedBucket, "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	s.put(place{idleBucket, "null version"}, 10)
	for _, bucket := range cutBuckets {
		site.Do(t, s.away, ops.ReplicateStandby, s.home.AsRemote(bucket))
		site.Do(t, s.home, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *s.away.AsRemote(bucket), EnableVersioning: true})
		s.home.AwaitInSync(t, bucket)
	}
	s.writeInAnotherTerm()
	return s
}

// writeInAnotherTerm gives a key a version from the standby's log, whose indexes are far higher.
func (s *cutSim) writeInAnotherTerm() {
	site.Do(s.t, s.home, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: lockedBucket})
	site.CreateBucket(s.t, s.away.S3, tickBucket)
	for range 1500 {
		site.Put(s.t, s.away.S3, tickBucket, "tick", nil)
	}
	at := place{lockedBucket, "k0"}
	a, err := s.away.S3.PutObject(s.t.Context(), &s3.PutObjectInput{Bucket: &at.bucket, Key: &at.key, Body: strings.NewReader("away")})
	require.NoError(s.t, err)
	site.Do(s.t, s.away, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: lockedBucket})
	s.add(at, *a.VersionId, []byte("away"))
	s.noteMoment(0)
}

func (s *cutSim) run() {
	t := s.t
	s.randomWrites(30, true)
	time.Sleep(2 * time.Minute) // The pairs rest.
	home, away := s.home.Node.Host.IP, s.away.Node.Host.IP
	s.network.Disturb(func(from, to netip.Addr) memnet.Link {
		if from == home && to == away {
			return memnet.Link{ByteTime: 50 * time.Microsecond, Delay: 10 * time.Millisecond} // 20 kB/s for each connection
		}
		return memnet.Link{}
	})
	s.randomWrites(20, true)
	stuckAt := s.writeAroundAStuckObject()
	if s.restartsOld {
		s.home.Node.Kill()
		require.NoError(t, s.home.Node.Open())
		time.Sleep(3 * time.Second)
	}
	s.home.Node.Kill()
	before := s.versionsAway()

	if s.plain {
		s.minikv(0, "replicate", "promote", "--all", "--consistent=false")
		current := s.current(s.away)
		require.False(t, slices.ContainsFunc(s.moments, func(m moment) bool { return maps.Equal(m.objects(), current) }), "the standby is not torn")
		return
	}
	index, gone := s.promote()
	require.Equal(t, stuckAt-1, index, "the cut goes back no further than it must")
	s.requireMoment(index, gone, s.current(s.away))
	require.Subset(t, s.versionsAway(), before, "a cut removes nothing")

	require.NoError(t, s.home.Node.Open())
	for _, bucket := range cutBuckets {
		s.home.AwaitRole(t, bucket, ops.RoleDiverged)
		site.Do(t, s.home, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket})
		s.away.AwaitInSync(t, bucket)
	}
	s.requireMoment(index, gone, s.current(s.home))
}

// writeAroundAStuckObject writes an object that never arrives, and returns its index. Each write
// that a cut cannot tell from the IDs of the versions begins before that object, and ends after it.
func (s *cutSim) writeAroundAStuckObject() (index uint64) {
	removed, neverSent, marker := place{batchBucket, "removed"}, place{lockedBucket, "never sent"}, place{batchBucket, "marker"}
	for _, at := range []place{removed, removed, marker} {
		s.put(at, 10)
	}
	s.delete(marker)
	s.put(neverSent, 100_000) // holds back the next version for five seconds
	s.put(neverSent, 10)
	finishImport := s.beginImport(place{batchBucket, "imported"})

	s.put(place{batchBucket, "stuck"}, 20<<20)
	index = s.moments[len(s.moments)-1].first
	finishImport()
	if !s.trimsFeed {
		for _, at := range []place{removed, neverSent, marker} {
			s.deleteVersion(at, 0)
		}
	}
	s.randomWrites(40, !s.trimsFeed)
	if s.killsCut {
		for i := range 8 {
			s.batch(fmt.Sprint("many", i, "/"), 100)
		}
	}
	time.Sleep(100 * time.Second)
	return index
}

// promote runs the command, and returns the index that it prints, and the keys that it names as
// gone.
func (s *cutSim) promote() (index uint64, gone []place) {
	args := []string{"replicate", "promote", "--all", "--consistent", "--yes", "--json"}
	if s.trimsFeed {
		// The import has ended after the index, and the feed no longer says so.
		require.Contains(s.t, s.minikv(command.ExitDegraded, append(args, "--dry-run")...), "has lost the changes")
		args = append(args, "--force")
	}
	if s.killsCut {
		s.killDuringTheCut(args)
	}
	var a ops.PromoteConsistentAnswer
	lines := strings.Split(strings.TrimSpace(s.minikv(command.ExitDegraded, args...)), "\n")
	require.NoError(s.t, json.Unmarshal([]byte(lines[len(lines)-1]), &a))
	require.Empty(s.t, a.LeftOut)
	require.Len(s.t, a.Buckets, len(cutBuckets))
	for _, b := range a.Buckets {
		require.Equal(s.t, a.Buckets[0].Index, b.Index)
		// An earlier removal can first arrive with a bound beyond the index. Only the feed corrects it.
		mayBeUnsure := s.trimsFeed && b.Bucket == lockedBucket
		if !mayBeUnsure {
			require.Equal(s.t, s.trimsFeed && b.Bucket == batchBucket, b.Unsure)
		}
		require.Len(s.t, b.GoneKeys, int(b.Gone))
		for _, key := range b.GoneKeys {
			gone = append(gone, place{b.Bucket, key})
		}
	}
	if s.trimsFeed {
		s.unknown = place{batchBucket, "imported"}
	} else {
		require.Subset(s.t, gone, []place{{batchBucket, "removed"}, {lockedBucket, "never sent"}})
	}
	return a.Buckets[0].Index, gone
}

// killDuringTheCut starts the promotion on a slow disk, and cuts the power after each of the first
// steps.
func (s *cutSim) killDuringTheCut(args []string) {
	t, n := s.t, s.away.Node
	n.FS.SetSyncTime(400 * time.Millisecond)
	go s.runMinikv(args)
	for kill := range 3 {
		for !s.isCutting() {
			require.Zero(t, kill, "the cut has ended too early")
			time.Sleep(10 * time.Millisecond)
		}
		once := func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }
		_, listErr := s.away.S3.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: new(batchBucket)}, once)
		_, getErr := s.away.S3.GetObject(t.Context(), &s3.GetObjectInput{Bucket: new(batchBucket), Key: new("many7/1")}, once)
		_, putErr := s.away.S3.PutObject(t.Context(), &s3.PutObjectInput{Bucket: new(batchBucket), Key: new("new")}, once)
		for _, err := range []error{listErr, getErr, putErr} {
			status, _ := harness.Status(err)
			require.Equal(t, http.StatusServiceUnavailable, status, "%v", err)
		}
		time.Sleep(time.Duration(s.rng.IntN(300)) * time.Millisecond)
		n.Kill()
		require.NoError(t, n.Open())
	}
}

// startSlowCut starts a cut that removes a number of keys, and returns once it is running. The
// channel gets the result of the promotion.
func (s *cutSim) startSlowCut(lateKeys int) <-chan error {
	t := s.t
	s.batch("key", 1)
	s.away.AwaitInSync(t, batchBucket)
	index := s.away.AwaitReplication(t, batchBucket, func(r ops.Replication) bool { return r.Pair.CompleteIndex > 0 }).Pair.CompleteIndex
	s.batch("late", lateKeys)
	s.away.AwaitInSync(t, batchBucket)
	s.home.Node.Kill()
	s.away.Node.FS.SetSyncTime(400 * time.Millisecond)
	result := make(chan error, 1)
	go func() {
		q := &ops.PromoteConsistentRequest{Buckets: []ops.CutMoment{{Bucket: batchBucket, Index: index}}}
		_, err := ops.Call(t.Context(), s.away.Admin, ops.ReplicatePromoteConsistent, q, nil)
		result <- err
	}()
	s.away.AwaitReplication(t, batchBucket, func(r ops.Replication) bool { return r.Pair.Cutting })
	return result
}

// An operator can end a cut that is stuck. The result is never reported as consistent.
func TestACutCanBeAbandoned(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		s := newCutSim(t, cutVariant{}, 1)
		result := s.startSlowCut(1000)
		disk := s.away.Node.FS
		disk.SetCapacity(2 << 30)
		disk.SetNeighbor(disk.SetNeighbor(2<<30) - 8<<20)
		require.ErrorContains(t, <-result, "--force abandons it")
		site.RequireRefused(t, s.away, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: batchBucket}, "abandon it with --force")
		require.Contains(t, s.minikv(0, "replicate", "promote", batchBucket, "--force"), "the cut was abandoned")
		require.Greater(t, len(s.away.Keys(t, batchBucket)), 1)
		require.Contains(t, s.minikv(command.ExitDegraded, "replicate", "promote", batchBucket, "--consistent"), "the cut was abandoned")
	})
}

func TestACutThatEndsFirstIsNotReportedAsAbandoned(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		s := newCutSim(t, cutVariant{}, 1)
		result := s.startSlowCut(1)
		// The worker proposes the only step within a simulated second, and its two syncs take longer.
		s.away.Node.FS.SetSyncTime(time.Second)
		time.Sleep(1100 * time.Millisecond)
		out := s.minikv(0, "replicate", "promote", batchBucket, "--force")
		require.NoError(t, <-result)
		require.Len(t, s.away.Keys(t, batchBucket), 1)
		require.NotContains(t, out, "abandoned")
		require.Contains(t, out, "the cut has finished")
		require.Contains(t, s.minikv(0, "replicate", "promote", batchBucket, "--force", "--consistent"), "without an object: 1")
	})
}

func (s *cutSim) isCutting() bool {
	return s.away.AwaitReplication(s.t, batchBucket, func(ops.Replication) bool { return true }).Pair.Cutting
}

func (s *cutSim) runMinikv(args []string) (output string, code int) {
	var out, errOut strings.Builder
	args = slices.Concat(args, []string{"--endpoint", s.away.REST.Endpoint(), "--access-key", inproc.RootKey, "--secret-key", inproc.RootSecret})
	code = command.Run(s.t.Context(), command.Machine{Out: &out, Err: &errOut, Transport: s.http.Transport}, args)
	return errOut.String() + out.String(), code
}

func (s *cutSim) minikv(wantCode int, args ...string) string {
	out, code := s.runMinikv(args)
	require.Equal(s.t, wantCode, code, out)
	return out
}

// current returns the ETags of a site's current objects, which it reads.
func (s *cutSim) current(at *site.Site) map[place]string {
	objects := map[place]string{}
	for _, bucket := range cutBuckets {
		for _, key := range at.Keys(s.t, bucket) {
			objects[place{bucket, key}] = *harness.ETagOf(string(site.Get(s.t, at.S3, bucket, key)))
		}
	}
	return objects
}

func (s *cutSim) versionsAway() (ids []string) {
	for _, bucket := range cutBuckets {
		for pages := s3.NewListObjectVersionsPaginator(s.away.S3, &s3.ListObjectVersionsInput{Bucket: &bucket}); pages.HasMorePages(); {
			page, err := pages.NextPage(s.t.Context())
			require.NoError(s.t, err)
			ids = append(ids, site.Pluck(page.Versions, func(v types.ObjectVersion) string { return *v.VersionId })...)
			ids = append(ids, site.Pluck(page.DeleteMarkers, func(v types.DeleteMarkerEntry) string { return *v.VersionId })...)
		}
	}
	return ids
}
