package command

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/certs"
	"minikv/internal/client/s3client"
	"minikv/internal/config"
	"minikv/internal/ops"
)

// standbyCommands returns the subcommands of minikv replicate that manage a primary bucket and its
// standby.
func standbyCommands(e *env) []*cobra.Command {
	return []*cobra.Command{
		newReplicateStandby(e), newReplicatePrimary(e), newReplicateSwitch(e),
		newReplicatePromote(e), newReplicateRejoin(e), newReplicateUnpair(e),
	}
}

func printfLine(e *env, format string, args ...any) error {
	_, err := fmt.Fprintf(e.out, format+"\n", args...)
	return err
}

const setupNotesHelp = "For a standby, notes name the differences in the configuration of the two buckets, and the users and " +
	"keys that the standby lacks. Notes do not change the exit code."

func noteLines(notes []string) (lines []string) {
	for _, note := range notes {
		lines = append(lines, "note: "+note)
	}
	return lines
}

// otherSite holds the URL argument and the flags that identify the other site of a primary-standby
// pair.
type otherSite struct {
	remoteFlags
	remote *ops.RemoteAddRequest
}

func (o *otherSite) check(args []string, all bool) (err error) {
	if o.remote, err = o.request("", args[0]); err == nil && all && o.remote.RemoteBucket != "" {
		err = usagef("with --all, the buckets have the same names at both sites: leave the bucket out of the URL")
	}
	return err
}

func (o *otherSite) requestFor(bucket string) *ops.RemoteAddRequest {
	q := *o.remote
	q.Bucket = bucket
	return &q
}

// buckets lists the buckets of the other site, by connecting to it from this machine. Like minikv
// replicate primary --all, it omits the REST API's default bucket if that is empty.
func (o *otherSite) buckets(ctx context.Context, _ *client.Client) ([]string, error) {
	trust := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.remote.CACert != "" {
		// The error is ignored, because the server rejects a CA certificate that is not PEM.
		trust.RootCAs, _ = certs.ParsePool(o.remote.CACert, certs.WithSystem)
	}
	there := s3client.New(s3client.Config{
		URL:         o.remote.Endpoint,
		Region:      o.remote.Region,
		Credentials: s3client.Static(o.remote.AccessKey, o.remote.SecretKey, ""),
		HTTP:        s3client.NewHTTP(trust, 1).Do,
	})
	names, err := there.Buckets(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list the buckets of %s, which needs s3:ListAllMyBuckets there: %w", o.remote.Endpoint, err)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		if name != config.DefaultRESTBucket {
			return false
		}
		some, err := (&s3client.Bucket{Client: there, Name: name}).Versions(s3client.ListOptions{PageSize: 1}).Next(ctx)
		return err == nil && len(some) == 0
	}), nil
}

func newReplicateStandby(e *env) *cobra.Command {
	var other otherSite
	c := &cobra.Command{
		Use: "standby BUCKET URL", Short: "Make a bucket the standby of a bucket in another minikv store",
		Long: "Make a new or empty bucket the read-only standby of the bucket at URL. A standby gets every version " +
			"with its id, and can take over. Run this first, and then minikv replicate primary at the other site. " +
			"If that is a primary already and has lost its standby, it fills this bucket by itself.\n\n" + remoteHelp,
		Example: "  minikv replicate standby photos https://site-a.example.com:9000\n  minikv replicate standby --all https://site-a.example.com:9000",
	}
	other.addConnection(c, true)
	bucketCommand{
		allHelp: "all buckets that the credentials list at URL", extraArgs: 1, check: other.check, buckets: other.buckets,
		run: func(ctx context.Context, b *bucketRun) error {
			a, err := ops.Call(ctx, b.client, ops.ReplicateStandby, other.requestFor(b.bucket), nil)
			if err != nil {
				return err
			}
			var lines []string
			if a.Created {
				lines = append(lines, "created the bucket "+a.Bucket)
			}
			if a.Waiting && a.PeerRole == "" {
				return b.printResult(a, append(lines, fmt.Sprintf("%s is a standby and waits for %s; run minikv replicate primary at that site", a.Bucket, a.URL))...)
			}
			return b.printResult(a, append(lines, fmt.Sprintf("%s is the standby of %s", a.Bucket, a.URL))...)
		},
	}.add(e, c)
	return c
}

