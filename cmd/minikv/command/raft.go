package command

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func newRaft(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "raft", Short: "Manage the Raft group of coordinators",
		Long: "Manage the Raft group of coordinators. These commands require root credentials; admin:ServerInfo allows those that change nothing.\n\n" +
			"A MEMBER is a node name, a node address, or an incarnation ID as shown by minikv raft list " +
			"(the first 8 digits are enough).",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(newRaftList(e), newRaftAdd(e), newRaftRemove(e), newRaftTransfer(e), newRaftAccept(e))
	return c
}

func newRaftAccept(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "accept", Short: "Accept fewer than three voters", Args: noArgs,
		Long: "Accept the present number of voters in a cluster of three nodes or more, although the loss of one stops " +
			"the cluster. The status reports them again if they become fewer, or after there have been three.",
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (*ops.RaftMembers, error) {
		return ops.Call(ctx, cl, ops.RaftAccept, &ops.None{}, nil)
	}, func(m *ops.RaftMembers) error { return printMembers(e, m) })
	return c
}

// oneArg accepts exactly one non-empty argument. name describes the argument in the error message.
func oneArg(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 1 || args[0] == "" {
			return usagef("%s takes one %s; see %s --help", cmd.CommandPath(), name, cmd.CommandPath())
		}
		return nil
	}
}

func newRaftList(e *env) *cobra.Command {
	var conn connection
	c := &cobra.Command{Use: "list", Short: "List the coordinators", Args: noArgs}
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		m, err := ops.Call(cmd.Context(), cl, ops.RaftList, &ops.None{}, nil)
		if err != nil {
			return err
		}
		return printMembers(e, m)
	}
	return c
}

func printMembers(e *env, m *ops.RaftMembers) error {
	if e.json {
		return printJSON(e.out, m)
	}
	var rows [][]string
	for _, r := range m.Members {
		role := "non-voter"
		switch {
		case r.Leader:
			role = "leader"
		case r.Voter:
			role = "voter"
		}
		rows = append(rows, []string{
			r.Node,
			role,
			upText(r.Up),
			number(r.Applied),
			number(r.Behind),
			orDash(r.Address),
			orDash(r.RaftAddress),
			r.Incarnation,
			lagText(r.Lag, r.Up),
			delayText(r.RoundTrip),
			delayText(r.Sync),
		})
	}
	return table(e.out, "NODE ROLE STATE APPLIED BEHIND ADDRESS RAFT INCARNATION LAG ROUND-TRIP LOG-SYNC", rows)
}

func newRaftAdd(e *env) *cobra.Command {
	var (
		conn connection
		wait time.Duration
	)
	c := &cobra.Command{
		Use: "add HOST:PORT", Short: "Add a coordinator by its RPC address", Args: oneArg("address"),
		Example: "  minikv raft add n4.example:5001",
		Long: "Add a running coordinator to the Raft group by the RPC address of its node. It joins as a " +
			"non-voter and becomes a voter once it has caught up with the log. The command waits for " +
			"that.",
	}
	conn.add(c, e)
	c.Flags().DurationVar(&wait, "wait", 2*time.Minute, "how long to wait for the coordinator to become a voter; 0 does not wait")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		m, err := ops.Call(cmd.Context(), cl, ops.RaftAdd, &ops.RaftAddRequest{Address: args[0]}, nil)
		if err != nil {
			return err
		}
		if wait > 0 {
			if m, err = awaitVote(cmd.Context(), cl, args[0], wait); err != nil {
				return err
			}
		}
		return printMembers(e, m)
	}
	return c
}

// awaitVote polls the members of the Raft group until the member at addr is a voter, or until the
// timeout most has passed.
func awaitVote(ctx context.Context, cl *client.Client, addr string, most time.Duration) (*ops.RaftMembers, error) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		m, err := ops.Call(ctx, cl, ops.RaftList, &ops.None{}, nil)
		if err == nil {
			for _, r := range m.Members {
				if r.Address == addr && r.Voter {
					return m, nil
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("%s was added but is not a voter yet after %v; it becomes one when it has caught up (see minikv raft list)", addr, most)
		}
	}
}

func newRaftRemove(e *env) *cobra.Command {
	var conn connection
	c := &cobra.Command{
		Use: "remove MEMBER", Short: "Remove a coordinator from the Raft group", Args: oneArg("member"),
		Long: "Remove a coordinator from the Raft group, whether it is running or not. If it is the " +
			"leader, it transfers leadership first. The command is refused if the remaining reachable " +
			"voters would not form a majority.",
	}
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		m, err := ops.Call(cmd.Context(), cl, ops.RaftRemove, &ops.RaftRemoveRequest{Member: args[0]}, nil)
		// The node exists but has no coordinator in the group, for example because minikv node remove has
		// already removed it. That is not an error.
		if exitCode(err) == ExitNotFound && nodeNamed(cmd.Context(), cl, args[0]) != nil {
			fmt.Fprintf(e.err, "minikv: no coordinator of %s is in the group\n", args[0])
			m, err = ops.Call(cmd.Context(), cl, ops.RaftList, &ops.None{}, nil)
		}
		if err != nil {
			return err
		}
		warnOfFewVoters(e, m)
		return printMembers(e, m)
	}
	return c
}

func newRaftTransfer(e *env) *cobra.Command {
	var conn connection
	c := &cobra.Command{
		Use: "transfer [MEMBER]", Short: "Transfer leadership to another coordinator",
		Long: "Transfer Raft leadership to MEMBER, or by default to the most up-to-date voter. The " +
			"command first waits up to 15 seconds for MEMBER to catch up with the Raft log, and fails " +
			"unless MEMBER becomes the leader. Writes pause during the transfer: " +
			"usually for a moment, and for about 10 seconds if the target stops responding just then.",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usagef("%s takes at most one member", cmd.CommandPath())
			}
			return nil
		},
	}
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		a, err := ops.Call(cmd.Context(), cl, ops.RaftTransfer, &ops.RaftTransferRequest{Member: cmp.Or(args...)}, nil)
		if err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, a)
		}
		_, err = fmt.Fprintf(e.out, "%s is the leader since term %d\n", a.Leader, a.Term)
		return err
	}
	return c
}
