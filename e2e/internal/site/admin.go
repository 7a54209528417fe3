package site

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/e2e/internal/inproc"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// WaitMax is the timeout of all waits. It only serves to end a test that hangs.
const WaitMax = 2 * time.Minute

// Call runs an admin operation as root directly on a node, without HTTP, and requires that it
// succeeds.
func Call[Q, A any](t *testing.T, n *inproc.Node, op ops.Op[Q, A], q *Q) *A {
	t.Helper()
	return mustCall[any](t, n.Operations(), op, q, nil)
}

// Unavailable reports whether err is temporary, so that the operation may succeed if it is
// repeated. On a busy machine, a leader can miss its heartbeats and step down at any time.
func Unavailable(err error) bool {
	if answer, ok := errors.AsType[*client.Error](err); ok {
		return answer.Status == http.StatusServiceUnavailable
	}
	return slices.ContainsFunc([]errs.Kind{errs.Unavailable, errs.NotLeader, errs.NotProposed, errs.Timeout}, func(k errs.Kind) bool { return errs.Is(err, k) })
}

// RetryUnavailable repeats attempt while the store is unavailable, and returns the result of the
// last attempt.
func RetryUnavailable(t *testing.T, attempt func() error) (err error) {
	t.Helper()
	Eventually(t, func() error {
		if err = attempt(); Unavailable(err) {
			return err
		}
		return nil
	})
	return err
}

// mustCall runs an operation and requires that it succeeds. If events is not nil, it receives the
// operation's progress events.
func mustCall[E, Q, A any](t *testing.T, at ops.Caller, op ops.Op[Q, A], q *Q, events *[]E) (a *A) {
	t.Helper()
	require.NoError(t, RetryUnavailable(t, func() (err error) {
		var progress func(json.RawMessage) error
		if events != nil {
			*events, progress = nil, Collect(events)
		}
		a, err = ops.Call(t.Context(), at, op, q, progress)
		return err
	}), op.Name)
	return a
}

// Do runs an admin operation over HTTP, and requires that it succeeds.
func Do[Q, A any](t *testing.T, s *Site, op ops.Op[Q, A], q *Q) *A {
	t.Helper()
	return mustCall[any](t, s.Admin, op, q, nil)
}

// DoOnce is like Do, for an operation that the store refuses when it is repeated. An attempt that
// got 503 may have taken effect, so a 409 on a retry is accepted, and the caller must check the
// effect.
func DoOnce[Q, A any](t *testing.T, s *Site, op ops.Op[Q, A], q *Q) {
	t.Helper()
	attempts := 0
	err := RetryUnavailable(t, func() error {
		attempts++
		_, err := ops.Call(t.Context(), s.Admin, op, q, nil)
		return err
	})
	if answer, ok := errors.AsType[*client.Error](err); !ok || attempts == 1 || answer.Status != http.StatusConflict {
		require.NoError(t, err, op.Name)
	}
}

// DoWithEvents is like Do, and also returns the operation's progress events, which are of type E.
func DoWithEvents[E, Q, A any](t *testing.T, s *Site, op ops.Op[Q, A], q *Q) (*A, []E) {
	t.Helper()
	var events []E
	a := mustCall(t, s.Admin, op, q, &events)
	return a, events
}

// Collect returns a callback that decodes each progress event and appends it to events.
func Collect[E any](events *[]E) func(json.RawMessage) error {
	return func(text json.RawMessage) error {
		var e E
		err := json.Unmarshal(text, &e)
		*events = append(*events, e)
		return err
	}
}

// RequireRefused requires that the server refuses an operation with a message that contains why.
func RequireRefused[Q, A any](t *testing.T, s *Site, op ops.Op[Q, A], q *Q, why string) {
	t.Helper()
	var err error
	_ = RetryUnavailable(t, func() error { // the result is kept in err
		if _, err = ops.Call(t.Context(), s.Admin, op, q, nil); err != nil && strings.Contains(err.Error(), why) {
			return nil
		}
		return err
	})
	require.ErrorAs(t, err, new(*client.Error), op.Name)
	require.ErrorContains(t, err, why, op.Name)
}

// Eventually waits until check returns no error.
func Eventually(t *testing.T, check func() error) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(WaitMax); ; <-tick.C {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// Await repeats an operation until its response satisfies ok. Each call must succeed.
func Await[Q, A any](t *testing.T, s *Site, op ops.Op[Q, A], q *Q, ok func(*A) bool) (a *A) {
	t.Helper()
	Eventually(t, func() error {
		t.Helper()
		if a = Do(t, s, op, q); ok(a) {
			return nil
		}
		text, _ := json.Marshal(a) // cannot fail, because a was decoded from JSON
		return fmt.Errorf("%s still answers %s", op.Name, text)
	})
	return a
}
