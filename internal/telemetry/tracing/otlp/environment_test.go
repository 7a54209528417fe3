package otlp

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/telemetry/tracing"
)

// environ splits a text such as "A=1 B=2" into environment entries, and expands "~" to
// "OTEL_EXPORTER_OTLP_".
func environ(s string) []string {
	return strings.Fields(strings.ReplaceAll(s, "~", "OTEL_EXPORTER_OTLP_"))
}

const on = "~ENDPOINT=http://collector:4318 "

func TestEndpoints(t *testing.T) {
	for variables, want := range map[string]string{
		"":                                     "",
		"~ENDPOINT=":                           "",
		on + "OTEL_SDK_DISABLED=TRUE":          "",
		on + "OTEL_TRACES_EXPORTER=none":       "",
		on:                                     "http://collector:4318/v1/traces",
		on + "OTEL_METRICS_EXPORTER=none":      "http://collector:4318/v1/traces",
		"~ENDPOINT=https://c/otlp/":            "https://c/otlp/v1/traces",
		on + "~TRACES_ENDPOINT=http://d:1":     "http://d:1/",
		"~TRACES_ENDPOINT=http://d:1/x":        "http://d:1/x",
		"~ENDPOINT=http://c:1/ ~PROTOCOL=grpc": "http://c:1",
		"~ENDPOINT=c:1 ~TRACES_PROTOCOL=grpc":  "https://c:1",
		"~ENDPOINT=c:1 ~PROTOCOL=grpc ~INSECURE=true": "http://c:1",
	} {
		s, err := readEnvironment(environ(variables))
		require.NoError(t, err, variables)
		require.Equal(t, want, s.endpoint, variables)
		require.Empty(t, s.warnings, variables)
	}
}

func TestSamplers(t *testing.T) {
	for variables, want := range map[string]tracing.Sampling{
		"":                               {Ratio: 1, ParentBased: true},
		"OTEL_TRACES_SAMPLER=always_on":  {Ratio: 1},
		"OTEL_TRACES_SAMPLER=always_off": {},
		"OTEL_TRACES_SAMPLER=parentbased_always_off":                                {ParentBased: true},
		"OTEL_TRACES_SAMPLER=traceidratio":                                          {Ratio: 1},
		"OTEL_TRACES_SAMPLER=parentbased_traceidratio OTEL_TRACES_SAMPLER_ARG=0.01": {Ratio: 0.01, ParentBased: true},
	} {
		s, err := readEnvironment(environ(on + variables))
		require.NoError(t, err, variables)
		require.Equal(t, want, s.sampling, variables)
	}
}

// An invalid value is refused (T7). The message names the variable, and never shows a secret.
func TestWrongValuesAreRefused(t *testing.T) {
	for _, variables := range []string{
		"~ENDPOINT=collector:4318", "~ENDPOINT=ftp://c", "~ENDPOINT=http://", "~ENDPOINT=http://u:hunter2@c", "~TRACES_ENDPOINT=http://c?key=hunter2",
		"~PROTOCOL=grpc ~TRACES_ENDPOINT=http://c/v1/traces", "~PROTOCOL=http/json", "~TRACES_PROTOCOL=thrift",
		"~HEADERS=hunter2", "~HEADERS=a=hunter2%", "~TRACES_HEADERS=a:b=hunter2", "~HEADERS=a=hunter2%0A",
		"~TIMEOUT=10s", "~COMPRESSION=zstd", "~INSECURE=yes", "~CERTIFICATE=environment.go",
		"~ENDPOINT=https://c ~CERTIFICATE=environment.go", "~ENDPOINT=https://c ~CERTIFICATE=missing",
		"~ENDPOINT=https://c ~CLIENT_KEY=k", "~ENDPOINT=https://c ~CLIENT_CERTIFICATE=c", "~ENDPOINT=https://c ~CLIENT_KEY=k ~CLIENT_CERTIFICATE=c",
		"OTEL_TRACES_EXPORTER=zipkin", "OTEL_TRACES_SAMPLER=xray", "OTEL_SDK_DISABLED=1", "OTEL_RESOURCE_ATTRIBUTES=a",
		"OTEL_TRACES_SAMPLER=traceidratio OTEL_TRACES_SAMPLER_ARG=5", "OTEL_TRACES_SAMPLER=traceidratio OTEL_TRACES_SAMPLER_ARG=NaN",
		"OTEL_BSP_SCHEDULE_DELAY=0", "OTEL_BSP_MAX_QUEUE_SIZE=99999999999", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=4096", "OTEL_SPAN_LINK_COUNT_LIMIT=x",
	} {
		all := environ(on + variables)
		name, _, _ := strings.Cut(all[len(all)-1], "=")
		_, err := readEnvironment(all)
		require.ErrorContains(t, err, name+": ", variables)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

// A variable that has no effect is named in a warning (T7).
func TestVariablesWithoutEffectAreNamed(t *testing.T) {
	for _, variables := range []string{
		"OTEL_SERVICE_NAME=a", "OTEL_TRACES_EXPORTER=otlp", "~HEADERS=a=hunter2", on + "OTEL_TRACES_SAMPLER_ARG=0.1", on + "OTEL_PROPAGATORS=b3",
		on + "OTEL_METRICS_EXPORTER=otlp", on + "OTEL_TRACE_SAMPLER=always_on", on + "~INSECURE=false", on + "~LOGS_HEADERS=a=hunter2",
	} {
		all := environ(variables)
		name, _, _ := strings.Cut(all[len(all)-1], "=")
		s, err := readEnvironment(all)
		require.NoError(t, err, variables)
		require.Len(t, s.warnings, 1, variables)
		require.Contains(t, s.warnings[0], name)
		require.NotContains(t, s.warnings[0], "hunter2")
	}
}

func FuzzEnvironment(f *testing.F) {
	f.Add("http://c:1/a", "grpc", "a=b%20c,d=e", "0.5")
	f.Add("c:1", "", "a", "x")
	f.Fuzz(func(t *testing.T, endpoint, protocol, headers, ratio string) {
		s, err := readEnvironment([]string{
			"OTEL_EXPORTER_OTLP_ENDPOINT=" + endpoint, "OTEL_EXPORTER_OTLP_PROTOCOL=" + protocol, "OTEL_EXPORTER_OTLP_HEADERS=" + headers,
			"OTEL_TRACES_SAMPLER=traceidratio", "OTEL_TRACES_SAMPLER_ARG=" + ratio,
		})
		if err == nil && strings.TrimSpace(endpoint) != "" {
			require.Regexp(t, "^https?://", s.endpoint)
			require.True(t, s.sampling.Ratio >= 0 && s.sampling.Ratio <= 1)
		}
	})
}
