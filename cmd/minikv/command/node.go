package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/config"
	"minikv/internal/ops"
)

func newNode(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "node", Short: "List, drain, replace, remove and reweight nodes",
		Long: "Manage the nodes of a cluster and their volumes. A volume registers itself when its node " +
			"starts with --cluster or --join.\n\n" +
			"NODE is a node name, which selects all of its volumes, or the number of one volume. These " +
			"commands require root credentials; admin:ServerInfo allows those that change nothing.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(
		nodeCommand(e, "list", "List volumes with their node, state and usage",
			"List volumes with their node, state and usage. The columns include:\n\n"+
				"  JOINING  shards that are being copied to the volume\n"+
				"  KEPT     shards that have moved away but are still kept for readers\n"+
				"  MISSING  replicas that repair has yet to create on the volume\n"+
				"  WEIGHT   its share of all shards, and its weight if one was set",
			func(ctx context.Context, cl *client.Client, _ *ops.NodeRequest) (*ops.NodeListAnswer, error) {
				return ops.Call(ctx, cl, ops.NodeList, &ops.None{}, nil)
			}),
		nodeCommand(e, "add NODE", "Return a drained, lost or removed node to service",
			"Return the volumes of a drained, lost or removed node to service. Its coordinator returns with "+
				"minikv raft add. New nodes do not need this command: they join when they start.\n\n"+
				"The node receives shards when other volumes are drained or lost, and by the next "+
				"rebalancing.", nodeChange(ops.NodeAdd)),
		nodeCommand(e, "drain NODE", "Move all data off a node",
			"Move all shards off a node, so that it can be removed. The node keeps serving until it is "+
				"empty. Follow the progress with minikv rebalance status, or use --wait.", nodeChange(ops.NodeDrain)),
		nodeCommand(e, "remove NODE", "Permanently remove a node's volumes and coordinator",
			"Permanently remove a node from the cluster. Its volumes are rejected if they return, and "+
				"its coordinator no longer votes. If NODE is a volume number, only that volume is removed. "+
				"Stop the node afterwards.\n\n"+
				"The command is refused while the volumes hold shards or the only intact replica of a blob. "+
				"With --force, the shards are rebuilt from other replicas, and blobs that exist only on "+
				"this node are listed and lost. If a shard has lost the majority of its replicas, --force declares "+
				"the volumes lost, and they are removed once their shards have been rebuilt from the last replica. "+
				"Even --force is refused if no replica or too few pieces would be left, or if a volume that works "+
				"is needed for a quorum.", removeNode(e)),
		nodeCommand(e, "replace NODE", "Rebuild a dead node that was started again on an empty disk", replaceHelp, replaceNode(e)),
		newNodeWeight(e),
	)
	return c
}

// newNodeWeight returns the minikv node set-weight command.
func newNodeWeight(e *env) *cobra.Command {
	var weight *uint64
	c := nodeCommand(e, "set-weight NODE WEIGHT", "Change a node's share of the shards",
		"Set the weight that determines the share of shards on a node's volumes. WEIGHT is a "+
			"number, a size such as 4TiB, or auto for the capacity. It is relative to the weights of "+
			"the other volumes, which default to their capacity in bytes.\n\n"+
			"The shards follow the new weight automatically. If rebalance.auto is false, run minikv "+
			"rebalance start.\n\n"+
			"With weight 0, the node receives no new shards and rebalancing empties "+
			"it. Unlike a drained node, it stays in service. While the pool that --code auto has chosen "+
			"holds no data, it is replaced by one that suits the other disks.",
		func(ctx context.Context, cl *client.Client, r *ops.NodeRequest) (*ops.NodeListAnswer, error) {
			return ops.Call(ctx, cl, ops.NodeWeight, &ops.NodeWeightRequest{Node: r.Node, Weight: weight}, nil)
		})
	c.Args = func(_ *cobra.Command, args []string) (err error) {
		if len(args) != 2 || args[0] == "" {
			return usagef("minikv node set-weight takes a node and a weight; see minikv node set-weight --help")
		}
		if weight, err = config.ParseWeight(args[1]); err != nil {
			return usagef("%w; allowed: auto, a number, or a size such as 4TiB, up to 2^60", err)
		}
		return nil
	}
	return c
}

func nodeChange(op ops.Op[ops.NodeRequest, ops.NodeListAnswer]) func(context.Context, *client.Client, *ops.NodeRequest) (*ops.NodeListAnswer, error) {
	return func(ctx context.Context, cl *client.Client, r *ops.NodeRequest) (*ops.NodeListAnswer, error) {
		return ops.Call(ctx, cl, op, r, nil)
	}
}

