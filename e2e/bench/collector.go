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

// traceVariable is a placeholder for the variables of -store. It sends the store's traces to a
// collector that discards them.
const traceVariable = "OTEL_EXPORTER_OTLP_ENDPOINT=discard"

// startCollector points the stores that have traceVariable at an OTLP collector in this process.
// stop returns an error if they sent no spans, because the run has then not measured tracing.
func startCollector(stores []spec) (stop func() error) {
	if !slices.ContainsFunc(stores, func(s spec) bool { return slices.Contains(s.env, traceVariable) }) {
		return func() error { return nil }
	}
	var received atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body) // A failed export counts with the bytes that arrived.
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
