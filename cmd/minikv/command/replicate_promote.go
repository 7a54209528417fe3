package command

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/ops"
)

func newReplicatePromote(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "promote BUCKET", Short: "Unplanned failover: make this standby the primary",
		Long: "Run this at the standby while the primary is down. The bucket accepts writes at once, and lacks those " +
			"that had not arrived; the output says up to what time it is complete. When the old primary returns, " +
			"keep clients away from it and run minikv replicate rejoin there.\n\n" +
			"With --consistent, the current objects become those that the primary had at the last complete moment, " +
			"which with --all is one moment for all buckets of a primary. Later writes stay as noncurrent versions. " +
			"The command first prints a line for each key: the bucket, what happens (revert, delete, undelete or gone) " +
			"and the key, separated by tabs. Then it asks on a terminal. Elsewhere it needs --yes if a lifecycle rule " +
			"would expire the later writes. Clients get 503 until it ends. It exits with 8 if it leaves a bucket out, or " +
			"if the version of a key is gone.",
		Example: "  minikv replicate promote photos\n  minikv replicate promote --all --consistent",
	}
	p := &consistentPromotion{e: e}
	c.Flags().BoolVar(&p.force, "force", false, "also if the primary is running; without --consistent, also if this bucket is incomplete or diverged, "+
		"or its consistent promotion has not ended")
	consistent := c.Flags().Bool("consistent", false, "go back to the objects that the primary had at one moment")
	c.Flags().BoolVar(&p.dryRun, "dry-run", false, "with --consistent, only show the moment and the keys")
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "with --consistent, do not ask")
	bucketCommand{
		allHelp: "all buckets of pairs", buckets: replicatedBuckets(func(r *ops.Replication) bool { return r.Pair != nil }),
		check: func([]string, bool) error {
			if !*consistent && (p.dryRun || p.yes) {
				return usagef("--dry-run and --yes need --consistent")
			}
			return nil
		},
		together: consistent, runTogether: p.run,
		run: func(ctx context.Context, b *bucketRun) error {
			a, err := ops.Call(ctx, b.client, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: b.bucket, Force: p.force}, nil)
			if err != nil {
				return err
			}
			return b.printResult(a, promoteLines(a)...)
		},
	}.add(e, c)
	return c
}

func promoteLines(a *ops.PairAnswer) []string {
	lines := []string{fmt.Sprintf("%s is the primary (term %d) and accepts writes", a.Bucket, a.Term)}
	if a.CompleteMs > 0 {
		lines = append(lines,
			fmt.Sprintf("it is complete up to %s, and may lack later writes, in any order, or half of a batch", utcText(a.CompleteMs)),
			"promoting a standby with --consistent gives it the objects of that moment instead")
	} else if a.Changed {
		lines = append(lines, "it is not known up to what time it is complete; --consistent promotes a standby only to a complete moment")
	}
	return append(lines, oldPrimaryLines(a)...)
}

// oldPrimaryLines returns the notes of a promotion, and what to do about the other site.
func oldPrimaryLines(a *ops.PairAnswer) []string {
	lines := noteLines(a.Notes)
	switch a.PeerRole {
	case "":
		return append(lines, a.URL+" has not answered. It may accept writes until it hears of this: keep clients away from it, and run minikv replicate rejoin there")
	case ops.RoleNone:
		return append(lines, a.URL+" is not part of this pair, and accepts writes: keep clients away from it, move its objects to another bucket, and run minikv replicate standby there")
	case ops.RoleDiverged:
		return append(lines, a.URL+" is read-only; run minikv replicate rejoin there")
	}
	return lines
}

// consistentPromotion implements minikv replicate promote --consistent.
type consistentPromotion struct {
	e                  *env
	force, dryRun, yes bool

	client *client.Client
	job    *jobPrinter
}

func (p *consistentPromotion) run(ctx context.Context, cl *client.Client, j *jobPrinter, buckets []string, all bool) error {
	p.client, p.job = cl, j
	q := &ops.PromoteConsistentRequest{DryRun: true, Force: p.force, AcceptStopped: !all}
	for _, bucket := range buckets {
		q.Buckets = append(q.Buckets, ops.CutMoment{Bucket: bucket})
	}
	plan, err := p.call(ctx, q)
	if err != nil {
		return err
	}
	if p.dryRun || len(plan.Buckets) == 0 {
		return p.finish(plan, append(cutPlanLines(plan), "nothing was changed"))
	}
	if err := p.confirm(ctx, plan); err != nil {
		return err
	}
	// The promotion keeps to the moment and the buckets that were shown.
	q.DryRun, q.Buckets = false, nil
	for _, b := range plan.Buckets {
		q.Buckets = append(q.Buckets, ops.CutMoment{Bucket: b.Bucket, Index: b.Index, TimeMs: b.TimeMs})
	}
	p.e.interrupted = "a promotion that has begun continues: run the command again to follow it"
	a, err := p.call(ctx, q)
	if err != nil {
		return err
	}
	a.LeftOut = append(a.LeftOut, plan.LeftOut...)
	return p.finish(a, cutResultLines(a))
}

