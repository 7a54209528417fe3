package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/e2e/internal/wan"
	"minikv/internal/throttle"
)

const (
	farRoundTrip = 150 * time.Millisecond
	routerBuffer = 50 * time.Millisecond
)

// measureParts sends as many parts at once as the AWS CLI does, without retries. Each is an object,
// and begins a little after the last, so that the CPU is not the limit.
func measureParts(ctx context.Context, c *cluster) ([]string, error) {
	const parts, stagger = 10, 500 * time.Millisecond
	c.setRoundTrips(40*time.Millisecond, c.nodes...)
	c.setLines(wan.Line{UpMbit: 20, DownMbit: 100, Buffer: routerBuffer})
	began := time.Now()
	var failed atomic.Int64
	var senders sync.WaitGroup
	for i := range parts {
		senders.Go(func() {
			if throttle.Sleep(ctx, time.Duration(i)*stagger) != nil || c.nodes[1].putNew(ctx, 8<<20) != nil {
				failed.Add(1)
			}
		})
	}
	senders.Wait()
	return []string{fmt.Sprintf("%d of %d, in %.0f s", failed.Load(), parts, time.Since(began).Seconds())}, ctx.Err()
}

// measureRestart restarts a far node, which misses some writes. As soon as the store is healthy, it
// kills the near follower, and measures the time until a write succeeds.
func measureRestart(ctx context.Context, c *cluster) ([]string, error) {
	const writers, missed, attemptMax = 2, 2500, 20 * time.Second
	leader, near, far := c.nodes[0], c.nodes[1], c.nodes[2]
	c.setRoundTrips(farRoundTrip, far)
	far.stop(syscall.SIGTERM)
	_, err := timeRequests(ctx, writers, missed/writers, func(ctx context.Context, _ int) error {
		return retry(ctx, func() error { return leader.putNew(ctx, 10) })
	})
	if err != nil {
		return nil, err
	}
	if err := far.launch(); err != nil {
		return nil, err
	}
	if err := retry(ctx, func() error { return c.checkReturned(ctx, far) }); err != nil {
		return nil, err
	}
	near.stop(os.Kill)
	began := time.Now()
	err = retry(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, attemptMax)
		defer cancel()
		return leader.putNew(ctx, 10)
	})
	return []string{fmt.Sprintf("%.1f s", time.Since(began).Seconds())}, err
}

// roundTripLoad is a line of the row round-trips. Its request gets the key of an existing object.
type roundTripLoad struct {
	label   string
	clients int
	request func(ctx context.Context, n *node, key string) error
}

func putOf(size int) func(context.Context, *node, string) error {
	return func(ctx context.Context, n *node, _ string) error { return n.putNew(ctx, size) }
}

var roundTripLoads = []roundTripLoad{
	{"8 clients, PUT of 100 B", 8, putOf(100)},
	{"64 clients, PUT of 100 B", 64, putOf(100)},
	{"8 clients, PUT of 8 KiB", 8, putOf(8 << 10)},
	{"8 clients, HEAD", 8, func(ctx context.Context, n *node, key string) error { return n.head(ctx, key) }},
	{"1 client, DELETE", 1, func(ctx context.Context, n *node, key string) error { return n.delete(ctx, key) }},
}

func roundTripLabels() (labels []string) {
	for _, load := range roundTripLoads {
		labels = append(labels, load.label+": round trips")
	}
	return labels
}

func measureRoundTrips(ctx context.Context, c *cluster) (cells []string, err error) {
	const requests = 8
	gateways := c.nodes[:2]
	key := func(n *node, request int) string { return fmt.Sprint(n.host.Index, "-", request) }
	for _, n := range gateways {
		for i := range requests {
			if err := n.put(ctx, key(n, i), randomBytes(100)); err != nil {
				return nil, err
			}
		}
	}
	c.setRoundTrips(farRoundTrip, c.nodes...)
	if err := warmUpGateways(ctx, gateways); err != nil {
		return nil, err
	}
	for _, load := range roundTripLoads {
		var trips []float64
		for _, n := range gateways {
			median, err := timeRequests(ctx, load.clients, requests, func(ctx context.Context, i int) error { return load.request(ctx, n, key(n, i)) })
			if err != nil {
				return nil, fmt.Errorf("%s: %w", load.label, err)
			}
			trips = append(trips, median.Seconds()/farRoundTrip.Seconds())
		}
		cells = append(cells, fmt.Sprintf("%.1f / %.1f", trips[0], trips[1]))
	}
	return cells, nil
}

