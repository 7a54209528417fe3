package monitor

import (
	"cmp"
	"context"
	"time"

	"minikv/internal/ops"
)

func (o *operations) history(ctx context.Context, q *ops.HistoryRequest, _ ops.Progress) (*ops.HistoryAnswer, error) {
	query, count := planHistory(q, time.Now())
	replies, missing := callHistory.askEach(ctx, o, o.allNodes(ctx), query)
	return combineHistory(query, count, q.PerNode, replies, missing), nil
}

// planHistory chooses the intervals for a history request. They end at multiples of their length,
// so that a graph does not change its shape when it is refreshed.
func planHistory(q *ops.HistoryRequest, now time.Time) (query *historyQuery, count int) {
	seconds, points := cmp.Or(q.Seconds, 3600), int64(cmp.Or(q.Points, 360))
	query = &historyQuery{Coarse: seconds > fineSeconds}
	query.Last = (now.Unix() - 1) / fineStep * fineStep // all nodes have had a second to record this sample
	unit := int64(fineStep)
	if query.Coarse {
		unit = coarseStep
	}
	query.Step = roundUp((seconds+points-1)/points, unit)
	n := (seconds + query.Step - 1) / query.Step
	query.First = roundUp(query.Last, query.Step) - (n-1)*query.Step
	return query, int(n)
}

func combineHistory(q *historyQuery, count int, perNode bool, replies []reply[historyReply], missing []ops.MissingNode) *ops.HistoryAnswer {
	a := &ops.HistoryAnswer{StepSeconds: q.Step, Missing: missing}
	if perNode {
		for _, r := range replies {
			a.Nodes = append(a.Nodes, ops.HistoryNode{Node: r.node})
		}
	}
	for i := range int64(count) {
		end := q.First + i*q.Step
		var all []*sample
		incomplete := len(missing) > 0
		for n, r := range replies {
			var own []*sample
			if h := r.answer; len(h.Samples) > 0 && h.Samples[0].end() <= end {
				own, h.Samples = []*sample{h.Samples[0].unpack()}, h.Samples[1:]
			} else if h.Since != 0 && h.Since < end {
				incomplete = true
			}
			all = append(all, own...)
			if perNode {
				appendPoint(&a.Nodes[n].Series, own)
			}
		}
		appendPoint(&a.Total, all)
		a.Times, a.Incomplete = append(a.Times, min(end, q.Last)), append(a.Incomplete, incomplete)
	}
	return a
}

// appendPoint appends the values of one interval, given the samples of the nodes that have one.
func appendPoint(to *ops.HistorySeries, samples []*sample) {
	// combine reduces a value over the samples in which the gauge g was measured. It returns nil if
	// there are none.
	combine := func(g Gauge, reduce func(a, b float64) float64, value func(*sample) float64) (result *float64) {
		for _, s := range samples {
			switch {
			case !s.measured(g) || s.millis == 0:
			case result == nil:
				result = new(round(value(s)))
			default:
				*result = round(reduce(*result, value(s)))
			}
		}
		return result
	}
	sum := func(a, b float64) float64 { return a + b }
	largest := func(a, b float64) float64 { return max(a, b) }
	gauge := func(to *[]*float64, g Gauge, reduce func(a, b float64) float64) {
		*to = append(*to, combine(g, reduce, func(s *sample) float64 { return float64(s.gauges[g]) }))
	}
	rate := func(to *[]*float64, count func(*sample) uint64) {
		*to = append(*to, combine(Gateway, sum, func(s *sample) float64 { return float64(count(s)) * 1000 / float64(s.millis) }))
	}
	requests := func(to *ops.HistoryRequests, classes ...int) {
		var h histogram
		rate(&to.Rate, func(s *sample) (n uint64) {
			for _, class := range classes {
				h.add(&s.latency[class])
				n += s.latency[class].count()
			}
			return n
		})
		var p50, p99 *float64
		if h.count() > 0 {
			p50, p99 = new(h.quantile(0.5)), new(h.quantile(0.99))
		}
		to.P50Ms, to.P99Ms = append(to.P50Ms, p50), append(to.P99Ms, p99)
	}

	requests(&to.All, classGet, classPut, classList, classOther)
	requests(&to.Get, classGet)
	requests(&to.Put, classPut)
	requests(&to.List, classList)
	requests(&to.Other, classOther)
	for i, series := range [counterCount]*[]*float64{
		clientErrors: &to.ClientErrors, serverErrors: &to.ServerErrors, bytesIn: &to.BytesIn, bytesOut: &to.BytesOut,
	} {
		rate(series, func(s *sample) uint64 { return s.counters[i] })
	}
	gauge(&to.UsedBytes, UsedBytes, sum)
	gauge(&to.FreeBytes, FreeBytes, sum)
	gauge(&to.MemoryBytes, MemoryBytes, sum)
	gauge(&to.Objects, Objects, largest) // every coordinator counts the same objects
	gauge(&to.ObjectBytes, ObjectBytes, largest)
	gauge(&to.MissingReplicas, MissingReplicas, largest)
	gauge(&to.RaftLag, RaftLag, largest)
	to.CPU = append(to.CPU, combine(cpuMillis, sum, func(s *sample) float64 { return float64(s.gauges[cpuMillis]) / float64(s.millis) }))
}
