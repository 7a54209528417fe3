package gateway

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
	"minikv/proto/metapb"
)

func testOptions(store *fakeStore) Options {
	return Options{Accounts: NewAccounts(testUsers, nil), Connect: Connected(store, store)}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l
}

func TestHealthIsServedBeforeTheStoreIsOpen(t *testing.T) {
	opt := testOptions(newFakeStore())
	opt.REST = listen(t)
	status := func(path string) int {
		resp, err := http.Get("http://" + opt.REST.Addr().String() + path)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	connect := opt.Connect
	opt.Connect = func(ctx context.Context) (Backend, error) {
		require.Equal(t, http.StatusOK, status("/health/live"))
		require.Equal(t, http.StatusServiceUnavailable, status("/health/ready"))
		return connect(ctx)
	}
	g, err := Open(t.Context(), opt)
	require.NoError(t, err)
	defer g.Close()
	require.Equal(t, http.StatusOK, status("/health/ready"))
	g.Drain()
	require.Equal(t, http.StatusServiceUnavailable, status("/health/ready"))
}

type provisionFunc func(context.Context) error

func (f provisionFunc) Apply(ctx context.Context) error { return f(ctx) }

func (provisionFunc) AddProblems(context.Context, *ops.StatusAnswer) {}

// synctest fails this test and TestFailedOpenStopsWhatItStarted if a goroutine of the gateway is
// left running.
func TestCloseWaitsForWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := testOptions(newFakeStore())
		retrying := make(chan struct{})
		var calls int
		var ended atomic.Bool
		opt.Provision = func(*Gateway) Provisioner {
			return provisionFunc(func(ctx context.Context) error {
				if calls++; calls == 2 {
					close(retrying)
					<-ctx.Done()
					ended.Store(true)
				}
				return errors.New("not yet")
			})
		}
		g, err := Open(t.Context(), opt)
		require.NoError(t, err)
		<-retrying
		g.Close()
		require.True(t, ended.Load())
	})
}

func TestFailedOpenStopsWhatItStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		store.changeBucket("taken", &metapb.BucketRow{Id: []byte("bobs"), Name: "taken", Owner: "bob-id"})
		opt := testOptions(store)
		opt.REST, opt.RESTBucket = newPipeListener(), "taken"
		_, err := Open(t.Context(), opt)
		require.ErrorAs(t, err, new(OptionError))
	})
}

func TestFailedListenerIsReported(t *testing.T) {
	opt := testOptions(newFakeStore())
	opt.S3 = listen(t)
	g, err := Open(t.Context(), opt)
	require.NoError(t, err)
	defer g.Close()
	require.NoError(t, opt.S3.Close())
	require.ErrorIs(t, <-g.Failed(), net.ErrClosed)
}