var nodeExamples = map[string]string{
	"drain":      "  minikv node drain n4 --wait && minikv node remove n4",
	"replace":    "  minikv node replace n3 --wait",
	"set-weight": "  minikv node set-weight n4 8TiB\n  minikv node set-weight n4 auto",
}

// nodeActivities labels the progress of the subcommands that can wait for their moves.
var nodeActivities = map[string]string{"drain": "draining", "replace": "rebuilding"}

// nodeCommand returns a subcommand of minikv node that calls do and prints the resulting list of
// nodes. The usage line use determines its argument and its extra flags.
func nodeCommand(e *env, use, short, long string, do func(context.Context, *client.Client, *ops.NodeRequest) (*ops.NodeListAnswer, error)) *cobra.Command {
	var conn connection
	var r ops.NodeRequest
	var wait bool
	c := &cobra.Command{Use: use, Short: short, Long: long, Args: noArgs, Example: nodeExamples[strings.Fields(use)[0]]}
	if strings.HasSuffix(use, " NODE") {
		c.Args = oneArg("node")
	}
	if strings.HasPrefix(use, "remove") {
		c.Flags().BoolVar(&r.Force, "force", false, "remove the node even if it still holds shards")
	}
	activity, canWait := nodeActivities[strings.Fields(use)[0]]
	if canWait {
		c.Flags().BoolVar(&wait, "wait", false, waitHelp)
	}
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		if len(args) > 0 {
			r.Node = args[0]
		}
		a, err := do(cmd.Context(), cl, &r)
		if err == nil && wait {
			lost := a.Lost
			if a, err = callAfterMoves(cmd.Context(), e, cl, activity+" "+r.Node, ops.NodeList); err == nil {
				a.Lost = lost
			}
		}
		if err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, a)
		}
		return printNodes(e, a)
	}
	return c
}

func printNodes(e *env, a *ops.NodeListAnswer) error {
	if l := a.Lost; l != nil {
		fmt.Fprintf(e.err, "minikv: the node had the only known good copies of %d blobs, such as %s; minikv node add brings them back as long as its disk is intact\n",
			l.Blobs, strings.Join(l.Some, ", "))
	}
	for _, warning := range a.Warnings {
		fmt.Fprintf(e.err, "minikv: warning: %s\n", warning)
	}
	if err := printNodeTable(e.out, a.Nodes); err != nil {
		return err
	}
	fmt.Fprintln(e.out)
	var rows [][]string
	for _, v := range a.Volumes {
		health := v.Health
		if v.Full {
			health += ",full"
		}
		rows = append(rows, []string{
			number(v.Volume), v.Node, orDash(v.Zone), v.State, health, fmt.Sprint(v.Shards), fmt.Sprint(v.Joining), fmt.Sprint(v.Kept),
			weightText(&v), number(v.Blobs), bytesText(v.Used), bytesText(v.Free), number(v.Missing), orDash(v.Address),
		})
	}
	if err := table(e.out, "VOLUME NODE ZONE STATE HEALTH SHARDS JOINING KEPT WEIGHT BLOBS USED FREE MISSING ADDRESS", rows); err != nil {
		return err
	}
	for _, v := range a.Volumes {
		if v.Note != "" {
			fmt.Fprintf(e.out, "volume %d: %s\n", v.Volume, v.Note)
		}
	}
	return nil
}

// weightText formats a volume's share of the shards as a percentage, followed by its weight if one
// was set explicitly.
func weightText(v *ops.NodeVolume) string {
	share := fmt.Sprintf("%.1f%%", 100*v.Weight)
	if v.WeightSet == nil {
		return share
	}
	if w := *v.WeightSet; w >= 1<<20 {
		return share + " (" + bytesText(w) + ")"
	}
	return share + " (" + number(*v.WeightSet) + ")"
}

// runCall adds the connection flags to c, and makes c call do with a REST API client. The command
// prints the result as JSON if --json is set, and with show otherwise.
func runCall[A any](e *env, c *cobra.Command, do func(ctx context.Context, cl *client.Client, args []string) (A, error), show func(A) error) {
	runCallOn(e, c, new(connection), do, show)
}

// runCallOn is like runCall, for a command that uses its connection for more.
func runCallOn[A any](e *env, c *cobra.Command, conn *connection, do func(context.Context, *client.Client, []string) (A, error), show func(A) error) {
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		a, err := do(cmd.Context(), cl, args)
		if err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, a)
		}
		return show(a)
	}
}