func newReplicatePrimary(e *env) *cobra.Command {
	var other otherSite
	c := &cobra.Command{
		Use: "primary BUCKET URL", Short: "Send a bucket to its new standby",
		Long: "Make a bucket the primary of the standby at URL, which minikv replicate standby has prepared. All " +
			"existing and new versions are sent there.\n\n" + setupNotesHelp + "\n\n" + remoteHelp,
		Example: "  minikv replicate primary photos https://site-b.example.com:9000\n  minikv replicate primary --all https://site-b.example.com:9000",
	}
	other.addConnection(c, true)
	versioning := c.Flags().Bool("enable-versioning", false, "enable versioning, which a primary needs, if the bucket does not have it")
	bucketCommand{
		allHelp: "all buckets that have no standby, or have one at URL", extraArgs: 1, check: other.check,
		buckets: func(ctx context.Context, cl *client.Client) ([]string, error) {
			a, err := ops.Call(ctx, cl, ops.ReplicateStatus, new(ops.ReplicationScope), nil)
			if err != nil {
				return nil, err
			}
			names := a.WithoutStandby
			for _, r := range a.Replications {
				if r.Pair != nil && r.Pair.Role == ops.RolePrimary && r.URL == other.remote.Endpoint+"/"+r.Bucket {
					names = append(names, r.Bucket)
				}
			}
			return names, nil
		},
		run: func(ctx context.Context, b *bucketRun) error {
			q := &ops.PrimaryRequest{RemoteAddRequest: *other.requestFor(b.bucket), EnableVersioning: *versioning}
			a, err := ops.Call(ctx, b.client, ops.ReplicatePrimary, q, nil)
			if err != nil {
				return err
			}
			return b.printResult(a, append(noteLines(a.Notes), fmt.Sprintf("%s is the primary of %s; follow it with: minikv replicate wait %[1]s", a.Bucket, a.URL))...)
		},
	}.add(e, c)
	return c
}

func newReplicateSwitch(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "switch BUCKET", Short: "Planned failover: let the standby take over, without losing a write",
		Long: "Run this at the primary. It refuses writes with 403, sends the rest, makes the standby the primary, " +
			"and becomes its standby. It is refused while changes are parked or objects were left out, and if the " +
			"standby protects the bucket less, for example without a Deny or default encryption. If it is " +
			"interrupted, neither site may accept writes: run it again.\n\n" + setupNotesHelp,
	}
	timeout := c.Flags().Duration("timeout", time.Minute, "give up and stay the primary if the standby has not caught up after this time")
	cancel := c.Flags().Bool("cancel", false, "accept writes again after an interrupted switch, instead of completing it")
	acceptLoss := c.Flags().Bool("accept-loss", false, "switch even if the standby protects the bucket less")
	bucketCommand{
		allHelp: "all buckets that are not yet the standby of their pair",
		buckets: replicatedBuckets(func(r *ops.Replication) bool {
			return r.Pair != nil && (r.Pair.Role != ops.RoleStandby || r.Pair.Handover)
		}),
		run: func(ctx context.Context, b *bucketRun) error {
			q := &ops.SwitchRequest{Bucket: b.bucket, TimeoutMs: max(timeout.Milliseconds(), 1), Cancel: *cancel, AcceptLoss: *acceptLoss}
			a, err := ops.Call(ctx, b.client, ops.ReplicateSwitch, q, nil)
			if err != nil {
				return err
			}
			return b.printResult(a, switchLines(a)...)
		},
		check: func([]string, bool) error {
			e.interrupted = "see minikv replicate status for the role of the bucket"
			if *timeout <= 0 {
				return usagef("--timeout is %v; it must be positive", *timeout)
			}
			return nil
		},
	}.add(e, c)
	return c
}

func switchLines(a *ops.PairAnswer) []string {
	lines := noteLines(a.Notes)
	switch {
	case a.Role == ops.RolePrimary:
		return append(lines, a.Bucket+" is the primary and accepts writes")
	case !a.Changed:
		return append(lines, fmt.Sprintf("%s is the standby already, and %s is the primary; to switch back, run this command there", a.Bucket, a.URL))
	case a.ReadOnlyMs > 0:
		lines = append(lines, fmt.Sprintf("writes were refused for %v", time.Duration(a.ReadOnlyMs)*time.Millisecond))
	}
	return append(lines, fmt.Sprintf("%s is the primary, and %s here is its standby; point your clients there", a.URL, a.Bucket))
}

