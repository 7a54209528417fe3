package command

import (
	"fmt"
	"io"
	"strings"

	"minikv/internal/ops"
)

// printLinkTable prints what each node of a cluster has measured, followed by an empty line. It
// prints nothing if no node reports a link.
func printLinkTable(w io.Writer, st *ops.StatusAnswer) error {
	if len(st.Links) == 0 {
		return nil
	}
	var rows [][]string
	for _, n := range st.Nodes {
		sync, lag := "-", "-"
		for _, c := range st.Coordinators {
			if c.Node == n.Node {
				sync, lag = delayText(c.Sync), lagText(c.Lag, c.Up)
			}
		}
		rows = append(rows, []string{n.Node, sync, lag, orDash(roundTripsText(st.Links, n.Node))})
	}
	if err := table(w, "FROM LOG-SYNC LAG ROUND-TRIPS", rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w)
	return err
}

// roundTripsText formats the links of one node, such as "n2 1.2ms, n3 broken".
func roundTripsText(links []ops.StatusLink, from string) string {
	var all []string
	for _, l := range links {
		switch {
		case l.From != from:
		case l.Broken:
			all = append(all, l.To+" broken")
		case !l.Up:
			all = append(all, l.To+" down")
		default:
			all = append(all, l.To+" "+delayText(l.RoundTrip))
		}
	}
	return strings.Join(all, ", ")
}

// delayText formats a number of seconds as milliseconds, such as "0.25ms" or "150ms". It returns
// "-" for 0, which stands for an unknown time.
func delayText(seconds float64) string {
	switch ms := 1000 * seconds; {
	case ms == 0:
		return "-"
	case ms < 1:
		return fmt.Sprintf("%.2fms", ms)
	case ms < 10:
		return fmt.Sprintf("%.1fms", ms)
	default:
		return fmt.Sprintf("%.0fms", ms)
	}
}

// lagText formats the lag of a coordinator, which is known only if that is up.
func lagText(seconds float64, up bool) string {
	if !up {
		return "-"
	}
	return fmt.Sprintf("%.1fs", seconds)
}
