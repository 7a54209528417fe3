package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// bucketCommand describes a subcommand of minikv replicate that takes either a bucket as its first
// argument or the flag --all.
type bucketCommand struct {
	allHelp string // describes the buckets that --all selects
	// extraArgs is the number of arguments after the bucket. check, if not nil, validates them before
	// any request is sent.
	extraArgs int
	check     func(args []string, all bool) error
	// buckets returns the buckets that --all selects.
	buckets func(context.Context, *client.Client) ([]string, error)
	// run does the work for one bucket. With --all, it is called concurrently.
	run func(context.Context, *bucketRun) error
	// runTogether, if not nil, gets all buckets at once. It returns those that it leaves to run, also
	// together with an error.
	runTogether func(ctx context.Context, cl *client.Client, j *jobPrinter, buckets []string, all bool) ([]string, error)
}

// parallelBuckets is the number of buckets that --all processes concurrently. It is below a
// gateway's limit on concurrent admin operations, to leave room for other clients.
const parallelBuckets = 24

func (b bucketCommand) add(e *env, c *cobra.Command) {
	var conn connection
	conn.add(c, e)
	all := c.Flags().Bool("all", false, "in place of BUCKET: "+b.allHelp+", in parallel; exits with 8 if it fails for some of them")
	c.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case *all && len(args) > b.extraArgs:
			return usagef("name either a bucket or use --all")
		case *all:
			return argsOf(b.extraArgs, b.extraArgs)(cmd, args)
		}
		return argsOf(b.extraArgs+1, b.extraArgs+1)(cmd, args)
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err == nil && b.check != nil {
			err = b.check(args[len(args)-b.extraArgs:], *all)
		}
		if err != nil {
			return err
		}
		j := newJobPrinter(e)
		defer j.end()
		buckets, err := b.selected(cmd.Context(), cl, args, *all)
		if err != nil {
			return err
		}
		if b.runTogether != nil {
			buckets, err = b.runTogether(cmd.Context(), cl, j, buckets, *all)
		}
		eachErr := b.runEach(cmd.Context(), cl, j, buckets, *all)
		return cmp.Or(err, eachErr)
	}
}

func (b bucketCommand) runEach(ctx context.Context, cl *client.Client, j *jobPrinter, buckets []string, all bool) error {
	switch {
	case len(buckets) == 0:
		return nil
	case all:
		return b.runAll(ctx, cl, j, buckets)
	}
	return b.run(ctx, &bucketRun{client: cl, bucket: buckets[0], job: j, printing: new(sync.Mutex)})
}

// selected returns the buckets that the command line selects, which are at least one.
func (b bucketCommand) selected(ctx context.Context, cl *client.Client, args []string, all bool) ([]string, error) {
	if !all {
		return args[:1], nil
	}
	buckets, err := b.buckets(ctx, cl)
	if err == nil && len(buckets) == 0 {
		err = replicationError("nothing was done: --all means " + b.allHelp + ", and there are none")
	}
	return buckets, err
}

// allSummary is the last line of the output of a command with --all.
type allSummary struct {
	Buckets   int             `json:"buckets"`
	Succeeded int             `json:"succeeded"`
	Failed    []bucketFailure `json:"failed"`
}

type bucketFailure struct {
	Bucket string `json:"bucket"`
	Error  string `json:"error"`
}

func (b bucketCommand) runAll(ctx context.Context, cl *client.Client, j *jobPrinter, buckets []string) error {
	summary := allSummary{Buckets: len(buckets), Failed: []bucketFailure{}}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(parallelBuckets)
	for _, bucket := range buckets {
		group.Go(func() error {
			err := retryWhileBusy(ctx, func() error {
				return b.run(ctx, &bucketRun{client: cl, bucket: bucket, job: j, printing: &mu, oneOfMany: true})
			})
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				summary.Succeeded++
			} else {
				summary.Failed = append(summary.Failed, bucketFailure{bucket, errs.Plain(err)})
			}
			done := int64(summary.Succeeded + len(summary.Failed))
			j.line.Show(progress.State{What: "working", Done: done, Total: int64(len(buckets)), Unit: "buckets"})
			return nil
		})
	}
	_ = group.Wait() // the errors are collected in summary
	slices.SortFunc(summary.Failed, func(a, b bucketFailure) int { return strings.Compare(a.Bucket, b.Bucket) })
	var text strings.Builder
	for _, f := range summary.Failed {
		fmt.Fprintf(&text, "failed: %s: %s\n", f.Bucket, f.Error)
	}
	err := j.print(summary, "%sbuckets: %d, succeeded: %d, failed: %d", text.String(), summary.Buckets, summary.Succeeded, len(summary.Failed))
	if err = cmp.Or(ctx.Err(), err); err == nil && len(summary.Failed) > 0 {
		err = replicationError(fmt.Sprintf("the command failed for %d of %d buckets", len(summary.Failed), summary.Buckets))
	}
	return err
}

// retryWhileBusy calls work, and retries it for up to a minute while the gateway rejects it with
// SlowDown.
func retryWhileBusy(ctx context.Context, work func() error) error {
	for late := time.Now().Add(time.Minute); ; {
		err := work()
		refusal, ok := errors.AsType[*client.Error](err)
		busy := ok && refusal.Code == "SlowDown"
		if !busy || time.Now().After(late) {
			return err
		}
		throttle.NoteRetry(ctx, err)
		if throttle.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}

// replicatedBuckets returns a function that lists the buckets that have a replication for which
// selected returns true.
func replicatedBuckets(selected func(*ops.Replication) bool) func(context.Context, *client.Client) ([]string, error) {
	return func(ctx context.Context, cl *client.Client) (names []string, err error) {
		a, err := ops.Call(ctx, cl, ops.ReplicateStatus, new(ops.ReplicationScope), nil)
		if err != nil {
			return nil, err
		}
		for _, r := range a.Replications {
			if selected(&r) {
				names = append(names, r.Bucket)
			}
		}
		return slices.Compact(names), nil
	}
}

// bucketRun is the state of a bucketCommand while it works on one bucket.
type bucketRun struct {
	client    *client.Client
	bucket    string
	oneOfMany bool // --all is set, so the output must name the bucket

	job      *jobPrinter
	printing *sync.Mutex
}

func (b *bucketRun) show(s progress.State) {
	if !b.oneOfMany {
		b.job.line.Show(s)
	}
}

// printItem prints a line about one key. With --all, the bucket is its first column.
func (b *bucketRun) printItem(item any, format string, args ...any) error {
	line := fmt.Sprintf(format, args...)
	if b.oneOfMany {
		line, item = b.bucket+"\t"+line, map[string]any{"bucket": b.bucket, "item": item}
	}
	return b.print(item, line)
}

// printResult prints the outcome for the bucket.
func (b *bucketRun) printResult(result any, lines ...string) error {
	if b.oneOfMany {
		for i, line := range lines {
			if !strings.HasPrefix(line, b.bucket+": ") && !strings.HasPrefix(line, b.bucket+" is ") {
				lines[i] = b.bucket + ": " + line
			}
		}
		result = map[string]any{"bucket": b.bucket, "result": result}
	}
	return b.print(result, strings.Join(lines, "\n"))
}

func (b *bucketRun) print(v any, text string) error {
	b.printing.Lock()
	defer b.printing.Unlock()
	return b.job.print(v, "%s", text)
}
