//go:build !e2e

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

func missingNames(nodes []ops.MissingNode) []string {
	return site.Pluck(nodes, func(n ops.MissingNode) string { return n.Node })
}

func (x *adminSuite) status(t *testing.T) {
	st := site.Await(t, x.Site, ops.Status, nil, func(st *ops.StatusAnswer) bool { return st.Health == ops.Degraded })
	require.Equal(t, x.Node.Name, st.Node)
	require.Equal(t, x.leader.Name, st.Leader)
	require.EqualValues(t, 2*len(site.Sizes)+compactedObjects, st.Counts.Objects)
	require.Equal(t, x.killed.Name, site.Only(t, site.Filter(st.Coordinators, func(c ops.StatusCoordinator) bool { return !c.Up })).Node)

	members := site.Do(t, x.Site, ops.RaftList, nil).Members
	require.Len(t, members, 3)
	require.Equal(t, x.leader.Name, site.Only(t, site.Filter(members, func(m ops.RaftMember) bool { return m.Leader })).Node)
	require.Equal(t, x.killed.Name, site.Only(t, site.Filter(members, func(m ops.RaftMember) bool { return !m.Up })).Node)

	settings := site.Await(t, x.Site, ops.Settings, nil, func(a *ops.SettingsAnswer) bool { return len(a.Nodes) == 2 })
	require.Equal(t, []string{x.killed.Name}, missingNames(settings.Missing))
	name := site.Only(t, site.Filter(settings.Settings, func(s ops.SettingInfo) bool { return s.Name == "node" }))
	require.True(t, name.Differs)
	require.ElementsMatch(t, site.NamesOf(site.Running(x.cluster)), site.Pluck(name.Values, func(v ops.SettingValue) string { return v.Value }))

	site.RequireRefused(t, x.Site, ops.FormatRaise, nil, "is unreachable")
}

func (x *adminSuite) logs(t *testing.T) {
	levels := func() map[string]string {
		all := map[string]string{}
		for _, n := range site.Do(t, x.Site, ops.LogLevels, nil).Nodes {
			all[n.Node] = n.Level
		}
		return all
	}
	site.Do(t, x.Site, ops.LogLevel, &ops.LogLevelRequest{Level: "debug", Node: x.leader.Name})
	require.Equal(t, map[string]string{x.leader.Name: "debug", x.Node.Name: "info"}, levels())
	site.Do(t, x.Site, ops.LogLevel, &ops.LogLevelRequest{Level: "reset"})
	require.Equal(t, map[string]string{x.leader.Name: "info", x.Node.Name: "info"}, levels())

	_, events := site.DoWithEvents[ops.LogEvent](t, x.Site, ops.Log, &ops.LogRequest{Node: x.leader.Name, Contains: "leader"})
	lines := site.Filter(events, func(e ops.LogEvent) bool { return e.Line != nil })
	require.NotEmpty(t, lines)
	for _, e := range lines {
		require.Equal(t, x.leader.Name, e.Line.Node)
		require.Contains(t, x.leader.Log(), e.Line.Message)
	}
}

// watch reads the events of a streaming operation until one satisfies found, and returns that
// event. It calls provoke after each event that does not match.
func watch[E, Q any](t *testing.T, s *site.Site, op ops.Op[Q, ops.None], q *Q, provoke func(), found func(E) bool) (event E) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), site.WaitMax)
	defer cancel()
	errFound := errors.New("the event has arrived")
	_, err := ops.Call(ctx, s.Admin, op, q, func(text json.RawMessage) error {
		event = *new(E)
		require.NoError(t, json.Unmarshal(text, &event))
		if found(event) {
			return errFound
		}
		provoke()
		return nil
	})
	require.ErrorIs(t, err, errFound)
	return event
}

