package command

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func newOriginUpdate(e *env) *cobra.Command {
	var conn connection
	c := &cobra.Command{
		Use: "update", Short: "Bring in what MinIO wrote to its folder after the takeover", Args: noArgs,
		Example: "  minikv origin update\n  minikv origin update --yes",
		Long: "Bring in the objects, versions, tags, buckets and identities that MinIO wrote to its data folder after " +
			"minikv took it over. Stop MinIO first. The command shows its plan, and applies it only with --yes or after asking.\n\n" +
			"Keys that clients have changed, locked or deleted in minikv stay so, and a file that is gone deletes no object. " +
			"These differences are listed as kept.\n\n" +
			"Exits with 2 if it has only shown the plan, and with 8 if differences are kept without --accept-loss changes.",
	}
	e.addYesFlag(c, "applying the plan")
	accepted := addOriginLosses(c)
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		if err := e.consent(cmd.Context(), func() (loss, error) { return planUpdate(cmd.Context(), e, cl) }); err != nil {
			return err
		}
		e.interrupted = "repeat the command to resume"
		a, err := runUpdate(cmd.Context(), e, cl, &ops.OriginUpdateRequest{Apply: true, AcceptLoss: *accepted})
		if err != nil || a.Accepted {
			return err
		}
		return originLossError(fmt.Sprintf("%d differences are kept; to do without them, add --accept-loss changes", a.Kept))
	}
	return c
}

func planUpdate(ctx context.Context, e *env, cl *client.Client) (loss, error) {
	a, err := runUpdate(ctx, e, cl, new(ops.OriginUpdateRequest))
	if err != nil {
		return loss{}, err
	}
	return loss{count: uint64(a.Changes), text: "This is the plan, and nothing was changed."}, nil
}

func runUpdate(ctx context.Context, e *env, cl *client.Client, q *ops.OriginUpdateRequest) (*ops.OriginUpdated, error) {
	j := newJobPrinter(e)
	defer j.end()
	a, err := ops.Call(ctx, cl, ops.OriginUpdate, q, func(line json.RawMessage) error {
		var f ops.OriginFinding
		if err := json.Unmarshal(line, &f); err != nil {
			return err
		}
		fields := []string{f.Kind, printable(f.Name)}
		if f.Text != "" {
			fields = append(fields, printable(f.Text))
		}
		return j.print(f, "%s", strings.Join(fields, ": "))
	})
	if err != nil {
		return nil, err
	}
	outcome := "planned"
	if q.Apply {
		outcome = "applied"
	}
	return a, j.print(a, "%d changes %s, %d differences kept", a.Changes, outcome, a.Kept)
}
