//go:build e2e

package tracing

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// Objects of these sizes take different paths to the volumes.
const (
	// An object of size small is staged in the metadata before it reaches the volumes.
	small  = 1 << 10
	medium = 64 << 10      // the largest blob that can share an RPC with other blobs
	large  = 5<<20 + 12345 // two blobs, sent over data connections
)

// These constants are span paths, in the format of spans.path.
const (
	proposePath = "PutObject > metadata.write > raft.propose"
	preparePath = "PutObject > blob.write > volume.prepare"
	readPath    = "GetObject > blob.read > volume.read"
)

// putPaths returns the span paths that the trace of a PUT must have, each with the minimum number
// of nodes that record it. The spans of a blob's write must come from at least volumes nodes.
func putPaths(volumes int) map[string]int {
	return map[string]int{
		"PutObject > authenticate": 1, "PutObject > authorize": 1,
		proposePath + " > raft.queue": 1, proposePath + " > raft.commit": 1, proposePath + " > raft.fsync": 1, proposePath + " > raft.apply": 1,
		preparePath + " > volume.write": volumes, preparePath + " > volume.fsync": volumes,
	}
}

func getPaths() map[string]int {
	return map[string]int{"GetObject > authenticate": 1, "GetObject > authorize": 1, "GetObject > metadata.read > raft.read": 1, readPath: 1}
}

// startFleet starts three nodes with all roles, and a gateway-only node that must call them for
// everything. Half of the nodes export their spans over gRPC, and half over HTTP.
func startFleet(t *testing.T, b backend) *harness.Fleet {
	return harness.StartFleet(t, harness.Plan{Nodes: 3, Gateways: 1, Change: func(name string, o *harness.Options) {
		maps.Copy(o.Env, b.environment(map[bool]string{true: "grpc", false: "http/protobuf"}[name == "n2" || name == "g1"]))
		if name == "n2" || name == "n3" {
			o.Env["OTEL_EXPORTER_OTLP_COMPRESSION"] = "gzip"
		}
		o.Args = append(o.Args, harness.StableLeader)
	}})
}

func TestCluster(t *testing.T) {
	t.Parallel()
	checkCluster(t, startReceiver(t))
}

// checkCluster checks the traces of PUTs and GETs of several sizes, sent to a gateway-only node and
// to a follower.
func checkCluster(t *testing.T, b backend) {
	f := startFleet(t, b)
	bucket := f.Nodes["g1"].Bucket(t)
	follower := "n1"
	if f.Leader().Name == follower {
		follower = "n2"
	}
	for _, gateway := range []string{"g1", follower} {
		c := f.Nodes[gateway].AWS(harness.Retries)
		// A small object may be acknowledged once it is in the Raft log and reach the volumes later, so
		// its trace need not have spans of volumes.
		for size, volumes := range map[int]int{small: 0, medium: 2, large: 2} {
			key := fmt.Sprint(gateway, "/", size)
			all := awaitTrace(t, b, put(t, c, bucket, key, size), putPaths(volumes))
			root := all.at("PutObject")[0]
			require.Equal(t, clientSpan, root.parent)
			require.Subset(t, root.attributes, map[string]string{
				"service.name": "minikv", "service.instance.id": gateway, "aws.s3.bucket": bucket, "aws.s3.key": key, "http.request.method": "PUT",
			})
			awaitSharedSpan(t, b, withLinks(all.at(proposePath))[0], "raft.entry")
			for _, s := range withLinks(all.at(preparePath)) {
				awaitSharedSpan(t, b, s, "volume.group_commit")
			}
			require.GreaterOrEqual(t, len(withLinks(all.at(preparePath))), volumes)
			if size > small {
				all = awaitTrace(t, b, get(t, c, bucket, key, size), getPaths())
				require.Equal(t, []string{gateway}, all.at("GetObject").nodes())
				require.NotContains(t, all.at(readPath).nodes(), "g1")
			}
		}
	}
	checkSharedWork(t, b, f.Nodes["g1"].AWS(harness.Retries), bucket)
}

func withLinks(all spans) spans { return all.where(func(s span) bool { return len(s.links) > 0 }) }

// awaitSharedSpan waits for the span, with the given name, of the batch that included member, such
// as a Raft entry or a group commit. It checks that the two spans link to each other, and returns
// the batch's span.
func awaitSharedSpan(t *testing.T, b backend, member span, name string) span {
	t.Helper()
	require.Len(t, member.links, 1)
	require.NotEqual(t, member.traceID, member.links[0].traceID)
	s := awaitTrace(t, b, member.links[0].traceID, map[string]int{name: 1}).at(name)[0]
	require.Equal(t, member.links[0], s.ref)
	require.Contains(t, s.links, member.ref)
	require.Equal(t, member.node(), s.node())
	require.Equal(t, member.attributes["minikv.raft.index"], s.attributes["minikv.raft.index"])
	require.Equal(t, name == "raft.entry", s.attributes["minikv.raft.index"] != "")
	size, err := strconv.Atoi(member.attributes["minikv.group.size"])
	require.NoError(t, err)
	require.GreaterOrEqual(t, size, len(s.links))
	return s
}

// checkSharedWork sends concurrent PUTs, half of them traced, until one Raft entry and one fsync
// have each served two traced requests. The requests then also share RPCs between the nodes, and no
// trace may receive the spans of another request.
func checkSharedWork(t *testing.T, b backend, c *s3.Client, bucket string) {
	body := string(harness.Noise(2, medium/2))
	var entry, fsync bool
	harness.Eventually(t, time.Minute, "shared entries and fsyncs", func() error {
		var ids []string
		var wg sync.WaitGroup
		for i := range 16 {
			var options []func(*s3.Options)
			id, option := newTrace()
			if i%2 == 0 {
				ids, options = append(ids, id), append(options, option)
			}
			wg.Go(func() {
				in := &s3.PutObjectInput{Bucket: &bucket, Key: aws.String(fmt.Sprint("shared/", i)), Body: strings.NewReader(body)}
				if _, err := c.PutObject(t.Context(), in, options...); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, id := range ids {
			all := awaitTrace(t, b, id, putPaths(2))
			for _, write := range all.at("PutObject > blob.write") {
				nodes := all.where(func(s span) bool { return s.parent == write.spanID }).nodes()
				require.LessOrEqual(t, len(nodes), 1, "the spans of another request: %v", all)
			}
			entry = len(awaitSharedSpan(t, b, withLinks(all.at(proposePath))[0], "raft.entry").links) > 1 || entry
			fsync = len(awaitSharedSpan(t, b, withLinks(all.at(preparePath))[0], "volume.group_commit").links) > 1 || fsync
		}
		if !entry || !fsync {
			return errors.New("none has served two traced requests")
		}
		return nil
	})
}
