package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
)

// traceVariable, among the variables of a store, stands for a collector that discards the spans.
const traceVariable = "OTEL_EXPORTER_OTLP_ENDPOINT=discard"

// startCollector points the stores that have traceVariable at an OTLP collector in this process.
// stop fails if they sent nothing, because the run has then not measured tracing.
func startCollector(stores []spec) (stop func() error) {
	if !slices.ContainsFunc(stores, func(s spec) bool { return slices.Contains(s.env, traceVariable) }) {
		return func() error { return nil }
	}
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body) // a broken export counts as far as it came
		received.Add(n)
	}))
	for _, s := range stores {
		if i := slices.Index(s.env, traceVariable); i >= 0 {
			s.env[i] = "OTEL_EXPORTER_OTLP_ENDPOINT=" + server.URL
		}
	}
	return func() error {
		server.Close()
		if received.Load() == 0 {
			return errors.New("the collector received no spans")
		}
		fmt.Printf("\nThe collector received %d KiB of spans.\n", received.Load()>>10)
		return nil
	}
}
