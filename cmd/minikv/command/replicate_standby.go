package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/ops"
)

// standbyCommands are the subcommands of minikv replicate for a bucket and its standby.
func standbyCommands(e *env) []*cobra.Command {
	return []*cobra.Command{
		newReplicateStandby(e), newReplicatePrimary(e), newReplicateSwitch(e), newReplicatePromote(e), newReplicateRejoin(e), newReplicateUnpair(e),
	}
}

func say(e *env, format string, args ...any) error {
	_, err := fmt.Fprintf(e.out, format+"\n", args...)
	return err
}

func newReplicateStandby(e *env) *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use: "standby BUCKET URL", Short: "Make a bucket the standby of a bucket in another minikv store", Args: argsOf(2, 2),
		Long: "Make a new or empty bucket the read-only standby of the bucket at URL. A standby gets every version " +
			"with its id, and can take over. Run this first, and then minikv replicate primary at the other site. " +
			"If that is a primary already and has lost its standby, it fills this bucket by itself.\n\n" + remoteHelp,
		Example: "  minikv replicate standby photos https://site-a.example.com:9000",
	}
	flags.addConnection(c, true)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PairAnswer, error) {
		q, err := flags.request(args[0], args[1])
		if err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.ReplicateStandby, q, nil)
	}, func(a *ops.PairAnswer) error {
		if a.Created {
			fmt.Fprintf(e.out, "created the bucket %s\n", a.Bucket)
		}
		if a.Waiting && a.PeerRole == "" {
			return say(e, "%s is a standby and waits for %s; run minikv replicate primary at that site", a.Bucket, a.URL)
		}
		return say(e, "%s is the standby of %s", a.Bucket, a.URL)
	})
	return c
}

func newReplicatePrimary(e *env) *cobra.Command {
	var flags remoteFlags
	var q ops.PrimaryRequest
	c := &cobra.Command{
		Use: "primary BUCKET URL", Short: "Send a bucket to its new standby", Args: argsOf(2, 2),
		Long: "Make a bucket the primary of the standby at URL, which minikv replicate standby has prepared. All " +
			"existing and new versions are sent there. In an upgraded store, it raises the format level.\n\n" + remoteHelp,
		Example: "  minikv replicate primary photos https://site-b.example.com:9000",
	}
	flags.addConnection(c, true)
	c.Flags().BoolVar(&q.EnableVersioning, "enable-versioning", false, "enable versioning, which a primary needs, if the bucket does not have it")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PairAnswer, error) {
		remote, err := flags.request(args[0], args[1])
		if err != nil {
			return nil, err
		}
		q.RemoteAddRequest = *remote
		return ops.Call(ctx, cl, ops.ReplicatePrimary, &q, nil)
	}, func(a *ops.PairAnswer) error {
		return say(e, "%s is the primary of %s; follow it with: minikv replicate wait %[1]s", a.Bucket, a.URL)
	})
	return c
}

func newReplicateSwitch(e *env) *cobra.Command {
	var q ops.SwitchRequest
	c := &cobra.Command{
		Use: "switch BUCKET", Short: "Planned failover: let the standby take over, without losing a write", Args: oneArg("bucket"),
		Long: "Run this at the primary. It refuses writes with 403, sends the rest, makes the standby the primary, " +
			"and becomes its standby. It is refused while changes are parked or objects were left out. If it is " +
			"interrupted, neither site may accept writes: run it again.",
	}
	timeout := c.Flags().Duration("timeout", time.Minute, "give up and stay the primary if the standby has not caught up after this time")
	c.Flags().BoolVar(&q.Cancel, "cancel", false, "accept writes again after an interrupted switch, instead of completing it")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PairAnswer, error) {
		if *timeout <= 0 {
			return nil, usagef("--timeout is %v; it must be positive", *timeout)
		}
		q.Bucket, q.TimeoutMs = args[0], max(timeout.Milliseconds(), 1)
		e.interrupted = "see minikv replicate status for the role of the bucket"
		return ops.Call(ctx, cl, ops.ReplicateSwitch, &q, nil)
	}, func(a *ops.PairAnswer) error {
		switch {
		case a.Role == ops.RolePrimary:
			return say(e, "%s is the primary and accepts writes", a.Bucket)
		case !a.Changed:
			return say(e, "%s is the standby already, and %s is the primary; to switch back, run this command there", a.Bucket, a.URL)
		case a.ReadOnlyMs > 0:
			fmt.Fprintf(e.out, "writes were refused for %v\n", time.Duration(a.ReadOnlyMs)*time.Millisecond)
		}
		return say(e, "%s is the primary, and %s here is its standby; point your clients there", a.URL, a.Bucket)
	})
	return c
}

