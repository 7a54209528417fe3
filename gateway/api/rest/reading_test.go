package rest

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// observedWriter calls a function before each write of the body.
type observedWriter struct {
	http.ResponseWriter
	before func()
}

func (w observedWriter) Write(p []byte) (int, error) {
	w.before()
	return w.ResponseWriter.Write(p)
}

func TestSlowClientHoldsNoDeletedData(t *testing.T) {
	f := newFixture(t)
	var openReads atomic.Int64
	router := f.server.router()
	observed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		router.ServeHTTP(observedWriter{w, func() { openReads.Add(f.store.reading.Load()) }}, r)
	}))
	defer observed.Close()
	f.url = observed.URL

	require.Equal(t, http.StatusOK, f.do("POST", "/batch", `[{"op":"get","key":"a"}]`).StatusCode)
	require.Zero(t, openReads.Load(), "while the response to a batch is sent")
	require.Equal(t, http.StatusOK, f.do("GET", "/range?include_values=true", "").StatusCode)
	require.Zero(t, openReads.Load(), "while a range is sent")
}