// requests checks that trace and top at one node show the requests that another node serves.
func (x *adminSuite) requests(t *testing.T) {
	elsewhere, requestFilter := x.leader.S3(x.client), ops.RequestFilter{Bucket: "watched", Operation: "PutObject"}
	site.CreateBucket(t, elsewhere, "watched")
	write := func() { site.Put(t, elsewhere, "watched", "key", []byte("12345")) }

	traced := watch(t, x.Site, ops.Trace, &ops.TraceRequest{RequestFilter: requestFilter, Follow: true, NoRecent: true}, write,
		func(e ops.TraceEvent) bool { return e.Request != nil }).Request
	require.Equal(t, x.leader.Name, traced.Node)
	require.Equal(t, "key", traced.Key)

	// Without Follow, a trace returns the recent failed requests and then ends.
	_, err := elsewhere.HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: aws.String("absent")})
	require.Error(t, err)
	var failed []ops.TraceEvent
	// Retry, because a request is recorded only after its response has been sent.
	site.Eventually(t, func() error {
		_, events := site.DoWithEvents[ops.TraceEvent](t, x.Site, ops.Trace, &ops.TraceRequest{RequestFilter: ops.RequestFilter{Bucket: "absent"}})
		if failed = site.Filter(events, func(e ops.TraceEvent) bool { return e.Request != nil }); len(failed) == 0 {
			return errors.New("the trace lacks the failed request")
		}
		return nil
	})
	require.Equal(t, http.StatusNotFound, site.Only(t, failed).Request.Status)

	var top ops.TopEvent
	// Keep writing while top runs, because it counts only the requests within its interval.
	site.Eventually(t, func() error {
		var events []ops.TopEvent
		ended := make(chan error, 1)
		go func() {
			_, err := ops.Call(t.Context(), x.Admin, ops.Top, &ops.TopRequest{RequestFilter: requestFilter}, site.Collect(&events))
			ended <- err
		}()
		for len(ended) == 0 {
			write()
			time.Sleep(100 * time.Millisecond) // simulated time passes only while the test waits
		}
		require.NoError(t, <-ended)
		if top = site.Only(t, events); top.Total.Requests == 0 {
			return errors.New("top has counted no request")
		}
		return nil
	})
	require.Equal(t, "watched", site.Only(t, top.Buckets).Name)
	require.Equal(t, x.leader.Name, site.Only(t, site.Filter(top.Nodes, func(r ops.TopRow) bool { return r.Requests > 0 })).Name)
}

func (x *adminSuite) history(t *testing.T) {
	a := site.Await(t, x.Site, ops.MetricsHistory, &ops.HistoryRequest{Seconds: 600, PerNode: true}, func(a *ops.HistoryAnswer) bool {
		return slices.ContainsFunc(a.Total.Put.Rate, func(rate *float64) bool { return rate != nil && *rate > 0 })
	})
	require.Len(t, a.Total.Put.Rate, len(a.Times))
	require.ElementsMatch(t, site.NamesOf(x.cluster.Nodes), site.Pluck(a.Nodes, func(n ops.HistoryNode) string { return n.Node }))
}

func (x *adminSuite) jobs(t *testing.T) {
	job := func(id, state string) ops.JobInfo {
		return site.Await(t, x.Site, ops.JobList, &ops.JobListRequest{ID: id}, func(a *ops.JobListAnswer) bool {
			return site.Only(t, a.Jobs).State == state
		}).Jobs[0]
	}
	started := site.Do(t, x.Site, ops.JobStart, &ops.JobStartRequest{Operation: ops.Repair.Name, Request: []byte(`{"dry_run":true}`)})
	require.Equal(t, x.leader.Name, started.Node)
	var result ops.RepairAnswer
	require.NoError(t, json.Unmarshal(job(started.ID, ops.JobFinished).Result, &result))
	require.NotZero(t, result.Missing, "the killed node lacks the objects that were written since")

	// At this rate, the job would read for more than an hour.
	slow := site.Do(t, x.Site, ops.JobStart, &ops.JobStartRequest{Operation: ops.VerifyContents.Name, Request: []byte(`{"bytes_per_second":1024}`)})
	require.Equal(t, x.Node.Name, job(slow.ID, ops.JobRunning).Node)
	require.Equal(t, ops.JobCanceled, site.Do(t, x.Site, ops.JobCancel, &ops.JobCancelRequest{ID: slow.ID}).State)
	require.NotNil(t, job(slow.ID, ops.JobCanceled).Ended)
}