func newReplicatePromote(e *env) *cobra.Command {
	var q ops.PromoteRequest
	c := &cobra.Command{
		Use: "promote BUCKET", Short: "Unplanned failover: make this standby the primary", Args: oneArg("bucket"),
		Long: "Run this at the standby while the primary is down. The bucket accepts writes at once, and lacks those " +
			"that had not arrived. When the old primary returns, keep clients away from it and run minikv replicate " +
			"rejoin there.",
	}
	c.Flags().BoolVar(&q.Force, "force", false, "also if the primary is running, or this bucket is incomplete or diverged")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PairAnswer, error) {
		q.Bucket = args[0]
		return ops.Call(ctx, cl, ops.ReplicatePromote, &q, nil)
	}, func(a *ops.PairAnswer) error {
		fmt.Fprintf(e.out, "%s is the primary (term %d) and accepts writes\n", a.Bucket, a.Term)
		switch a.PeerRole {
		case "":
			return say(e, "%s has not answered. It may accept writes until it hears of this: keep clients away from it, and run minikv replicate rejoin there", a.URL)
		case ops.RoleDiverged:
			return say(e, "%s is read-only; run minikv replicate rejoin there", a.URL)
		}
		return nil
	})
	return c
}

func newReplicateRejoin(e *env) *cobra.Command {
	var q ops.RejoinRequest
	var conn connection
	c := &cobra.Command{
		Use: "rejoin BUCKET", Short: "Make a former primary the standby, and save its writes that did not arrive", Args: oneArg("bucket"),
		Long: "Run this at the old primary after minikv replicate promote at the other site. It prints a line for each " +
			"write that the new primary lacks: the kind, the key, the version id and notes, separated by tabs. It " +
			"saves these versions and the list in another bucket. Then the bucket becomes a standby, and the primary " +
			"makes it equal to its own.",
	}
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only list the writes")
	c.Flags().StringVar(&q.SaveIn, "save-in", "", "`bucket` for the writes that did not arrive (default: BUCKET-diverged-TERM)")
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		q.Bucket, e.interrupted = args[0], "run the command again"
		j := newJob(e)
		defer j.end()
		a, err := ops.Call(cmd.Context(), cl, ops.ReplicateRejoin, &q, func(line json.RawMessage) error {
			var event ops.RejoinEvent
			if err := json.Unmarshal(line, &event); err != nil {
				return err
			}
			if w := event.Write; w != nil {
				return j.print(w, "%s\t%s\t%s\t%s", w.Kind, printable(w.Key), w.Version, lostWriteNotes(w))
			}
			j.line.Show(progress.State{What: "comparing " + q.Bucket, Done: int64(event.Examined), Unit: "versions"})
			return nil
		})
		if err != nil {
			return err
		}
		a.Writes = []ops.LostWrite{} // they were printed
		return j.print(a, "%s", rejoinSummary(a))
	}
	return c
}

func lostWriteNotes(w *ops.LostWrite) string {
	notes := []string{time.UnixMilli(w.ModifiedMs).UTC().Format(time.RFC3339)}
	if w.Superseded {
		notes = append(notes, "the key has changed at the new primary")
	}
	if w.Stays {
		notes = append(notes, "stays in the bucket (object lock or SSE-C)")
	}
	return strings.Join(notes, "; ")
}

func rejoinSummary(a *ops.RejoinAnswer) string {
	var lines []string
	if a.Changed || a.Role == ops.RoleDiverged {
		lines = append(lines, fmt.Sprintf("writes that did not reach %s: %d (%d versions compared)", a.URL, a.Lost, a.Examined))
	}
	if a.Unsure {
		lines = append(lines, "it is not known what had been delivered, so the list may include versions that the new primary has deleted")
	}
	if a.Role == ops.RoleDiverged {
		return strings.Join(append(lines, "nothing was changed"), "\n")
	}
	if a.SavedIn != "" {
		lines = append(lines, fmt.Sprintf("the writes that did not arrive are saved in the bucket %s, with a list under .minikv-rejoin/", a.SavedIn))
	}
	return strings.Join(append(lines, fmt.Sprintf("%s is the standby of %s; follow it with: minikv replicate wait %[1]s", a.Bucket, a.URL)), "\n")
}

func newReplicateUnpair(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "unpair BUCKET", Short: "End the pair of a primary and its standby", Args: oneArg("bucket"),
		Long: "Make a primary or a standby an ordinary bucket that accepts writes. It keeps all its objects. Changes " +
			"that were not sent yet are dropped: run minikv replicate wait first. Run this at both sites.",
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PairAnswer, error) {
		return ops.Call(ctx, cl, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: args[0]}, nil)
	}, func(a *ops.PairAnswer) error {
		return say(e, "%s is an ordinary bucket; unpair %s too, unless that is done", a.Bucket, a.URL)
	})
	return c
}

// printPairs lists the roles of buckets that have or are a standby.
func printPairs(w io.Writer, pairs []*ops.Pair) error {
	var rows [][]string
	for _, p := range pairs {
		if p != nil {
			rows = append(rows, []string{p.Bucket, p.Role, strconv.Itoa(int(p.Term)), time.UnixMilli(p.SinceMs).UTC().Format(time.RFC3339), orDash(p.Note())})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, "BUCKET ROLE TERM SINCE NOTE", rows)
}
