//go:build e2e

package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/e2e/harness"
)

const codeSkewed = "RequestTimeTooSkewed"

func (r *faultRun) setClock(args []string) error {
	if len(args) != 2 {
		return errors.New("clock NODE OFFSET")
	}
	ahead, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	return r.each(args[:1], func(n *harness.Node) {
		n.SetClock(ahead)
		r.lastTarget = n
	})
}

// follows waits until the node in args is no longer the leader.
func (r *faultRun) follows(args []string) error {
	return r.each(args, func(n *harness.Node) {
		harness.Eventually(r.t, time.Minute, "another leader", func() error {
			if r.f.Leader() == n {
				return fmt.Errorf("%s leads", n.Name)
			}
			return nil
		})
	})
}

func (r *faultRun) setDisk(args []string) error {
	if len(args) == 2 && args[1] == "well" {
		return r.each(args[:1], func(n *harness.Node) { n.SetDisk("", "", 0, 0) })
	}
	if len(args) != 5 {
		return errors.New("disk NODE PART KINDS LEAST MOST, or disk NODE well")
	}
	least, err1 := time.ParseDuration(args[3])
	most, err2 := time.ParseDuration(args[4])
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return r.each(args[:1], func(n *harness.Node) {
		n.SetDisk(args[1], args[2], least, most)
		r.lastTarget = n
	})
}

// skewed checks that a gateway rejects requests with RequestTimeTooSkewed. It uses new clients,
// because the SDK adapts to a server's clock once it has seen the skew.
func (r *faultRun) skewed(args []string) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), faultResponseMax)
	defer cancel()
	var failed error
	err := r.each(args, func(n *harness.Node) {
		key := "skewed"
		_, err := n.AWS().GetObject(ctx, &s3.GetObjectInput{Bucket: &r.bucket, Key: &key})
		if _, code := harness.Status(err); code != codeSkewed {
			failed = errors.Join(failed, fmt.Errorf("a read at %s: %w", n.Name, err))
		}
		if _, code := harness.Status(r.put(ctx, n.AWS(), key, content{1, 10})); code != codeSkewed {
			failed = errors.Join(failed, fmt.Errorf("a write at %s ended with %q", n.Name, code))
		}
	})
	return errors.Join(err, failed)
}

// sumBlobs returns the total number of blobs that the volumes have reported to the leader. It
// returns an error unless all volumes are up, because a new leader may not have received all
// reports yet.
func (r *faultRun) sumBlobs() (sum uint64, err error) {
	for _, g := range r.f.Gateways() {
		var st harness.ClusterStatus
		if st, err = g.Status(); err != nil {
			continue
		}
		for _, v := range st.Volumes {
			if !v.Up {
				return 0, fmt.Errorf("%+v", st)
			}
			sum += v.Blobs
		}
		return sum, nil
	}
	return 0, err
}

// countBlobs waits until the total number of blobs is stable, and records it. The number lags,
// because volumes report it with their heartbeats.
func (r *faultRun) countBlobs([]string) error {
	changed, last := time.Now(), uint64(0)
	harness.Eventually(r.t, 3*time.Minute, "a steady number of blobs", func() error {
		n, err := r.sumBlobs()
		if err != nil {
			return err
		}
		if n != last || n == 0 {
			changed, last = time.Now(), n
		}
		if time.Since(changed) < steadyTime {
			return fmt.Errorf("%d blobs", n)
		}
		return nil
	})
	r.blobs = last
	r.t.Logf("    %d", r.blobs)
	return nil
}

// steadyTime is how long the blob count must stay the same. It spans two heartbeat intervals.
const steadyTime = 2 * time.Second

func (r *faultRun) kept(args []string) error {
	d, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	// fewer counts consecutive polls with too few blobs. One such poll proves nothing, because a new
	// leader may not have received all reports yet.
	fewer := 0
	for end := time.Now().Add(d); fewer > 0 || time.Now().Before(end); harness.Pause(r.t.Context(), 100*time.Millisecond) {
		n, err := r.sumBlobs()
		if err != nil || n >= r.blobs {
			fewer = 0
			continue
		}
		if fewer++; fewer == keptPolls {
			return fmt.Errorf("%d of %d blobs are left", n, r.blobs)
		}
	}
	return nil
}

// keptPolls is the number of consecutive polls with too few blobs that fail the step "kept". At 100
// ms or more apart, they span more than the time that a volume needs to report to a new leader. A
// real loss is still detected, because deleted blobs never return.
const keptPolls = 50

func (r *faultRun) collected([]string) error {
	harness.Eventually(r.t, 2*time.Minute, "blobs of the deleted are collected", func() error {
		n, err := r.sumBlobs()
		if err == nil && n >= r.blobs {
			err = fmt.Errorf("%d blobs, there were %d", n, r.blobs)
		}
		return err
	})
	return nil
}

func (r *faultRun) quickReads(args []string) error {
	n, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	var keys []string
	for _, k := range r.keys() {
		if !slices.Contains(r.possible(k), content{}) {
			keys = append(keys, k)
		}
	}
	var took []time.Duration
	start := time.Now()
	for range n {
		began := time.Now()
		if err := r.read(r.t.Context(), nil, keys[r.random.IntN(len(keys))]); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	r.t.Logf("    %s", distribution(took))
	return r.checkPercentile(took, start, 0.9, args[1])
}

// checkPercentile returns an error if the given percentile (share) of the durations exceeds limit.
// It adds three times the baseline latency and any stall since began to the limit, because a busy
// test machine is slow even without an injected fault.
func (r *faultRun) checkPercentile(all []time.Duration, began time.Time, share float64, limit string) error {
	most, err := time.ParseDuration(limit)
	if err != nil {
		return err
	}
	stood := r.stalls.Since(began)
	if at := percentile(all, share); at > most+3*r.baselineP99+stood {
		return fmt.Errorf("%v of a hundred took up to %v, usual is %v, the machine stood still for %v", 100*share, at, r.baselineP99, stood)
	}
	return nil
}

func percentile(all []time.Duration, share float64) time.Duration {
	slices.Sort(all)
	return all[int(share*float64(len(all)-1))]
}

func (r *faultRun) exits(args []string) error {
	var failed error
	err := r.each(args, func(n *harness.Node) {
		ctx, cancel := context.WithTimeout(r.t.Context(), faultResponseMax)
		defer cancel()
		if err := n.Wait(ctx); err == nil || ctx.Err() != nil {
			failed = fmt.Errorf("%s: %v", n.Name, err)
		}
		n.Kill() // the process has exited; this marks the node as dead
	})
	return errors.Join(err, failed)
}
