package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/progress"
)

const maxDeleteHelp = "With --max-delete, the command first counts its deletions. If they are too many, it deletes nothing, " +
	"and exits with 4."

// transferLimits are the flags --parallel and --bandwidth.
type transferLimits struct {
	parallel  int
	bandwidth *rate.Limiter // nil if there is no limit
}

// bulkCommand is what cp, mv, sync, rm and rb share: the flags, guards and output of an
// objectcmd.Run.
type bulkCommand struct {
	doing, done   string // such as "copying" and "copied"
	quiet, dryRun bool
	deleteMax     *int64
	conn          connection
}

func (p *bulkCommand) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.BoolVarP(&p.quiet, "quiet", "q", false, "print only failures and warnings")
	f.BoolVar(&p.dryRun, "dry-run", false, "list what would be "+p.done+", and change nothing")
	acceptFlagSpelling(c, "dryrun", "dry-run")
	f.Func("parallel", fmt.Sprintf("`number` of objects to work on concurrently (default %d)", objectcmd.Parallel), func(text string) error {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > parallelMax {
			return fmt.Errorf("allowed: 1 to %d", parallelMax)
		}
		p.conn.transfers.parallel = n
		return nil
	})
}

func (p *bulkCommand) addBandwidthFlag(c *cobra.Command) {
	const usage = "send and receive at most this `size` per second in all, such as 10MiB; 0 is no limit"
	c.Flags().Func("bandwidth", usage, func(text string) (err error) {
		if text == "" {
			return errors.New("allowed: a size such as 10MiB, or 0")
		}
		p.conn.transfers.bandwidth, err = objectcmd.ParseBandwidth(text)
		return err
	})
}

func (p *bulkCommand) addMaxDeleteFlag(c *cobra.Command) {
	c.Flags().Func("max-delete", "delete nothing if that would be more than this `number` of files or objects", func(text string) error {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < 0 {
			return errors.New("allowed: a whole number from 0")
		}
		p.deleteMax = &n
		return nil
	})
}

func (p *bulkCommand) guards(e *env, line *progress.Line) objectcmd.Guards {
	g := objectcmd.Guards{
		DeleteMax: p.deleteMax,
		// A warning that cannot be written does not stop the work.
		Warn: func(text string) { _ = line.Print(e.err, "minikv: warning: %s\n", text) },
	}
	if !e.yes && !p.dryRun {
		g.Consent = func(ctx context.Context, count int64, text string) error {
			line.End()
			return e.consentTo(ctx, loss{count: uint64(count), text: text})
		}
	}
	return g
}

func (p *bulkCommand) run(ctx context.Context, e *env, store *objectcmd.Store, do func(context.Context, *objectcmd.Run) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// If the reader of the output exits, the Run must still remove its partial files and uploads.
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	e.interrupted = "some objects may have been " + p.done + "; run the command again"
	var (
		totals    objectcmd.Totals
		unwritten error
	)
	line, begun := e.progress(), time.Now()
	line.Show(p.state(totals))
	err := do(ctx, &objectcmd.Run{
		Store: store, Guards: p.guards(e, line), DryRun: p.dryRun, Parallel: p.conn.transfers.parallel,
		Report: func(r objectcmd.Result) {
			// The run continues after other failed writes, so its later results are still reported.
			printErr := p.print(e, line, r)
			unwritten = cmp.Or(unwritten, printErr)
			if errors.Is(printErr, syscall.EPIPE) {
				cancel()
			}
		},
		Progress: func(t objectcmd.Totals) {
			totals = t
			if line.Live() {
				line.Show(p.state(t))
			}
		},
	})
	line.End()
	signal.Stop(brokenPipes)
	if errors.Is(unwritten, syscall.EPIPE) {
		fmt.Fprintln(e.out) // ends the process with SIGPIPE, as shells expect
		return unwritten
	}
	p.summarize(e, totals, time.Since(begun))
	return cmp.Or(err, unwritten)
}

// summarize prints the summary on a terminal, unless one quick result has said it all.
func (p *bulkCommand) summarize(e *env, t objectcmd.Totals, took time.Duration) {
	results := t.Done + t.Untouched + t.Failed
	isWorthIt := results > 1 || t.Untouched > 0 || (t.Done > 0 && took > time.Second)
	if isWorthIt && isTerminal(e.err) && !p.quiet && !e.json {
		fmt.Fprintln(e.err, p.summary(t, took))
	}
}
