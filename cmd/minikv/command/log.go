package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/units"
)

func newLog(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "log", Short: "Follow the logs of all nodes", Args: noArgs, Aliases: []string{"logs"},
		Example: "  minikv log --level warn\n  minikv log --node n2 --no-requests --last 50 --no-follow",
		Long: "Print the last 1,000 log lines of each node, and then new ones until Ctrl-C. Requires root " +
			"credentials or admin:ConsoleLog; only root sees the lines of requests.\n\n" +
			"Nodes that do not answer and lines that were dropped are reported on standard error, and the " +
			"command then exits with 8.\n\n--since cannot reach further back than those 1,000 lines. " + timeHelp,
	}
	q := ops.LogRequest{Last: new(int)}
	c.Flags().StringVar(&q.Node, "node", "", "only the lines of this node")
	c.Flags().StringVar(&q.Level, "level", "", "only this level and higher ones: debug, info, warn or error")
	c.Flags().StringVar(&q.Contains, "grep", "", "only lines that contain this text, ignoring case")
	c.Flags().IntVarP(q.Last, "last", "n", ops.LogLinesKept, "begin with this many earlier lines of each node, up to 1000")
	c.Flags().BoolVar(&q.NoRequests, "no-requests", false, "leave out the line of each request")
	noFollow := c.Flags().Bool("no-follow", false, "exit after the earlier lines")
	follow := c.Flags().BoolP("follow", "f", true, "continue with new lines")
	sinceText := c.Flags().String("since", "", "only lines from this `time` on, such as 10m")
	runClient(e, c, func(ctx context.Context, cl *client.Client, _ []string) error {
		if *noFollow && *follow && c.Flags().Changed("follow") {
			return usagef("--follow and --no-follow contradict each other; use only one")
		}
		since, err := e.timeFlag("since", *sinceText)
		if err != nil {
			return err
		}
		q.Level = units.LogLevel(q.Level)
		if err := q.Check(); err != nil {
			return usagef("%s", errs.Message(err))
		}
		q.Follow = *follow && !*noFollow
		state := streamState{e: e}
		_, err = ops.Call(ctx, cl, ops.Log, &q, func(event json.RawMessage) (err error) {
			var ev ops.LogEvent
			if err := json.Unmarshal(event, &ev); err != nil {
				return err
			}
			state.report(ev.Nodes, ev.Dropped)
			switch {
			case ev.Line == nil || ev.Line.Time.Before(since):
			case e.json:
				err = printJSON(e.out, ev.Line)
			default:
				_, err = fmt.Fprintln(e.out, ev.Line.Node, ev.Line.Text())
			}
			return err
		})
		return state.end(ctx, err)
	})
	c.AddCommand(newLogLevel(e))
	return c
}

func newLogLevel(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "level [LEVEL]", Short: "Show the log level, or change it for a limited time", Args: atMostOneArg("level"),
		Example: "  minikv log level\n  minikv log level debug --for 10m\n  minikv log level reset", ValidArgs: []string{"debug", "info", "warn", "error", "reset"},
		Long: "Show the log level of all nodes, or set it to debug, info, warn or error. Each node returns to its " +
			"log-level setting by itself after --for, when it restarts, or with the level reset. Changing " +
			"the level requires root credentials.\n\n" + missingHelp,
	}
	var q ops.LogLevelRequest
	var period time.Duration
	c.Flags().DurationVar(&period, "for", 10*time.Minute, "time until the configured level returns, from 1s to 24h")
	c.Flags().StringVar(&q.Node, "node", "", "change only this node")
	runClient(e, c, func(ctx context.Context, cl *client.Client, args []string) (err error) {
		var a *ops.LogLevelAnswer
		switch {
		case len(args) == 0 && (c.Flags().Changed("for") || q.Node != ""):
			return usagef("--for and --node need a level, as in: minikv log level debug --for 10m")
		case len(args) == 0:
			a, err = ops.Call(ctx, cl, ops.LogLevels, &ops.None{}, nil)
		case period < time.Second || period > ops.LogLevelSecondsMax*time.Second:
			return usagef("--for: %s is not allowed; allowed: 1s to 24h", period)
		case strings.EqualFold(args[0], "reset") && c.Flags().Changed("for"):
			return usagef("reset takes effect at once; leave out --for")
		default:
			if q.Level = units.LogLevel(args[0]); q.Level != "reset" {
				q.Seconds = int64(period.Round(time.Second) / time.Second)
			}
			if err := q.Check(); err != nil {
				return usagef("%s", errs.Message(err))
			}
			a, err = ops.Call(ctx, cl, ops.LogLevel, &q, nil)
		}
		if err != nil {
			return err
		}
		if e.json {
			return cmp.Or(printJSON(e.out, a), missingNodesError(a.Missing))
		}
		var rows [][]string
		for _, n := range a.Nodes {
			until := "-"
			if n.Until != nil {
				until = timeText(*n.Until)
			}
			rows = append(rows, []string{n.Node, n.Level, n.Configured, until})
		}
		return cmp.Or(table(e.out, "NODE LEVEL CONFIGURED UNTIL", rows), missingNodesError(a.Missing))
	})
	return c
}

func atMostOneArg(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			return usagef("%s takes at most one %s; see %[1]s --help", cmd.CommandPath(), what)
		}
		return nil
	}
}
