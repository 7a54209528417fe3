package site

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/e2e/internal/inproc"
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

// mustCall runs an operation and requires that it succeeds. If events is not nil, it receives the
// operation's progress events.
func mustCall[E, Q, A any](t *testing.T, at ops.Caller, op ops.Op[Q, A], q *Q, events *[]E) *A {
	t.Helper()
	var progress func(json.RawMessage) error
	if events != nil {
		progress = Collect(events)
	}
	a, err := call(t, at, op, q, progress)
	require.NoError(t, err, op.Name)
	return a
}

// call runs an operation once. It lets simulated time pass first, because consecutive requests
// would otherwise arrive at the same instant, which no real client can achieve.
func call[Q, A any](t *testing.T, at ops.Caller, op ops.Op[Q, A], q *Q, progress func(json.RawMessage) error) (*A, error) {
	time.Sleep(time.Millisecond)
	return ops.Call(t.Context(), at, op, q, progress)
}

// Do runs an admin operation over HTTP, and requires that it succeeds.
func Do[Q, A any](t *testing.T, s *Site, op ops.Op[Q, A], q *Q) *A {
	t.Helper()
	return mustCall[any](t, s.Admin, op, q, nil)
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
	_, err := call(t, s.Admin, op, q, nil)
	require.ErrorAs(t, err, new(*client.Error), op.Name)
	require.ErrorContains(t, err, why, op.Name)
}

// Eventually waits until check returns no error.
func Eventually(t *testing.T, check func() error) {
	t.Helper()
	for began := time.Now(); ; pause(began) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(began) > WaitMax {
			t.Fatal(err)
		}
	}
}

// pause waits between two checks of a condition. The pauses grow, because polling would take most
// of the CPU time of a long wait.
func pause(began time.Time) { time.Sleep(20*time.Millisecond + time.Since(began)/10) }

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
