package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// unattendedCutMax is the span of writes that a promotion sets aside without asking.
const unattendedCutMax = time.Minute

func newReplicatePromote(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "promote BUCKET", Short: "Unplanned failover: make this standby the primary",
		Long: "Run this at the standby while the primary is down. The current objects become those that the primary " +
			"had at the last complete moment, which with --all is one moment for all buckets of a primary. Later " +
			"writes stay as noncurrent versions. Clients get 503 until this cut ends. When the old primary returns, " +
			"keep clients away from it and run minikv replicate rejoin there.\n\n" +
			"The command first prints a line for each key: the bucket, what happens (revert, delete, undelete or gone) " +
			"and the key, separated by tabs. If the cut sets aside more than a minute of writes, it asks on a terminal, " +
			"and elsewhere needs --yes. It exits with 8 if the version of a key is gone, or if it leaves a bucket out. " +
			"Such a bucket stays as it is, and the output has the command that promotes it.\n\n" +
			"With --force, it promotes a bucket as it is if no cut is possible, for example if the bucket is incomplete " +
			"or diverged, and abandons a cut that has not ended. Write out --consistent to rule out both.",
		Example: "  minikv replicate promote photos\n  minikv replicate promote --all\n  minikv replicate promote photos --consistent=false",
	}
	p := &promotion{e: e, flags: c.Flags()}
	c.Flags().BoolVar(&p.force, "force", false, "also if the primary is running, or no cut is possible; abandons a cut that has not ended")
	c.Flags().BoolVar(&p.consistent, "consistent", true, "go back to the objects that the primary had at one moment; "+
		"with --consistent=false, keep all writes that have arrived, in any order")
	c.Flags().BoolVar(&p.dryRun, "dry-run", false, "only show the moment and the keys")
	c.Flags().BoolVarP(&e.yes, "yes", "y", false, "do not ask, however many writes the cut sets aside")
	bucketCommand{
		allHelp: "all buckets of pairs", buckets: replicatedBuckets(func(r *ops.Replication) bool { return r.Pair != nil }),
		check: func([]string, bool) error {
			if !p.consistent && p.dryRun {
				return usagef("--dry-run shows a cut, and --consistent=false makes none: leave out one of them")
			}
			return nil
		},
		runTogether: p.cut,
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
		lines = append(lines, fmt.Sprintf("it is complete up to %s, and may lack later writes, in any order, or half of a batch", utcText(a.CompleteMs)))
	} else if a.Changed {
		lines = append(lines, "it is not known up to what time it is complete")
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

// promotion implements minikv replicate promote.
type promotion struct {
	e                         *env
	flags                     *pflag.FlagSet
	consistent, force, dryRun bool

	client *client.Client
	job    *jobPrinter
}

// cut promotes buckets with a cut, and returns those that are to be promoted without one.
func (p *promotion) cut(ctx context.Context, cl *client.Client, j *jobPrinter, buckets []string, all bool) (uncut []string, err error) {
	if !p.consistent {
		return buckets, nil
	}
	p.client, p.job = cl, j
	q := &ops.PromoteConsistentRequest{DryRun: true, Force: p.force, AcceptStopped: !all}
	for _, bucket := range buckets {
		q.Buckets = append(q.Buckets, ops.CutMoment{Bucket: bucket})
	}
	plan, err := p.call(ctx, q)
	if err != nil {
		return nil, err
	}
	uncut = p.takeUncut(plan)
	switch {
	case p.dryRun, len(plan.Buckets)+len(uncut) == 0:
		return nil, p.finish(plan, append(p.planLines(plan), "nothing was changed"))
	case len(plan.Buckets)+len(plan.LeftOut) == 0:
		return uncut, nil
	case len(plan.Buckets) == 0:
		return uncut, p.finish(plan, p.leftOutLines(plan))
	}
	if err := p.confirm(ctx, plan); err != nil {
		return nil, err
	}
	a, err := p.carryOut(ctx, q, plan)
	if err != nil {
		return nil, err
	}
	return uncut, p.finish(a, p.resultLines(a))
}

// takeUncut removes the buckets that are promoted without a cut from a plan, and returns them. If
// --consistent is written out, that is only a bucket whose objects are consistent anyway.
func (p *promotion) takeUncut(plan *ops.PromoteConsistentAnswer) (uncut []string) {
	insists := p.flags.Changed("consistent")
	forced := p.force && !insists
	plan.Buckets = slices.DeleteFunc(plan.Buckets, func(b ops.BucketCut) bool {
		if !forced || b.Role == ops.RoleStandby {
			return false
		}
		if b.Cutting {
			fmt.Fprintf(p.e.err, "minikv: --force abandons the cut of %s\n", b.Bucket)
		}
		uncut = append(uncut, b.Bucket)
		return true
	})
	plan.LeftOut = slices.DeleteFunc(plan.LeftOut, func(b ops.LeftOutPair) bool {
		switch {
		case b.Remedy == ops.RemedyTakeBack, b.Remedy == ops.RemedyNone && !insists:
		case !forced, b.Remedy == ops.RemedyAlone, b.Remedy == ops.RemedyUnpair:
			return false
		default:
			fmt.Fprintf(p.e.err, "minikv: warning: --force promotes %s without a cut, because it %s\n", b.Bucket, printable(b.Reason))
		}
		uncut = append(uncut, b.Bucket)
		return true
	})
	return uncut
}

// carryOut promotes the buckets of a plan, at the moments that it shows.
func (p *promotion) carryOut(ctx context.Context, q *ops.PromoteConsistentRequest, plan *ops.PromoteConsistentAnswer) (*ops.PromoteConsistentAnswer, error) {
	q.DryRun, q.Buckets = false, nil
	for _, b := range plan.Buckets {
		moment := ops.CutMoment{Bucket: b.Bucket}
		if !b.KeysHidden {
			moment.Index, moment.TimeMs = b.Index, b.TimeMs
		}
		q.Buckets = append(q.Buckets, moment)
	}
	p.e.interrupted = "a promotion that has begun continues: run the command again without --force to follow it"
	a, err := p.call(ctx, q)
	if err != nil {
		return nil, err
	}
	a.LeftOut = append(a.LeftOut, plan.LeftOut...)
	return a, nil
}

func (p *promotion) call(ctx context.Context, q *ops.PromoteConsistentRequest) (*ops.PromoteConsistentAnswer, error) {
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

// confirm shows the plan, and asks if its cut is a long one.
func (p *promotion) confirm(ctx context.Context, plan *ops.PromoteConsistentAnswer) error {
	if !slices.ContainsFunc(plan.Buckets, func(b ops.BucketCut) bool { return b.Role == ops.RoleStandby }) {
		return nil
	}
	if err := p.job.print(map[string]any{"plan": plan}, "%s", strings.Join(p.planLines(plan), "\n")); err != nil {
		return err
	}
	longest := slices.MaxFunc(plan.Buckets, func(x, y ops.BucketCut) int { return cmp.Compare(setAside(&x), setAside(&y)) })
	return p.e.consentTo(ctx, loss{
		count: uint64(max(setAside(&longest)-unattendedCutMax, 0)),
		text: fmt.Sprintf("The cut sets aside %s of writes in the bucket %s. They stay as noncurrent versions.",
			setAsideText(&longest), longest.Bucket),
		otherwise: "keep all writes that have arrived with --consistent=false",
	})
}

// setAside returns the span of writes that a planned cut sets aside. If the server does not tell,
// it takes the age of the moment.
func setAside(b *ops.BucketCut) time.Duration {
	changesKeys := b.Role == ops.RoleStandby && b.Reverted+b.Deleted+b.Undeleted+b.Gone > 0
	if changesKeys && b.SetBy == "" {
		return time.Since(time.UnixMilli(b.TimeMs))
	}
	return time.Duration(b.SetAsideMs) * time.Millisecond
}

func setAsideText(b *ops.BucketCut) string { return durationText(math.Ceil(setAside(b).Seconds())) }

// finish prints the last lines, and returns an error unless every key of every bucket is as the
// primary had it.
func (p *promotion) finish(a *ops.PromoteConsistentAnswer, lines []string) error {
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

func (p *promotion) planLines(a *ops.PromoteConsistentAnswer) (lines []string) {
	for _, b := range a.Buckets {
		verb := "goes back"
		if b.Role != ops.RoleStandby {
			verb = "was promoted already, and went back"
		}
		lines = append(lines, fmt.Sprintf("%s %s to %s (index %d of the primary's log)", b.Bucket, verb, utcText(b.TimeMs), b.Index))
		lines = append(lines, indented(slices.Concat(momentLines(&b), cutLines(&b), noteLines(b.Notes)))...)
	}
	return append(lines, p.leftOutLines(a)...)
}

func (p *promotion) resultLines(a *ops.PromoteConsistentAnswer) (lines []string) {
	for _, b := range a.Buckets {
		lines = append(lines, fmt.Sprintf("%s is the primary (term %d) and accepts writes, after going back to %s (index %d of the primary's log)",
			b.Bucket, b.Term, utcText(b.TimeMs), b.Index))
		lines = append(lines, indented(append(cutLines(&b), oldPrimaryLines(&b.PairAnswer)...))...)
	}
	return append(lines, p.leftOutLines(a)...)
}

func indented(lines []string) []string {
	for i := range lines {
		lines[i] = "  " + lines[i]
	}
	return lines
}

// momentLines names the bucket that sets the moment of a planned cut, and what that costs.
func momentLines(b *ops.BucketCut) (lines []string) {
	switch b.SetBy {
	case "":
	case b.Bucket:
		lines = append(lines, fmt.Sprintf("the bucket %s sets this moment", b.SetBy))
	default:
		lines = append(lines, fmt.Sprintf("the bucket %s sets this moment; %s itself is complete up to %s", b.SetBy, b.Bucket, utcText(b.CompleteMs)))
	}
	if b.SetAsideMs > 0 {
		lines = append(lines, fmt.Sprintf("the cut sets aside the writes of %s", setAsideText(b)))
	}
	return lines
}

func cutLines(b *ops.BucketCut) []string {
	lines := []string{fmt.Sprintf("keys with their earlier object: %d, without an object: %d, deleted objects that reappear: %d", b.Reverted, b.Deleted, b.Undeleted)}
	if b.Gone > 0 {
		gone := fmt.Sprintf("keys without an object because their version is gone: %d", b.Gone)
		if !b.KeysHidden {
			gone += fmt.Sprintf(", such as %q", b.GoneKeys)
		}
		lines = append(lines, gone)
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

// leftOutLines names the buckets that are left out, each with the command that promotes it.
func (p *promotion) leftOutLines(a *ops.PromoteConsistentAnswer) (lines []string) {
	for _, b := range a.LeftOut {
		lines = append(lines, fmt.Sprintf("left out: %s %s", b.Bucket, printable(b.Reason)))
		if purpose, words := p.alternative(b); words != nil {
			lines = append(lines, "  "+purpose+":", "    minikv replicate "+strings.Join(append(words, p.connectionWords()...), " "))
		}
	}
	return lines
}

// alternative returns the arguments of minikv replicate that make a bucket writable, if it is not.
func (p *promotion) alternative(b ops.LeftOutPair) (purpose string, words []string) {
	const asArrived = "to promote it with all writes that have arrived, in any order"
	words = []string{"promote", b.Bucket}
	switch b.Remedy {
	case ops.RemedyNone:
		return "", nil
	case ops.RemedyUnpair:
		return "to make it writable", []string{"unpair", b.Bucket}
	case ops.RemedyForce:
		return "to promote it anyway", append(words, "--consistent", "--force")
	case ops.RemedyAlone:
		if p.force {
			words = append(words, "--consistent", "--force")
		}
		return "to promote it alone, at its own moment", words
	case ops.RemedyForceNoCut:
		return asArrived, append(words, "--consistent=false", "--force")
	}
	return asArrived, append(words, "--consistent=false")
}

// connectionWords returns the flags that have selected the store, without the credentials.
func (p *promotion) connectionWords() (words []string) {
	for _, name := range []string{"endpoint", "ca-cert", "config", "data"} {
		if f := p.flags.Lookup(name); f.Changed {
			words = append(words, "--"+name, errs.ShellWord(f.Value.String()))
		}
	}
	return words
}