func newReplicateRejoin(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "rejoin BUCKET", Short: "Make a former primary the standby, and save its writes that did not arrive",
		Long: "Run this at the old primary after minikv replicate promote at the other site. It prints a line for each " +
			"write that the new primary lacks: the kind, the key, the version id and notes, separated by tabs. It " +
			"saves these versions and the list in another bucket. Then the bucket becomes a standby, and the primary " +
			"makes it equal to its own.",
	}
	dryRun := c.Flags().Bool("dry-run", false, "only list the writes")
	saveIn := c.Flags().String("save-in", "", "`bucket` for the writes that did not arrive (default: BUCKET-diverged-TERM)")
	bucketCommand{
		allHelp: "all buckets of pairs", buckets: replicatedBuckets(func(r *ops.Replication) bool { return r.Pair != nil }),
		check: func(_ []string, all bool) error {
			e.interrupted = "run the command again"
			if all && *saveIn != "" {
				return usagef("with --all, each bucket saves its writes in a bucket of its own: leave out --save-in")
			}
			return nil
		},
		run: func(ctx context.Context, b *bucketRun) error {
			q := &ops.RejoinRequest{Bucket: b.bucket, DryRun: *dryRun, SaveIn: *saveIn, IfDiverged: b.oneOfMany}
			a, err := ops.Call(ctx, b.client, ops.ReplicateRejoin, q, func(line json.RawMessage) error {
				var event ops.RejoinEvent
				if err := json.Unmarshal(line, &event); err != nil {
					return err
				}
				if w := event.Write; w != nil {
					return b.printItem(w, "%s\t%s\t%s\t%s", w.Kind, printable(w.Key), w.Version, lostWriteNotes(w))
				}
				b.show(progress.State{What: "comparing " + q.Bucket, Done: int64(event.Examined), Unit: "versions"})
				return nil
			})
			if err != nil {
				return err
			}
			a.Writes = []ops.LostWrite{} // the writes were printed as they arrived
			return b.printResult(a, rejoinLines(a)...)
		},
	}.add(e, c)
	return c
}

func lostWriteNotes(w *ops.LostWrite) string {
	notes := []string{utcText(w.ModifiedMs)}
	if w.Superseded {
		notes = append(notes, "the key has changed at the new primary")
	}
	if w.Stays {
		notes = append(notes, "stays in the bucket (object lock or SSE-C)")
	}
	return strings.Join(notes, "; ")
}

func rejoinLines(a *ops.RejoinAnswer) (lines []string) {
	if a.Role == ops.RolePrimary || a.Role == ops.RoleLeaving {
		return []string{a.Bucket + " is the primary and has not diverged"}
	}
	if a.Changed || a.Role == ops.RoleDiverged {
		lines = append(lines, fmt.Sprintf("writes that did not reach %s: %d (%d versions compared)", a.URL, a.Lost, a.Examined))
	}
	lines = append(lines, noteLines(a.Notes)...)
	if a.Unsure {
		lines = append(lines, "it is not known what had been delivered, so the list may include versions that the new primary has deleted")
	}
	if a.Role == ops.RoleDiverged {
		return append(lines, "nothing was changed")
	}
	if a.SavedIn != "" {
		lines = append(lines, fmt.Sprintf("the writes that did not arrive are saved in the bucket %s, with a list under .minikv-rejoin/", a.SavedIn))
	}
	return append(lines, fmt.Sprintf("%s is the standby of %s; follow it with: minikv replicate wait %[1]s", a.Bucket, a.URL))
}

func newReplicateUnpair(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "unpair BUCKET", Short: "End the pair of a primary and its standby", Args: oneArg("bucket"),
		Long: "Make a primary or a standby an ordinary bucket that accepts writes. It keeps all its objects. Changes " +
			"that were not sent yet are dropped, so the command then asks first, or needs --yes. Run this at both sites.",
	}
	e.addYesFlag(c, droppingUnsent)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.PairAnswer, error) {
		isOtherSite := func(r ops.Replication) bool { return r.Pair != nil }
		if err := e.consent(ctx, func() (loss, error) { return unsentChanges(ctx, cl, args[0], isOtherSite) }); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: args[0]}, nil)
	}, func(a *ops.PairAnswer) error {
		return printfLine(e, "%s is an ordinary bucket; unpair %s too, unless that is done", a.Bucket, a.URL)
	})
	return c
}

// printPairs prints a table with the role of each bucket that is a primary or a standby. It skips
// nil pairs.
func printPairs(w io.Writer, pairs []*ops.Pair) error {
	var rows [][]string
	for _, p := range pairs {
		if p == nil {
			continue
		}
		note := p.Note()
		if p.CompleteMs > 0 {
			note = strings.TrimSuffix("complete up to "+utcText(p.CompleteMs)+"; "+note, "; ")
		}
		rows = append(rows, []string{p.Bucket, p.Role, strconv.Itoa(int(p.Term)), utcText(p.SinceMs), orDash(note)})
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return table(w, "BUCKET ROLE TERM SINCE NOTE", rows)
}

// withoutStandbyMax is the maximum number of names in the note about buckets without a standby.
const withoutStandbyMax = 20

func printWithoutStandby(w io.Writer, buckets []string) error {
	if len(buckets) == 0 {
		return nil
	}
	names := strings.Join(buckets[:min(len(buckets), withoutStandbyMax)], ", ")
	if len(buckets) > withoutStandbyMax {
		names += fmt.Sprintf(" and %d more, which --json lists", len(buckets)-withoutStandbyMax)
	}
	_, err := fmt.Fprintf(w, "\nnote: buckets without a standby: %s\n", names)
	return err
}
