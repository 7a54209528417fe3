package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

// missingHelp ends the help of the commands that ask all nodes.
const missingHelp = "A node that does not answer is named on standard error, and the command exits with 8."

// incompleteError says that a result is incomplete, or reports problems.
type incompleteError string

func (e incompleteError) Error() string { return string(e) }

// lackingNodes returns the error for an answer that lacks some nodes, or nil.
func lackingNodes(missing []ops.MissingNode) error {
	if len(missing) == 0 {
		return nil
	}
	return incompleteError("the result is incomplete: " + missingText(missing))
}

func missingText(missing []ops.MissingNode) string {
	var parts []string
	for _, m := range missing {
		parts = append(parts, fmt.Sprintf("node %s is missing (%s)", printable(m.Node), printable(m.Reason)))
	}
	return strings.Join(parts, "; ")
}

// runClient makes a command of a function that needs a client.
func runClient(e *env, c *cobra.Command, run func(ctx context.Context, cl *client.Client, args []string) error) {
	var conn connection
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		return run(cmd.Context(), cl, args)
	}
}

// streamState reports the nodes and the losses of a live stream on standard error.
type streamState struct {
	e       *env
	missing []ops.MissingNode
	dropped uint64
}

func (s *streamState) report(nodes *ops.StreamNodes, dropped *ops.StreamDropped) {
	if nodes != nil {
		s.missing = nodes.Missing
		text := "watching " + orDash(strings.Join(nodes.Watching, ", "))
		if len(nodes.Missing) > 0 {
			text += "; " + missingText(nodes.Missing)
		}
		fmt.Fprintln(s.e.err, "minikv:", text)
	}
	if dropped != nil {
		s.dropped += dropped.Count
		fmt.Fprintf(s.e.err, "minikv: %d lines of node %s were dropped because they came faster than they were read\n", dropped.Count, dropped.Node)
	}
}

// end returns the result of the command. Ctrl-C is the normal end of a stream.
func (s *streamState) end(ctx context.Context, err error) error {
	switch {
	case err != nil && ctx.Err() == nil:
		return err
	case s.dropped > 0 && len(s.missing) == 0:
		return incompleteError(fmt.Sprintf("the result is incomplete: %d lines were dropped", s.dropped))
	}
	return lackingNodes(s.missing)
}

// millisText shows a duration with about three digits.
func millisText(ms float64) string {
	switch {
	case ms < 10:
		return fmt.Sprintf("%.2fms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0fms", ms)
	}
	return fmt.Sprintf("%.1fs", ms/1000)
}