func (p *consistentPromotion) call(ctx context.Context, q *ops.PromoteConsistentRequest) (*ops.PromoteConsistentAnswer, error) {
	return ops.Call(ctx, p.client, ops.ReplicatePromoteConsistent, q, func(line json.RawMessage) error {
		var event ops.CutEvent
		if err := json.Unmarshal(line, &event); err != nil {
			return err
		}
		if k := event.Key; k != nil {
			return p.job.print(event, "%s\t%s\t%s", event.Bucket, k.Kind, printable(k.Key))
		}
		p.job.line.Show(progress.State{What: "promoting " + event.Bucket, Done: int64(event.Keys), Unit: "keys"})
		return nil
	})
}

// confirm shows the plan and asks, unless all buckets are promoted already.
func (p *consistentPromotion) confirm(ctx context.Context, plan *ops.PromoteConsistentAnswer) error {
	if !slices.ContainsFunc(plan.Buckets, func(b ops.BucketCut) bool { return b.Role == ops.RoleStandby }) {
		return nil
	}
	if err := p.job.print(map[string]any{"plan": plan}, "%s", strings.Join(cutPlanLines(plan), "\n")); err != nil {
		return err
	}
	switch {
	case p.yes:
	case p.e.interactive():
		return p.e.confirm(ctx, "Later writes stay as noncurrent versions.")
	case slices.ContainsFunc(plan.Buckets, func(b ops.BucketCut) bool { return b.ExpiringRules != nil }):
		return usagef("nothing was changed, because lifecycle rules would expire the later writes: disable those rules, or add --yes")
	}
	return nil
}

// finish prints the last lines, and returns an error unless every key of every bucket is as the
// primary had it.
func (p *consistentPromotion) finish(a *ops.PromoteConsistentAnswer, lines []string) error {
	if err := p.job.print(a, "%s", strings.Join(lines, "\n")); err != nil {
		return err
	}
	var gaps []string
	for _, b := range a.LeftOut {
		gaps = append(gaps, b.Bucket+" is left out")
	}
	for _, b := range a.Buckets {
		if b.Gone > 0 || b.Unsure || b.Abandoned {
			gaps = append(gaps, b.Bucket+" differs from what the primary had")
		}
	}
	if gaps == nil {
		return nil
	}
	return replicationError(strings.Join(gaps, "; "))
}

func cutPlanLines(a *ops.PromoteConsistentAnswer) (lines []string) {
	for _, b := range a.Buckets {
		verb := "goes back"
		if b.Role != ops.RoleStandby {
			verb = "was promoted already, and went back"
		}
		lines = append(lines, fmt.Sprintf("%s %s to %s (index %d of the primary's log)", b.Bucket, verb, utcText(b.TimeMs), b.Index))
		lines = append(lines, indented(append(cutLines(&b), noteLines(b.Notes)...))...)
	}
	return append(lines, leftOutLines(a)...)
}

func cutResultLines(a *ops.PromoteConsistentAnswer) (lines []string) {
	for _, b := range a.Buckets {
		lines = append(lines, fmt.Sprintf("%s is the primary (term %d) and accepts writes, after going back to %s (index %d of the primary's log)",
			b.Bucket, b.Term, utcText(b.TimeMs), b.Index))
		lines = append(lines, indented(append(cutLines(&b), oldPrimaryLines(&b.PairAnswer)...))...)
	}
	return append(lines, leftOutLines(a)...)
}

func indented(lines []string) []string {
	for i := range lines {
		lines[i] = "  " + lines[i]
	}
	return lines
}

func cutLines(b *ops.BucketCut) []string {
	lines := []string{fmt.Sprintf("keys with their earlier object: %d, without an object: %d, deleted objects that reappear: %d", b.Reverted, b.Deleted, b.Undeleted)}
	if b.Gone > 0 {
		lines = append(lines, fmt.Sprintf("keys without an object because their version is gone: %d, such as %q", b.Gone, b.GoneKeys))
	}
	if b.Unsure {
		lines = append(lines, "warning: the change feed does not reach back to that moment, so an older version may stand in for a removed one")
	}
	if b.Abandoned {
		lines = append(lines, "warning: the cut was abandoned, so only some keys have gone back")
	}
	if b.Unlocked > 0 {
		lines = append(lines, fmt.Sprintf("warning: keys whose earlier version stays locked, but whose current copy gets only the default retention: %d", b.Unlocked))
	}
	for _, rule := range b.ExpiringRules {
		lines = append(lines, "warning: the later writes become noncurrent, and expire by the lifecycle rule "+rule)
	}
	return lines
}

func leftOutLines(a *ops.PromoteConsistentAnswer) (lines []string) {
	for _, b := range a.LeftOut {
		lines = append(lines, fmt.Sprintf("left out: %s %s", b.Bucket, printable(b.Reason)))
	}
	return lines
}
