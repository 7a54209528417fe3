//go:build e2e

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// This file implements the script steps for full disks and shard moves.

const bigPrefix, bigSize = "zbig", 4 << 20

func (r *faultRun) newBig() (string, content) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seq++
	return fmt.Sprintf("%s%06d", bigPrefix, r.seq), content{r.seq, bigSize}
}

func (r *faultRun) putBig() error {
	key, v := r.newBig()
	return r.store(r.t.Context(), key, v)
}

func (r *faultRun) dropBig() error {
	for _, key := range r.keys() {
		if p := r.possible(key); strings.HasPrefix(key, bigPrefix) && p[0] != (content{}) {
			return r.remove(r.t.Context(), key)
		}
	}
	return errors.New("no big object is left")
}

// fillMax is the number of big objects after which the disks must be full. fillUnanswered is how
// many of those puts may time out or fail with a 5xx, as happens on a busy machine.
const fillMax, fillUnanswered = 600, 10

func (r *faultRun) fill([]string) error {
	unanswered := 0
	for n := range fillMax {
		key, v := r.newBig()
		r.mayContain(key, v)
		ctx, cancel := context.WithTimeout(r.t.Context(), faultResponseMax)
		err := r.put(ctx, r.next(), key, v)
		cancel()
		if st, code := harness.Status(err); st == http.StatusInsufficientStorage {
			r.setContent(key, content{})
			r.t.Logf("    %d objects fit: %s", n, code)
			return nil
		}
		if st, _ := harness.Status(err); err != nil && (st == 0 || st >= 500) && unanswered < fillUnanswered {
			unanswered++
			r.t.Logf("    %v", err)
			continue
		}
		if err != nil {
			return err
		}
		r.setContent(key, v)
	}
	return fmt.Errorf("%d objects of %d bytes fit", fillMax, bigSize)
}

// full checks that both the S3 and the REST API respond to a put with 507. A few puts may still
// succeed first, because a full volume reclaims the space of failed writes.
func (r *faultRun) full([]string) error {
	g := r.f.Gateways()[0]
	key, v := r.newBig()
	harness.Eventually(r.t, faultResponseMax, "full", func() error {
		r.mayContain(key, v)
		err := r.put(r.t.Context(), r.clients[g], key, v)
		if err == nil {
			r.setContent(key, v)
			key, v = r.newBig()
			return errors.New("one more fits")
		}
		st, code := harness.Status(err)
		if st == http.StatusServiceUnavailable { // there is no leader at the moment
			return errors.New(code)
		}
		if st != http.StatusInsufficientStorage || code != "InsufficientStorage" {
			r.t.Fatalf("S3 answers %d %s", st, code)
		}
		r.setContent(key, content{})
		return nil
	})
	return r.fullREST(g, v)
}

func (r *faultRun) fullREST(g *harness.Node, v content) error {
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodPut, g.REST+"/full", bytes.NewReader(v.bytes()))
	if err != nil {
		return err
	}
	req.SetBasicAuth(harness.RootUser, harness.RootPassword)
	var resp *http.Response
	harness.Eventually(r.t, faultResponseMax, "full", func() error {
		if req.Body, err = req.GetBody(); err != nil {
			return err
		}
		if resp, err = g.HTTPClient().Do(req); err != nil {
			return err
		}
		_ = resp.Body.Close()
		if resp.StatusCode == http.StatusServiceUnavailable || resp.StatusCode == http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
	if resp.StatusCode != http.StatusInsufficientStorage {
		return fmt.Errorf("REST answers %d", resp.StatusCode)
	}
	return nil
}

func (r *faultRun) missing([]string) error {
	harness.AwaitStatus(r.t, r.f.Gateways()[0], "a replica is missing", func(st harness.ClusterStatus) bool { return st.UnderReplicated > 0 })
	return nil
}

func (r *faultRun) spread([]string) error {
	harness.Rebalance(r.t, r.f.Gateways()[0], "rebalance/start", ops.None{})
	return nil
}

func (r *faultRun) drain(args []string) error {
	return r.each(args, func(n *harness.Node) {
		harness.Eventually(r.t, faultResponseMax, "drain", func() error {
			var a ops.NodeListAnswer
			return r.f.Gateways()[0].Operate("node/drain", ops.NodeRequest{Node: n.Name}, &a)
		})
	})
}

func (r *faultRun) moved([]string) error {
	g := r.f.Gateways()[0]
	began := time.Now()
	harness.AwaitVolumes(r.t, g, "the moves are done", func(all map[string]ops.NodeVolume) bool {
		for _, v := range all {
			if (v.State != "in" || v.Health != "up") && v.Shards > 0 {
				return false
			}
		}
		return harness.Rebalance(r.t, g, "rebalance/status", ops.None{}).State == "idle"
	})
	r.t.Logf("    after %v", time.Since(began).Round(time.Millisecond))
	return nil
}

// replicate sets the replication factor. It retries until the call succeeds, which is safe because
// the operation is idempotent.
func (r *faultRun) replicate(args []string) error {
	n, err := strconv.ParseUint(args[0], 10, 32)
	if err != nil {
		return err
	}
	harness.Eventually(r.t, faultResponseMax, "set-replication", func() error {
		var a ops.PoolListAnswer
		return r.f.Gateways()[0].Operate("pool/set-replication", ops.PoolReplicationRequest{Replication: uint32(n), Yes: true}, &a)
	})
	return nil
}

func (r *faultRun) replicated([]string) error {
	harness.AwaitPool(r.t, r.f.Gateways()[0], "as many replicas as are asked for", func(p ops.Pool) bool { return harness.SteadyAt(p.Replication)(p) })
	return nil
}
