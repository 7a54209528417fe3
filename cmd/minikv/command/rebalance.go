package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/internal/units"
)

func newRebalance(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "rebalance", Short: "Spread shards across volumes and control shard moves",
		Long: "Control the moves of shards between volumes. Shards move off drained and lost volumes " +
			"automatically. Unless rebalance.auto is false, they also move to new volumes, and from " +
			"fuller volumes to emptier ones. minikv rebalance start does that at once. The commands " +
			"that change something require root credentials.\n\n" +
			"The state is planning, rebalancing, moving (off drained or lost volumes), paused or idle. " +
			"The percentage counts the bytes and the moves of the current work, and restarts when the leader changes. " +
			"Blocked moves cannot start or finish; a note gives the cause.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var limit ops.RebalanceLimitRequest
	none := func(op ops.Op[ops.None, ops.RebalanceAnswer]) rebalanceCall {
		return func(ctx context.Context, cl *client.Client, _ []string) (*ops.RebalanceAnswer, error) {
			return ops.Call(ctx, cl, op, &ops.None{}, nil)
		}
	}
	var wait bool
	startMoves := func(ctx context.Context, cl *client.Client, _ []string) (*ops.RebalanceAnswer, error) {
		a, err := ops.Call(ctx, cl, ops.RebalanceStart, &ops.None{}, nil)
		if err == nil && wait {
			return callAfterMoves(ctx, e, cl, "rebalancing", ops.RebalanceStatus)
		}
		return a, err
	}
	setLimit := func(ctx context.Context, cl *client.Client, args []string) (*ops.RebalanceAnswer, error) {
		n, err := units.ParseSize(args[0])
		if err != nil {
			return nil, usagef("%w; allowed: 0, or a size such as 64MiB", err)
		}
		limit.BytesPerSecond = uint64(n)
		return ops.Call(ctx, cl, ops.RebalanceLimit, &limit, nil)
	}
	start := rebalanceCommand(e, "start", "Even out the volumes now", startMoves)
	start.Flags().BoolVar(&wait, "wait", false, waitHelp)
	c.AddCommand(
		start,
		newRebalancePlan(e),
		rebalanceCommand(e, "pause", "Pause all moves, including those off drained and lost volumes", none(ops.RebalancePause)),
		rebalanceCommand(e, "resume", "Resume paused moves", none(ops.RebalanceResume)),
		rebalanceCommand(e, "status", "Show the progress of shard moves", none(ops.RebalanceStatus)),
		rebalanceCommand(e, "limit BYTES", "Limit all moves to BYTES per second, such as 64MiB (0: the default)", setLimit),
	)
	return c
}

type rebalanceCall func(ctx context.Context, cl *client.Client, args []string) (*ops.RebalanceAnswer, error)

func rebalanceCommand(e *env, use, short string, do rebalanceCall) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: short + ".", Args: noArgs}
	if strings.HasSuffix(use, " BYTES") {
		c.Args = oneArg("number of bytes")
	}
	runCall(e, c, do, func(a *ops.RebalanceAnswer) error { return printRebalance(e, a) })
	return c
}

func printRebalance(e *env, a *ops.RebalanceAnswer) error {
	eta := "-"
	if a.ETASeconds > 0 {
		eta = (time.Duration(a.ETASeconds) * time.Second).String()
	}
	w := e.out
	fmt.Fprintf(w, "state      %s\n", a.State)
	blocked := ""
	if a.Blocked > 0 {
		blocked = fmt.Sprintf(", %d blocked", a.Blocked)
	}
	fmt.Fprintf(w, "progress   %.1f%%, %d shards moving, %d planned%s, %d moved\n", a.Percent, a.Moving, a.Planned, blocked, a.Moved)
	fmt.Fprintf(w, "copied     %s, %s left, %s/s of at most %s/s, ETA %s\n", bytesText(uint64(a.CopiedBytes)), bytesText(uint64(a.RemainingBytes)),
		bytesText(uint64(a.BytesPerSecond)), bytesText(a.LimitBytes), eta)
	for _, r := range a.Reasons {
		fmt.Fprintf(w, "reason     %d moves because %s\n", r.Moves, r.Detail)
	}
	for _, note := range a.Notes {
		fmt.Fprintf(w, "note       %s\n", note)
	}
	var rows [][]string
	for _, s := range a.Shards {
		rows = append(rows, []string{
			layout.Name(s.Shard), fmt.Sprint(s.Leaving), fmt.Sprint(s.Joining), bytesText(uint64(s.Bytes)), bytesText(uint64(s.TotalBytes)), s.Phase,
			orDash(s.Detail),
		})
	}
	return tableIfAny(w, "SHARD FROM TO COPIED BYTES PHASE REASON", rows)
}

