package command

import (
	"context"
	"fmt"
	"slices"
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

// missingNodesError returns the error for an answer that lacks some nodes, or nil.
func missingNodesError(missing []ops.MissingNode) error {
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
	missing []ops.MissingNode // at present
	missed  []string          // names of the nodes that were missing at any time
	dropped uint64
}

func (s *streamState) setMissing(missing []ops.MissingNode) {
	s.missing = missing
	for _, m := range missing {
		if !slices.Contains(s.missed, m.Node) {
			s.missed = append(s.missed, m.Node)
		}
	}
}

func (s *streamState) report(nodes *ops.StreamNodes, dropped *ops.StreamDropped) {
	if nodes != nil {
		s.setMissing(nodes.Missing)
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
	if err != nil && ctx.Err() == nil {
		return err
	}
	var gaps []string
	if len(s.missing) > 0 {
		gaps = append(gaps, missingText(s.missing))
	}
	for _, node := range s.missed {
		if !slices.ContainsFunc(s.missing, func(m ops.MissingNode) bool { return m.Node == node }) {
			gaps = append(gaps, "node "+printable(node)+" was missing for a time")
		}
	}
	if s.dropped > 0 {
		gaps = append(gaps, fmt.Sprintf("%d lines were dropped", s.dropped))
	}
	if len(gaps) == 0 {
		return nil
	}
	return incompleteError("the result is incomplete: " + strings.Join(gaps, "; "))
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
