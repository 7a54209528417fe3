//go:build e2e

package tracing

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// backend is a collector from which a test can read traces back.
type backend interface {
	environment(protocol string) map[string]string
	trace(id string) (spans, error)
}

// endpoints are the OTLP URLs of a collector.
type endpoints struct{ http, grpc string }

// environment returns the OTEL_* variables that make a node export to the collector over protocol.
// The node records only requests that carry a sampled traceparent header.
func (e endpoints) environment(protocol string) map[string]string {
	return map[string]string{
		"OTEL_EXPORTER_OTLP_ENDPOINT": map[string]string{"http/protobuf": e.http, "grpc": e.grpc}[protocol],
		"OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
		"OTEL_TRACES_SAMPLER":         "parentbased_always_off",
		"OTEL_BSP_SCHEDULE_DELAY":     "20",
	}
}

// statusError is OTLP's status code of a failed span.
const statusError = 2

type ref struct{ traceID, spanID string }

type span struct {
	ref
	parent, name string
	attributes   map[string]string // includes the attributes of the resource
	links        []ref
	failed       bool
}

func (s span) node() string { return s.attributes["service.instance.id"] }

type spans []span

func (all spans) where(keep func(span) bool) spans {
	return slices.DeleteFunc(slices.Clone(all), func(s span) bool { return !keep(s) })
}

// path returns the names from the client's span down to s, such as "PutObject > blob.write". It
// begins with "?" if an ancestor is missing.
func (all spans) path(s span) string {
	if s.parent == clientSpan || s.parent == "" {
		return s.name
	}
	if i := slices.IndexFunc(all, func(p span) bool { return p.spanID == s.parent }); i >= 0 {
		return all.path(all[i]) + " > " + s.name
	}
	return "? > " + s.name
}

// at returns the spans that have the given path.
func (all spans) at(path string) spans {
	return all.where(func(s span) bool { return all.path(s) == path })
}

// nodes returns the sorted, distinct names of the nodes that recorded the spans.
func (all spans) nodes() (nodes []string) {
	for _, s := range all {
		nodes = append(nodes, s.node())
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func (all spans) String() string {
	var lines []string
	for _, s := range all {
		lines = append(lines, all.path(s)+" @"+s.node())
	}
	slices.Sort(lines)
	return "\n" + strings.Join(lines, "\n")
}

// awaitTrace waits until no span of a trace lacks its parent, and each path in paths was recorded
// by at least the given number of nodes. It returns the trace's spans.
func awaitTrace(t *testing.T, b backend, id string, paths map[string]int) (all spans) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "trace "+id, func() (err error) {
		if all, err = b.trace(id); err != nil {
			return err
		}
		for path, nodes := range paths {
			if got := all.at(path).nodes(); len(got) < nodes {
				return fmt.Errorf("%q is on %v, not on %d nodes: %v", path, got, nodes, all)
			}
		}
		if strings.Contains(all.String(), "? > ") {
			return fmt.Errorf("a span has no parent: %v", all)
		}
		return nil
	})
	return all
}

// clientSpan is the parent span ID in every traceparent header that the tests send.
const clientSpan = "00f067aa0ba902b7"

// newTrace returns a new trace ID, and a client option that makes a request a sampled part of that
// trace.
func newTrace() (string, func(*s3.Options)) {
	b := make([]byte, 16)
	rand.Read(b)
	id := hex.EncodeToString(b)
	return id, header("traceparent", "00-"+id+"-"+clientSpan+"-01")
}

func header(name, value string) func(*s3.Options) {
	return func(o *s3.Options) { o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(name, value)) }
}

// put uploads an object and returns the id of its trace.
func put(t *testing.T, c *s3.Client, bucket, key string, size int) string {
	t.Helper()
	id, option := newTrace()
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(harness.Noise(1, size))}, option)
	require.NoError(t, err)
	return id
}

// get downloads an object that put has uploaded, checks its content, and returns the ID of the
// request's trace.
func get(t *testing.T, c *s3.Client, bucket, key string, size int) string {
	t.Helper()
	id, option := newTrace()
	out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key}, option)
	require.NoError(t, err)
	defer out.Body.Close()
	body, err := io.ReadAll(out.Body)
	require.NoError(t, err)
	require.True(t, bytes.Equal(harness.Noise(1, size), body))
	return id
}