func newRebalancePlan(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "plan", Short: "Show the moves that would even out the volumes",
		Long: "Show the shard moves that minikv rebalance start would make, with their size and reason, " +
			"and the data of each volume before and after them. The command moves nothing. The leader " +
			"plans again after each move, so the moves that run can differ in detail.",
		Args: noArgs,
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (*ops.RebalancePlanAnswer, error) {
		return ops.Call(ctx, cl, ops.RebalancePlan, &ops.None{}, nil)
	}, func(a *ops.RebalancePlanAnswer) error { return printRebalancePlan(e.out, a) })
	return c
}

func printRebalancePlan(w io.Writer, a *ops.RebalancePlanAnswer) error {
	if len(a.Moves) == 0 {
		fmt.Fprintln(w, "plan       no moves")
	} else {
		fmt.Fprintf(w, "plan       %d moves, %s to copy, about %s at the bandwidth limit\n", len(a.Moves), bytesText(uint64(a.Bytes)), durationText(a.ETASeconds))
	}
	for _, note := range a.Notes {
		fmt.Fprintf(w, "note       %s\n", note)
	}
	var volumes, moves [][]string
	for _, v := range a.Volumes {
		volumes = append(volumes, []string{
			number(v.Volume), v.Node, fmt.Sprintf("%.0f%%", v.DiskPercent), fmt.Sprint(v.Shards), fmt.Sprint(v.PlannedShards),
			bytesText(uint64(v.Bytes)), bytesText(uint64(v.PlannedBytes)),
		})
	}
	for _, m := range a.Moves {
		moves = append(moves, []string{layout.Name(m.Shard), fmt.Sprint(m.Leaving), fmt.Sprint(m.Joining), bytesText(uint64(m.Bytes)), m.Detail})
	}
	if err := tableIfAny(w, "VOLUME NODE DISK SHARDS SHARDS-AFTER BYTES BYTES-AFTER", volumes); err != nil {
		return err
	}
	return tableIfAny(w, "SHARD FROM TO BYTES REASON", moves)
}

// tableIfAny prints an empty line and a table. It prints nothing if there are no rows.
func tableIfAny(w io.Writer, head string, rows [][]string) error {
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, head, rows)
}

// printMoves prints the lines of minikv status about shard moves, if there are any.
func printMoves(w io.Writer, a *ops.RebalanceAnswer) {
	if a == nil || a.State == "idle" {
		return
	}
	parts := []string{a.State, fmt.Sprintf("%.1f%%", a.Percent), fmt.Sprintf("%d shards moving, %d planned", a.Moving, a.Planned)}
	if a.Blocked > 0 {
		parts = append(parts, fmt.Sprintf("%d blocked", a.Blocked))
	}
	if a.ETASeconds > 0 {
		parts = append(parts, fmt.Sprintf("%s and about %s left", bytesText(uint64(a.RemainingBytes)), durationText(a.ETASeconds)))
	}
	fmt.Fprintf(w, "moves    %s\n", strings.Join(parts, ", "))
	for _, r := range a.Reasons {
		fmt.Fprintf(w, "         %d because %s\n", r.Moves, r.Detail)
	}
}
