package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/cmd/minikv/bench"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const (
	replicationClients = 16
	highestRateFor     = 3 * time.Second
)

// replicationLag measures, for each size, a store's highest rate of PUTs. It then writes at half
// that rate while the bucket is replicated to a second store, and prints the lag.
func replicationLag(ctx context.Context, of spec, dir, sizes string, length time.Duration) error {
	printHeader(os.Stdout, "Replication", "Size", "Highest rate", "Rate with replication", "Highest lag", "Caught up after",
		"CPU µs alone", "CPU µs with replication", "CPU µs of the remote")
	for size := range strings.SplitSeq(sizes, ",") {
		if err := replicateAtHalfRate(ctx, of, filepath.Join(dir, "replication-"+size), size, length); err != nil {
			return err
		}
	}
	return nil
}

func replicateAtHalfRate(ctx context.Context, of spec, dir, size string, length time.Duration) error {
	defer func() { _ = os.RemoveAll(dir) }()
	of.flags = append([]string{"--reach.allow", "127.0.0.1/32"}, of.flags...)
	source, remote := &store{spec: of, dir: filepath.Join(dir, "source")}, &store{spec: of, dir: filepath.Join(dir, "remote")}
	for _, s := range []*store{source, remote} {
		defer s.stop(os.Kill)
		if err := s.start(ctx, 1); err != nil {
			return err
		}
	}
	put := row{op: bench.Put, size: size, clients: replicationClients}
	alone, err := source.putAt(ctx, put, 0, highestRateFor, func() error { return nil })
	if err != nil {
		return err
	}
	covered := fmt.Sprintf("minikv/bench-%d/", source.prefixes+1)
	if err := source.command(ctx, "replicate", "add", covered, remote.s3[0], "--remote-access-key", accessKey, "--remote-secret-key", secretKey); err != nil {
		return err
	}
	wait := func() error { return source.command(ctx, "replicate", "wait", "minikv") }
	if err := wait(); err != nil {
		return err
	}
	remoteBefore, err := remote.cpu()
	if err != nil {
		return err
	}
	var lag float64
	var caughtUp time.Duration
	watching, stop := context.WithCancel(ctx)
	defer stop()
	var watcher errgroup.Group
	watcher.Go(func() error { return source.highestLag(watching, &lag) })
	half, err := source.putAt(ctx, put, alone.rate()/2, length, func() error {
		defer func(ended time.Time) { caughtUp = time.Since(ended) }(time.Now())
		return wait()
	})
	stop()
	if err != nil {
		return err
	}
	if err := watcher.Wait(); err != nil {
		return err
	}
	remoteAfter, err := remote.cpu()
	if err == nil {
		err = source.command(ctx, "replicate", "verify", "minikv")
	}
	if err != nil {
		return err
	}
	printRow(os.Stdout, size, formatNumber(alone.rate()), formatNumber(half.rate()), fmt.Sprintf("%.1f s", lag), fmt.Sprintf("%.1f s", caughtUp.Seconds()),
		formatNumber(alone.cpuMicros()), formatNumber(half.cpuMicros()), formatNumber(float64((remoteAfter-remoteBefore).Microseconds())/half.operations))
	return nil
}

// putAt writes new keys at the given rate, or as fast as possible if rate is 0. It then calls
// after, and includes the store's CPU time during that call in the result.
func (s *store) putAt(ctx context.Context, r row, rate float64, length time.Duration, after func() error) (turn, error) {
	session, err := s.session(ctx, r, 0)
	if err != nil {
		return turn{}, err
	}
	defer session.Close()
	before, err := s.cpu()
	if err != nil {
		return turn{}, err
	}
	session.SetRate(rate)
	got, err := session.Turn(ctx, r.op, length, 0)
	if err == nil {
		err = after()
	}
	if err == nil {
		err = s.catchUp(ctx)
	}
	if err != nil {
		return turn{}, err
	}
	cpuAfter, err := s.cpu()
	return turn{operations: float64(got.Requests), seconds: got.Seconds, cpu: (cpuAfter - before).Seconds()}, err
}

// highestLag samples the store's replication lag until ctx is done, and keeps the maximum in
// seconds.
func (s *store) highestLag(ctx context.Context, seconds *float64) error {
	for throttle.Sleep(ctx, 250*time.Millisecond) == nil {
		text, err := get(context.WithoutCancel(ctx), s.rest[0], "/admin/v1/"+ops.ReplicateStatus.Name)
		var a ops.ReplicationAnswer
		if err == nil {
			err = json.Unmarshal(text, &a)
		}
		if err != nil {
			return err
		}
		for _, r := range a.Replications {
			*seconds = max(*seconds, r.LagSeconds)
		}
	}
	return nil
}

// command runs a minikv command against the store, using the store's own binary.
func (s *store) command(ctx context.Context, args ...string) error {
	_, err := s.output(ctx, args...)
	return err
}

// output is like command, and returns what the command has printed.
func (s *store) output(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, s.bin, args...)
	cmd.Env = []string{"HOME=" + s.dir, "MINIKV_ENDPOINT=" + s.rest[0], "MINIKV_ACCESS_KEY=" + accessKey, "MINIKV_SECRET_KEY=" + secretKey}
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("minikv %s %s: %w: %s", args[0], args[1], err, out)
	}
	return out, err
}
