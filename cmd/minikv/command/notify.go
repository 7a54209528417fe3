package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/bucketconfig"
	"minikv/internal/ops"
)

const notifyWorkerPrefix = bucketconfig.NotificationWorkers + "/"

func newNotify(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "notify", Short: "Show and test the targets of bucket notifications",
		Long: "Bucket notifications send S3 events to webhooks, SQS, NATS, Kafka and AMQP. The setting notify.targets or " +
			"the MINIO_NOTIFY_* variables define the targets. A bucket's rules are set with PutBucketNotificationConfiguration " +
			"or mc event add.\n\nA TARGET is a target's name, NAME:TYPE, or its ARN.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(newNotifyStatus(e), newNotifyTest(e), newNotifySkip(e))
	return c
}

// notifyStatus is the output of minikv notify status.
type notifyStatus struct {
	ops.NotifyTargetsAnswer
	Workers []ops.BucketWorker  `json:"workers"`
	Oldest  []ops.PendingChange `json:"oldest,omitempty"`
}

func readNotifyStatus(ctx context.Context, cl *client.Client, bucket string) (*notifyStatus, error) {
	targets, err := ops.Call(ctx, cl, ops.NotifyTargets, new(ops.None), nil)
	if err != nil {
		return nil, err
	}
	all, err := ops.Call(ctx, cl, ops.WorkerList, &ops.WorkerRequest{Bucket: bucket}, nil)
	if err != nil {
		return nil, err
	}
	return &notifyStatus{
		*targets,
		slices.DeleteFunc(all.Workers, func(w ops.BucketWorker) bool { return !strings.HasPrefix(w.Worker, notifyWorkerPrefix) }),
		slices.DeleteFunc(all.Oldest, func(c ops.PendingChange) bool { return !strings.HasPrefix(c.Worker, notifyWorkerPrefix) }),
	}, nil
}

func newNotifyStatus(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "status [BUCKET]", Aliases: []string{"ls"}, Short: "List the targets, and the lag of each bucket that uses one", Args: argsOf(0, 1),
		Long: "List the targets of all gateways with their ARNs. For each bucket and target, show the changes that are " +
			"not yet delivered, the age of the oldest, and why deliveries fail. Exits with 8 if deliveries fail, or " +
			"events were lost and nobody has acknowledged that.",
	}
	var status *notifyStatus
	c.PostRunE = func(*cobra.Command, []string) error {
		for _, w := range status.Workers {
			if w.Error != "" || w.Lost > 0 {
				return replicationError(fmt.Sprintf("not all events of %s reach %s", w.Bucket, strings.TrimPrefix(w.Worker, notifyWorkerPrefix)))
			}
		}
		return nil
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (_ *notifyStatus, err error) {
		status, err = readNotifyStatus(ctx, cl, argAt(args, 0))
		return status, err
	}, func(s *notifyStatus) error {
		var targets, workers [][]string
		for _, t := range s.Targets {
			targets = append(targets, []string{t.ID, t.Format, printable(t.Address), orDash(t.ARN), t.MinIOARN})
		}
		for _, w := range s.Workers {
			workers = append(workers, []string{
				w.Bucket, strings.TrimPrefix(w.Worker, notifyWorkerPrefix), orDash(w.Node), fmt.Sprint(w.LagChanges),
				(time.Duration(w.LagSeconds) * time.Second).String(), fmt.Sprint(w.Lost), fmt.Sprint(w.Skipped), orDash(printable(w.Error)),
			})
		}
		var out strings.Builder // writes to a Builder cannot fail
		if targets == nil {
			out.WriteString("no targets are defined; see the setting notify.targets\n")
		} else {
			_ = table(&out, "TARGET FORMAT ADDRESS ARN MINIO-ARN", targets)
		}
		out.WriteString("\n")
		if workers == nil {
			out.WriteString("no notification rules\n")
		} else {
			_ = table(&out, "BUCKET TARGET GATEWAY PENDING OLDEST LOST SKIPPED ERROR", workers)
			_ = printOldest(&out, "the oldest pending change is", s.Oldest)
		}
		for _, t := range s.Targets {
			if len(t.Gateways) < len(s.Gateways) {
				fmt.Fprintf(&out, "warning: only %s of the gateways %s define %s with the address %s; give all gateways the same targets\n",
					strings.Join(t.Gateways, ", "), strings.Join(s.Gateways, ", "), t.ID, printable(t.Address))
			}
		}
		for _, m := range s.Missing {
			fmt.Fprintf(&out, "warning: the targets of %s are unknown: %s\n", m.Node, printable(m.Reason))
		}
		_, err := fmt.Fprint(e.out, out.String())
		return err
	})
	return c
}

