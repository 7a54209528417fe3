package command

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

func newPool(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "pool", Short: "Show and change the replication factor and the erasure-coded pools",
		Long: "A pool is a set of shards that protect data in one way. Pool 0 stores replicas. An " +
			"erasure-coded pool stores each large blob as K data pieces and M parity pieces, of which any K " +
			"suffice. These commands require root credentials; admin:ServerInfo allows those that change nothing.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	list := &cobra.Command{
		Use: "list", Short: "List pools, what they survive, and their usable space", Args: noArgs,
		Long: "List the pools. For each, it says which failures its objects survive, at present and when all " +
			"disks are up, and estimates how much more data fits. All pools share the free space.\n\n" +
			"The columns of the replicated pool include:\n\n" +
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
			"A factor other than the target, which the setting replication and the nodes determine, is stored as " +
			"your choice: new nodes and disks no longer raise it.\n\n" +
			"Lowering the factor requires --yes. The remaining replicas are read and verified before " +
			"the others are deleted, a few epochs later. If a volume is down or accepts no writes, the data stays on the " +
			"others, and the status stays degraded until you raise the factor again, or repeat the command with --accept.",
	}
	set.Flags().BoolVar(&q.Yes, "yes", false, "confirm lowering the replication factor, which deletes replicas of all data")
	set.Flags().BoolVar(&q.Force, "force", false, "allow more replicas than a cluster has nodes, so that some replicas share a node")
	set.Flags().BoolVar(&q.Accept, "accept", false, "keep a factor that is below the target or was lowered during an outage, so that the status stops reporting it")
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
			if a, err = callAfterMoves(ctx, e, cl, "changing replicas", ops.PoolList); err == nil {
				a.Warnings = warnings
			}
		}
		return a, err
	})
	c.AddCommand(list, newPoolAdd(e), newPoolRemove(e), set)
	return c
}

func newPoolAdd(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "add [K+M]", Short: "Create an erasure-coded pool",
		Example: "  minikv pool add --default\n  minikv pool add 4+2",
		Long: "Create a pool that stores each large blob as K data pieces and M parity pieces on K+M disks. " +
			"It survives the loss of any M disks, and takes (K+M)/K times the size of the data. K is at " +
			"least 2, M is 1 to 4 and at most K, and K+M is at most 16. Without a code, the command " +
			"chooses one that suits the disks, nodes and zones.\n\n" +
			"New objects use the pool with --default, or after minikv storage set. Existing objects stay " +
			"as they are until you run minikv convert.",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return usagef("%s takes at most one code, such as 4+2; see %[1]s --help", cmd.CommandPath())
			}
			return nil
		},
	}
	q := ops.PoolAddRequest{Code: "auto"}
	c.Flags().BoolVar(&q.Default, "default", false, "store the new objects of all buckets that name no pool in this one")
	c.Flags().BoolVar(&q.Yes, "yes", false, "confirm a pool that survives only one disk, or not the loss of a node or zone")
	poolRun(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PoolListAnswer, error) {
		if len(args) > 0 {
			q.Code = args[0]
		}
		if err := q.Check(); err != nil {
			return nil, usagef("%s", errs.Message(err))
		}
		return ops.Call(ctx, cl, ops.PoolAdd, &q, nil)
	})
	return c
}

func newPoolRemove(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "remove K+M", Short: "Remove an erasure-coded pool that holds no data", Args: oneArg("code, such as 4+2"),
		Example: "  minikv pool remove 4+2",
		Long: "Remove an erasure-coded pool. The command is refused while the pool holds data, including " +
			"deleted objects that soft delete or garbage collection has not released yet. Buckets that name " +
			"the pool use the store's default afterwards. If it was the default, that becomes replicas.",
	}
	poolRun(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PoolListAnswer, error) {
		q := ops.PoolRemoveRequest{Code: args[0]}
		if err := q.Check(); err != nil {
			return nil, usagef("%s", errs.Message(err))
		}
		return ops.Call(ctx, cl, ops.PoolRemove, &q, nil)
	})
	return c
}

// poolRun makes c call do, and print the warnings and the list of pools in the response.
func poolRun(e *env, c *cobra.Command, do func(ctx context.Context, cl *client.Client, args []string) (*ops.PoolListAnswer, error)) {
	runCall(e, c, do, func(a *ops.PoolListAnswer) error {
		for _, w := range a.Warnings {
			fmt.Fprintln(e.err, "minikv: note:", w)
		}
		return printPools(e, a)
	})
}

func printPools(e *env, a *ops.PoolListAnswer) error {
	if r := a.Redundancy; r != nil {
		fmt.Fprintf(e.out, "The store %s. Its target is %s.\n\n", r.Survives.Text, ops.CountText(r.Target, "replica"))
	}
	var rows, coded [][]string
	for _, p := range a.Pools {
		if p.Pool != 0 {
			coded = append(coded, []string{
				p.Code, number(p.Shards), number(p.Stripes), bytesText(p.Bytes), fmt.Sprint(p.Degraded), fmt.Sprint(p.Moving), fmt.Sprint(p.Kept),
			})
			continue
		}
		members := fmt.Sprint(p.MembersMin)
		if p.MembersMax != p.MembersMin {
			members += "-" + fmt.Sprint(p.MembersMax)
		}
		rows = append(rows, []string{
			number(p.Pool), number(p.Replication), number(p.Shards), bytesText(uint64(p.BlobSize)), p.State, members, fmt.Sprint(p.TooFew),
			fmt.Sprint(p.TooMany), fmt.Sprint(p.Moving), fmt.Sprint(p.Kept),
		})
	}
	err := table(e.out, "POOL REPLICATION SHARDS BLOBSIZE STATE MEMBERS TOO-FEW TOO-MANY MOVING KEPT", rows)
	if err == nil && len(coded) > 0 {
		fmt.Fprintln(e.out)
		err = table(e.out, "CODE GROUPS BLOBS DATA DEGRADED MOVING KEPT", coded)
	}
	for _, p := range a.Pools {
		if p.Code == "" { // servers of older releases do not report a code
			continue
		}
		fmt.Fprintf(e.out, "\n%s%s: %.3g raw bytes for each byte of data; about %s of usable space is left\n",
			p.Code, defaultMark(p.Default), p.Overhead, bytesText(p.UsableBytes))
		if p.Present == p.Whole {
			fmt.Fprintf(e.out, "  %s\n", p.Whole.Text)
		} else {
			fmt.Fprintf(e.out, "  at present: %s\n  when whole: %s\n", p.Present.Text, p.Whole.Text)
		}
	}
	notes := a.Notes
	if a.Suggested != "" && len(coded) == 0 {
		notes = append(notes, fmt.Sprintf("The erasure code %s suits these disks; minikv pool add --default creates its pool.", a.Suggested))
	}
	if len(notes) > 0 {
		fmt.Fprintf(e.out, "\n%s\n", strings.Join(notes, "\n"))
	}
	return err
}

func defaultMark(is bool) string {
	if is {
		return " (default)"
	}
	return ""
}
