//go:build e2e && long

package tracing

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

type jaeger struct {
	endpoints
	query string
}

func startJaeger(t *testing.T) *jaeger {
	web, grpc, query := harness.FreePort(t), harness.FreePort(t), harness.FreePort(t)
	args := []string{"--collector.otlp.http.host-port", web, "--collector.otlp.grpc.host-port", grpc, "--query.http-server.host-port", query}
	for _, unused := range []string{"admin.http", "collector.grpc-server", "collector.http-server", "query.grpc-server"} {
		args = append(args, "--"+unused+".host-port", harness.FreePort(t)) // by default, these listen on all interfaces
	}
	var log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), testenv.Need(t, "jaeger"), args...)
	cmd.Env = []string{"OTEL_TRACES_SAMPLER=always_off"} // keep Jaeger from tracing itself
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // canceling the test's context has killed the process
		if t.Failed() {
			t.Logf("log of Jaeger:\n%s", &log)
		}
	})
	j := &jaeger{endpoints{"http://" + web, "http://" + grpc}, "http://" + query}
	harness.Eventually(t, time.Minute, "Jaeger", func() error { return j.get("/api/v3/services", new(any)) })
	return j
}

func (j *jaeger) get(path string, into any) error {
	resp, err := http.Get(j.query + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s, %v: %s", path, resp.Status, err, body)
	}
	return json.Unmarshal(body, into)
}

func (j *jaeger) trace(id string) (all spans, err error) {
	type attribute struct {
		Key   string
		Value struct{ StringValue, IntValue string }
	}
	var answer struct {
		Result struct {
			ResourceSpans []struct {
				Resource   struct{ Attributes []attribute }
				ScopeSpans []struct {
					Spans []struct {
						TraceID, SpanID, ParentSpanID, Name string
						Attributes                          []attribute
						Links                               []struct{ TraceID, SpanID string }
						Status                              struct{ Code int }
					}
				}
			}
		}
	}
	if err := j.get("/api/v3/traces/"+id, &answer); err != nil {
		return nil, err
	}
	for _, resource := range answer.Result.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				got := span{ref: ref{s.TraceID, s.SpanID}, parent: s.ParentSpanID, name: s.Name, attributes: map[string]string{}, failed: s.Status.Code == statusError}
				for _, a := range slices.Concat(resource.Resource.Attributes, s.Attributes) {
					got.attributes[a.Key] = a.Value.StringValue + a.Value.IntValue
				}
				for _, l := range s.Links {
					got.links = append(got.links, ref{l.TraceID, l.SpanID})
				}
				all = append(all, got)
			}
		}
	}
	return all, nil
}

// TestJaeger runs the checks of TestCluster with a real Jaeger as the collector. The module
// e2e/tools/jaeger builds that program.
func TestJaeger(t *testing.T) {
	checkCluster(t, startJaeger(t))
}