func newNotifyTest(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "test TARGET", Short: "Send a test event to a target from each gateway", Args: argsOf(1, 1),
		Long: "Send an s3:TestEvent from each gateway, and wait up to 4 seconds for the target's acknowledgement. " +
			"The exit code is 1 unless all gateways get one.",
	}
	var failed error
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.NotifyTestAnswer, error) {
		a, err := ops.Call(ctx, cl, ops.NotifyTest, &ops.NotifyTestRequest{Target: args[0]}, nil)
		if err == nil && slices.ContainsFunc(a.Results, func(r ops.NotifyTestResult) bool { return r.Error != "" }) {
			failed = fmt.Errorf("not every gateway could deliver the test event to %s", a.Target)
		}
		return a, err
	}, func(a *ops.NotifyTestAnswer) error {
		var rows [][]string
		for _, r := range a.Results {
			result := "delivered"
			if r.Error != "" {
				result = printable(r.Error)
			}
			rows = append(rows, []string{r.Gateway, fmt.Sprintf("%.1fms", r.DurationMs), result})
		}
		return table(e.out, "GATEWAY TIME RESULT", rows)
	})
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := run(cmd, args); err != nil {
			return err
		}
		return failed
	}
	return c
}

func newNotifySkip(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "skip BUCKET TARGET", Short: "Give up the oldest undelivered event of a bucket", Args: argsOf(2, 2),
		Long: "An event that a target always refuses is retried without end, and holds up later ones. This command gives " +
			"up the oldest undelivered change of a bucket for one target. It is not sent again, and counts as skipped.",
	}
	runSkip(e, c, findNotifyWorker, func(changes uint64) string { return fmt.Sprint("changes skipped: ", changes) })
	return c
}

func findNotifyWorker(ctx context.Context, cl *client.Client, bucket, target string) (string, error) {
	s, err := readNotifyStatus(ctx, cl, bucket)
	if err != nil {
		return "", err
	}
	id, err := s.usedTarget(target)
	if err != nil {
		return "", fmt.Errorf("bucket %s: %w", bucket, err)
	}
	return notifyWorkerPrefix + id, nil
}

// usedTarget returns the ID of the notification target that text names by ID, name or ARN. It
// searches the bucket's workers instead of the gateways' targets, because a target that is still in
// use may no longer be defined on any gateway.
func (s *notifyStatus) usedTarget(text string) (string, error) {
	var used, found []string
	for _, w := range s.Workers {
		id := strings.TrimPrefix(w.Worker, notifyWorkerPrefix)
		name, _, _ := strings.Cut(id, ":")
		used = append(used, id)
		isItsARN := strings.HasPrefix(text, "arn:") && (strings.HasSuffix(text, ":"+id) || strings.HasSuffix(text, ":"+name))
		if text == id || text == name || isItsARN {
			found = append(found, id)
		}
	}
	switch {
	case len(used) == 0:
		return "", errors.New("it has no notification rules")
	case len(found) != 1:
		return "", fmt.Errorf("%q does not name exactly one of its targets; use one of %s", text, strings.Join(used, ", "))
	}
	return found[0], nil
}
