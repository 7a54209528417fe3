package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func newFormat(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "format", Short: "Manage the format level of the metadata",
		Long: "The format level determines which rules the coordinators apply and which versions of " +
			"minikv can open the metadata. New stores start at the newest level. An upgraded store reaches it " +
			"when all nodes have run the new version for seven days; see the setting format.raise.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	raise := &cobra.Command{
		Use: "raise", Short: "Raise the metadata to the newest format level after an upgrade", Args: noArgs,
		Long: "Raise the metadata to the newest format level while the store is running. This cannot be " +
			"undone: older versions of minikv can no longer open the metadata.\n\n" +
			"The command is refused while a coordinator is down, or while a node runs " +
			"an older version. Requires root credentials.",
	}
	runCall(e, raise, func(ctx context.Context, cl *client.Client, _ []string) (*ops.FormatAnswer, error) {
		return ops.Call(ctx, cl, ops.FormatRaise, &ops.None{}, nil)
	}, func(a *ops.FormatAnswer) error {
		text := fmt.Sprintf("raised the format level from %d to %d", a.From, a.Level)
		if a.From == a.Level {
			text = fmt.Sprintf("the format level is already %d, the newest", a.Level)
		}
		_, err := fmt.Fprintln(e.out, text)
		return err
	})
	c.AddCommand(raise)
	return c
}
