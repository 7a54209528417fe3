package command

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func newPool(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "pool", Short: "Show and change the replication factor",
		Long: "A pool is a set of shards with one replication factor. A store has a single pool, number " +
			"0. These commands require root credentials; admin:ServerInfo allows those that change nothing.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	list := &cobra.Command{
		Use: "list", Short: "List pools and the replication state of their shards", Args: noArgs,
		Long: "List pools and the replication state of their shards. The columns include:\n\n" +
			"  MEMBERS   smallest and largest number of replicas that a shard has\n" +
			"  TOO-FEW   shards with fewer replicas than REPLICATION\n" +
			"  TOO-MANY  shards with more replicas than REPLICATION\n" +
			"  KEPT      released replicas, which are deleted a few epochs later\n\n" +
			"Shards are adjusted one after another; see minikv rebalance status.",
	}
	poolRun(e, list, func(ctx context.Context, cl *client.Client, _ []string) (*ops.PoolListAnswer, error) {
		return ops.Call(ctx, cl, ops.PoolList, &ops.None{}, nil)
	})
	var q ops.PoolReplicationRequest
	set := &cobra.Command{
		Use: "set-replication N", Short: "Change the replication factor", Args: oneArg("number of replicas"),
		Example: "  minikv pool set-replication 3 --wait",
		Long: "Change the number of replicas of each blob to N, from 1 to 7. The command is refused if " +
			"fewer than N volumes are up and accept shards.\n\n" +
			"It returns immediately. Shards are then adjusted one after another while the store keeps " +
			"serving, subject to minikv rebalance limit and minikv rebalance pause. Existing data keeps " +
			"its old number of replicas until its shard is done. Follow the progress with minikv pool " +
			"list or minikv rebalance status.\n\n" +
			"Lowering the factor requires --yes. The remaining replicas are read and verified before " +
			"the others are released, and the space is freed a few epochs later.",
	}
	set.Flags().BoolVar(&q.Yes, "yes", false, "confirm lowering the replication factor, which deletes replicas of all data")
	set.Flags().BoolVar(&q.Force, "force", false, "allow more replicas than nodes, so that some replicas share a node")
	wait := set.Flags().Bool("wait", false, waitHelp)
	set.Flags().Uint32Var(&q.Pool, "pool", 0, "pool number")
	poolRun(e, set, func(ctx context.Context, cl *client.Client, args []string) (*ops.PoolListAnswer, error) {
		n, err := strconv.ParseUint(args[0], 10, 32)
		if err != nil || n == 0 {
			return nil, usagef("%q is not a number of replicas; allowed: 1 to 7", args[0])
		}
		q.Replication = uint32(n)
		a, err := ops.Call(ctx, cl, ops.PoolSetReplication, &q, nil)
		if err == nil && *wait {
			warnings := a.Warnings
			if a, err = afterMoves(ctx, e, cl, "changing replicas", ops.PoolList); err == nil {
				a.Warnings = warnings
			}
		}
		return a, err
	})
	c.AddCommand(list, set)
	return c
}

// poolRun makes a command of what asks for pools, and shows them.
func poolRun(e *env, c *cobra.Command, do func(ctx context.Context, cl *client.Client, args []string) (*ops.PoolListAnswer, error)) {
	runCall(e, c, do, func(a *ops.PoolListAnswer) error {
		for _, w := range a.Warnings {
			fmt.Fprintln(e.err, "minikv: note:", w)
		}
		return printPools(e, a)
	})
}

func printPools(e *env, a *ops.PoolListAnswer) error {
	var rows [][]string
	for _, p := range a.Pools {
		members := fmt.Sprint(p.MembersMin)
		if p.MembersMax != p.MembersMin {
			members += "-" + fmt.Sprint(p.MembersMax)
		}
		rows = append(rows, []string{
			number(p.Pool), number(p.Replication), number(p.Shards), bytesText(uint64(p.BlobSize)), p.State, members, fmt.Sprint(p.TooFew),
			fmt.Sprint(p.TooMany), fmt.Sprint(p.Moving), fmt.Sprint(p.Kept),
		})
	}
	return table(e.out, "POOL REPLICATION SHARDS BLOBSIZE STATE MEMBERS TOO-FEW TOO-MANY MOVING KEPT", rows)
}