// warmUpGateways writes through each node for some seconds, so that a store adapts to its links.
func warmUpGateways(ctx context.Context, gateways []*node) error {
	const clients, requests = 8, 8
	for _, n := range gateways {
		_, err := timeRequests(ctx, clients, requests, func(ctx context.Context, _ int) error { return n.putNew(ctx, 100) })
		if err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
	}
	return nil
}

// timeRequests has each client send its requests one after the other, and returns their median
// time. The clients begin spread over a round trip. The first requests of each open connections,
// and do not count.
func timeRequests(ctx context.Context, clients, each int, request func(context.Context, int) error) (time.Duration, error) {
	const warmUp = 2
	times := make([][]time.Duration, clients)
	group, ctx := errgroup.WithContext(ctx)
	for client := range clients {
		group.Go(func() error {
			if err := throttle.Sleep(ctx, farRoundTrip*time.Duration(client)/time.Duration(clients)); err != nil {
				return err
			}
			for i := range each {
				began := time.Now()
				if err := request(ctx, i); err != nil {
					return err
				}
				if i >= warmUp {
					times[client] = append(times[client], time.Since(began))
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}
	return median(slices.Concat(times...)), nil
}

func median(times []time.Duration) time.Duration {
	slices.Sort(times)
	return times[len(times)/2]
}

// measureFarReplica pauses between its writes, so that the far node can keep up.
func measureFarReplica(ctx context.Context, c *cluster) ([]string, error) {
	const writes, pause = 25, 200 * time.Millisecond
	c.setRoundTrips(2*time.Millisecond, c.nodes...)
	c.setRoundTrips(farRoundTrip, c.nodes[2])
	var times []time.Duration
	for range writes {
		began := time.Now()
		if err := c.nodes[0].putNew(ctx, 8<<10); err != nil {
			return nil, err
		}
		times = append(times, time.Since(began))
		if err := throttle.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
	return []string{fmt.Sprintf("%d ms", median(times).Milliseconds())}, nil
}

func measureCodedGet(ctx context.Context, c *cluster) ([]string, error) {
	gateway, data := c.nodes[1], randomBytes(100<<20)
	if err := gateway.put(ctx, "large", data); err != nil {
		return nil, err
	}
	c.setRoundTrips(100*time.Millisecond, c.nodes...)
	c.setLines(wan.Line{UpMbit: 100, DownMbit: 100, Buffer: routerBuffer})
	if err := throttle.Sleep(ctx, settleTime); err != nil {
		return nil, err
	}
	got := bytes.NewBuffer(make([]byte, 0, len(data)+bytes.MinRead))
	began := time.Now()
	if err := gateway.sendS3(ctx, http.MethodGet, "/large", nil, got); err != nil {
		return nil, err
	}
	took := time.Since(began)
	if !bytes.Equal(got.Bytes(), data) {
		return nil, errors.New("the GET returned wrong bytes")
	}
	return []string{fmt.Sprintf("%.0f Mbit/s", float64(len(data))*8/1e6/took.Seconds())}, nil
}

// settleTime lets a store finish its last writes, and notice new delays.
const settleTime = 5 * time.Second

func measureIdle(ctx context.Context, c *cluster) ([]string, error) {
	const watched, month = time.Minute, 30 * 24 * time.Hour
	c.setRoundTrips(100*time.Millisecond, c.nodes...)
	if err := throttle.Sleep(ctx, settleTime); err != nil {
		return nil, err
	}
	before := c.Bytes()
	err := throttle.Sleep(ctx, watched)
	return []string{fmt.Sprintf("%.1f GB", float64(c.Bytes()-before)*float64(month/watched)/1e9)}, err
}
