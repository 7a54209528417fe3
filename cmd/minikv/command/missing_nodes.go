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

// missingHelp is the last paragraph of the help of commands that query all nodes.
const missingHelp = "A node that does not answer is named on standard error, and the command exits with 8."

// incompleteError reports that a command's result is incomplete or contains problems. It causes the
// exit code ExitDegraded.
type incompleteError string

func (incompleteError) ExitCode() (int, exitRank) { return ExitDegraded, rankResult }

func (e incompleteError) Error() string { return string(e) }

// missingNodesError returns an incompleteError that names the nodes that did not respond, or nil if
// missing is empty.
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

// runClient adds the connection flags to c, and makes c call run with a REST API client. Unlike
// runCall, it leaves all output to run.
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

// streamState tracks the gaps in the live stream of minikv log, trace or top: nodes that do not
// respond and lines that were dropped.
type streamState struct {
	e       *env
	missing []ops.MissingNode // nodes that are currently missing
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

// report records a change of the watched nodes or a count of dropped lines, and prints it to
// standard error. Either argument may be nil.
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

// end returns the command's error after the stream has ended with err. Ctrl-C is the normal end of
// a stream and is not an error. If the stream had gaps, end returns an incompleteError.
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

// millisText formats a duration in milliseconds with about three significant digits.
func millisText(ms float64) string {
	switch {
	case ms < 10:
		return fmt.Sprintf("%.2fms", ms)
	case ms < 1000:
		return fmt.Sprintf("%.0fms", ms)
	}
	return fmt.Sprintf("%.1fs", ms/1000)
}
