package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func newClock(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "clock", Short: "Show or set the trusted time for expiration and object lock",
		Long: "The store keeps a trusted time, which does not follow jumps of the wall clock. Lifecycle " +
			"expiration and object lock retention use it. These commands require root credentials; admin:ServerInfo allows those that change nothing.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	show := &cobra.Command{
		Use: "show", Short: "Show the leader's clock and the trusted time", Args: noArgs,
		Long: "Show the leader's clock and the trusted time.",
	}
	runCall(e, show, func(ctx context.Context, cl *client.Client, _ []string) (*ops.ClockAnswer, error) {
		return ops.Call(ctx, cl, ops.ClockShow, &ops.None{}, nil)
	}, e.printClock)
	accept := &cobra.Command{
		Use: "accept", Short: "Set the trusted time to the leader's clock", Args: noArgs,
		Example: "  minikv clock accept --yes",
		Long: "Set the trusted time to the leader's clock. Use this command when minikv status reports " +
			"that they differ and the clock is correct, for example after the store was off for more " +
			"than a week or ran with a clock that was ahead.\n\n" +
			"Moving the trusted time back only makes locks last longer. Moving it forward ends " +
			"retention periods and expires objects, so it requires --yes. In a cluster, the clocks of " +
			"most nodes must agree with the leader's.",
	}
	var q ops.ClockAcceptRequest
	accept.Flags().BoolVar(&q.Yes, "yes", false, "allow moving the trusted time forward")
	runCall(e, accept, func(ctx context.Context, cl *client.Client, _ []string) (*ops.ClockAnswer, error) {
		return ops.Call(ctx, cl, ops.ClockAccept, &q, nil)
	}, e.printClock)
	c.AddCommand(show, accept)
	return c
}

func (e *env) printClock(a *ops.ClockAnswer) error {
	trusted := "none yet"
	if !a.Trusted.IsZero() {
		trusted = a.Trusted.Format(time.RFC3339)
	}
	_, err := fmt.Fprintf(e.out, "leader's clock  %s\ntrusted time    %s\n", a.Leader.Format(time.RFC3339), trusted)
	if err == nil && a.Warning != "" {
		_, err = fmt.Fprintf(e.out, "note            %s\n", a.Warning)
	}
	return err
}
