package ops

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

// fakeCoordinator is a Coordinator that is the leader until its context ends.
type fakeCoordinator struct{ context.Context }

func (c fakeCoordinator) Leads() error { return c.Err() }

func (c fakeCoordinator) WhileLeading(context.Context) (context.Context, context.CancelFunc, error) {
	return c, func() {}, c.Err()
}

func newFollower() fakeCoordinator {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return fakeCoordinator{ctx}
}

func constantHandler(s Spec, answer string) Handler {
	return Handler{Spec: s, run: func(context.Context, []byte, Sink) ([]byte, error) { return []byte(answer), nil }}
}

func TestOperationsRunAtTheirPlace(t *testing.T) {
	remote := callerFunc(func(context.Context, Spec, []byte, Sink) ([]byte, error) { return []byte("remote"), nil })
	for _, c := range []struct {
		name        string
		coordinator Coordinator
		op          Spec
		request     string
		want        string
	}{
		{"the leader", fakeCoordinator{t.Context()}, RaftList.Spec, "", "here"},
		{"a follower", newFollower(), RaftList.Spec, "", "remote"},
		{"no coordinator", nil, RaftList.Spec, "", "remote"},
		{"every node", nil, Status.Spec, "", "here"},
		{"a gateway", newFollower(), UndoStatus.Spec, "", "here"},
		{"a job of the leader", newFollower(), JobStart.Spec, `{"operation":"verify"}`, "remote"},
		{"a job of a gateway", newFollower(), JobStart.Spec, `{"operation":"verify/contents"}`, "here"},
		{"an invalid job", newFollower(), JobStart.Spec, `{"operation":"raft/list"}`, "here"},
	} {
		d := &Dispatcher{Coordinator: c.coordinator, Remote: remote}
		answer, err := d.Add(constantHandler(c.op, "here")).Operate(t.Context(), c.op, []byte(c.request), nil)
		require.NoError(t, err, c.name)
		require.Equal(t, c.want, string(answer), c.name)
	}
}

func TestLeadingNeverForwards(t *testing.T) {
	d := &Dispatcher{Coordinator: newFollower(), Remote: callerFunc(func(context.Context, Spec, []byte, Sink) ([]byte, error) {
		t.Error("the operation was forwarded")
		return nil, nil
	})}
	_, err := d.Add(constantHandler(RaftList.Spec, "here")).Leading().Operate(t.Context(), RaftList.Spec, nil, nil)
	require.Equal(t, errs.NotProposed, errs.KindOf(err))
}

func TestOnlyUnstartedOperationsAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, kind := 0, errs.NotProposed
		d := &Dispatcher{Remote: callerFunc(func(context.Context, Spec, []byte, Sink) ([]byte, error) {
			calls++
			return nil, errs.E("test", kind, "no")
		})}
		began := time.Now()
		_, err := d.Operate(t.Context(), RaftAdd.Spec, nil, nil)
		require.Equal(t, kind, errs.KindOf(err))
		require.Equal(t, leaderWait+leaderRetryInterval, time.Since(began))

		calls = 0
		_, _ = d.Once().Operate(t.Context(), RaftAdd.Spec, nil, nil)
		require.Equal(t, 1, calls)

		calls, kind = 0, errs.IndeterminateResult
		_, _ = d.Operate(t.Context(), RaftAdd.Spec, nil, nil)
		require.Equal(t, 1, calls)
	})
}

func TestLostLeadershipGivesIndeterminateResult(t *testing.T) {
	leading, lose := context.WithCancel(t.Context())
	d := &Dispatcher{Coordinator: fakeCoordinator{leading}}
	d.Add(Handle(Resume, func(ctx context.Context, _ *ResumeRequest, _ Progress) (*ResumeAnswer, error) {
		lose()
		return nil, ctx.Err()
	}))
	_, err := d.Operate(t.Context(), Resume.Spec, nil, nil)
	require.Equal(t, errs.IndeterminateResult, errs.KindOf(err))
}

func TestLayoutIsRefreshedAfterChange(t *testing.T) {
	refreshed := 0
	d := &Dispatcher{Coordinator: fakeCoordinator{t.Context()}, RefreshLayout: func(context.Context) error {
		refreshed++
		return errors.New("this does not fail the operation")
	}}
	for _, op := range []Spec{PoolList.Spec, PoolAdd.Spec, FormatRaise.Spec} {
		_, err := d.Add(constantHandler(op, "{}")).Operate(t.Context(), op, nil, nil)
		require.NoError(t, err)
	}
	require.Equal(t, 2, refreshed)
}

func TestThrottledProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []any
		totals := Progress(func(v any) error { got = append(got, v); return nil }).Throttled()
		for i := range 5 {
			require.NoError(t, totals(i))
			<-time.After(ProgressEvery / 2)
		}
		require.Equal(t, []any{0, 2, 4}, got)
	})
}
