package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func addRequestFilter(c *cobra.Command, f *ops.RequestFilter) {
	c.Flags().StringVar(&f.Bucket, "bucket", "", "only requests for this bucket")
	c.Flags().StringVar(&f.Prefix, "prefix", "", "only requests for keys with this prefix")
	c.Flags().StringVar(&f.Caller, "caller", "", "only requests of this user, role, ARN or access key, or of root or anonymous")
	c.Flags().StringVar(&f.Operation, "operation", "", "only this operation, such as PutObject or s3.PutObject")
	c.Flags().StringVar(&f.Node, "node", "", "only requests to this gateway")
}

func newTrace(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "trace", Short: "Show the requests of all gateways as they end", Args: noArgs,
		Example: "  minikv trace --errors\n  minikv trace --bucket photos --caller ann --slower 500ms",
		Long: "Print a line for each request to any gateway until Ctrl-C: start time in UTC, gateway, status, operation, " +
			"resource, caller, client address, duration, sizes and request ID. The line of a denied request " +
			"names the policy and statement that denied it. Headers, query strings and bodies are never shown.\n\n" +
			"The trace begins with the last 200 requests that failed or took at least a second. Requires root " +
			"credentials or admin:ServerTrace; only root sees the requests of other accounts.\n\n" +
			"Gateways that do not answer and lines that were dropped are reported on standard error, and the " +
			"command then exits with 8.",
	}
	var q ops.TraceRequest
	var slower time.Duration
	addRequestFilter(c, &q.RequestFilter)
	c.Flags().BoolVar(&q.Errors, "errors", false, "only requests that failed")
	c.Flags().DurationVar(&slower, "slower", 0, "only requests that took at least this long")
	c.Flags().BoolVar(&q.Probes, "probes", false, "include health checks and metrics scrapes")
	c.Flags().BoolVar(&q.NoRecent, "no-recent", false, "do not begin with the recent failed and slow requests")
	noFollow := c.Flags().Bool("no-follow", false, "exit after the recent failed and slow requests")
	runClient(e, c, func(ctx context.Context, cl *client.Client, _ []string) error {
		switch q.SlowerMs = float64(slower) / float64(time.Millisecond); {
		case slower < 0:
			return usagef("--slower: %s is negative; use a duration such as 500ms", slower)
		case q.NoRecent && *noFollow:
			return usagef("--no-recent and --no-follow together leave nothing to show; use only one")
		}
		q.Follow = !*noFollow
		state := streamState{e: e}
		_, err := ops.Call(ctx, cl, ops.Trace, &q, func(event json.RawMessage) (err error) {
			var ev ops.TraceEvent
			if err := json.Unmarshal(event, &ev); err != nil {
				return err
			}
			state.report(ev.Nodes, ev.Dropped)
			if ev.Request != nil && e.json {
				err = printJSON(e.out, ev.Request)
			} else if ev.Request != nil {
				_, err = fmt.Fprintln(e.out, traceLine(ev.Request))
			}
			return err
		})
		return state.end(ctx, err)
	})
	return c
}

func traceLine(r *ops.TracedRequest) string {
	parts := []string{
		r.Time.UTC().Format(millisLayout), r.Node, fmt.Sprintf("%03d", r.Status),
		r.API + "." + r.Operation, resourceText(r), callerText(r.Caller),
		printable(r.Client), millisText(r.DurationMs), "in " + bytesText(uint64(r.BytesIn)), "out " + bytesText(uint64(r.BytesOut)), r.RequestID,
	}
	if r.TraceID != "" {
		parts = append(parts, "trace "+r.TraceID)
	}
	if r.Aborted {
		parts = append(parts, "aborted")
	}
	if r.Denied != nil {
		parts = append(parts, cmp.Or(r.Code, "AccessDenied")+": "+printable(r.Denied.Text))
	} else if r.Code != "" {
		parts = append(parts, strings.TrimSuffix(r.Code+": "+printable(r.Message), ": "))
	}
	if r.Caller == "" && r.AccessKey != "" {
		parts = append(parts, "access key "+printable(r.AccessKey))
	}
	return strings.Join(parts, "  ")
}

func resourceText(r *ops.TracedRequest) string {
	if r.Key != "" {
		return printable(r.Bucket + "/" + r.Key)
	}
	return orDash(printable(cmp.Or(r.Bucket, r.Path)))
}

// callerText shortens an ARN to ACCOUNT/NAME.
func callerText(arn string) string {
	if parts := strings.SplitN(arn, ":", 6); len(parts) == 6 {
		return printable(parts[4] + "/" + ops.CallerName(arn))
	}
	return orDash(printable(arn))
}
