package command

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// spaceTimeout limits the wait for the usable space, because status must also work in an outage.
const spaceTimeout = 5 * time.Second

// spaceText describes how much more data fits into the pool that new objects use by default.
func spaceText(ctx context.Context, cl *client.Client, st *ops.StatusAnswer) string {
	if st.Counts == nil {
		return "unknown without a leader"
	}
	if refusesForSpace(st) {
		return fmt.Sprintf("none left for new objects; %s stored", bytesText(st.Counts.Bytes))
	}
	ctx, cancel := context.WithTimeout(ctx, spaceTimeout)
	defer cancel()
	a, err := ops.Call(ctx, cl, ops.PoolList, &ops.None{}, nil)
	if err != nil {
		return "unknown: " + errs.Plain(err)
	}
	for _, p := range a.Pools {
		if p.Default {
			return fmt.Sprintf("about %s usable for new objects; %s stored", bytesText(p.UsableBytes), bytesText(st.Counts.Bytes))
		}
	}
	return "unknown: this version of the server does not estimate it"
}

// refusesForSpace reports whether full disks keep the whole store from accepting objects.
func refusesForSpace(st *ops.StatusAnswer) bool {
	has := func(kind ops.ProblemKind) bool {
		return slices.ContainsFunc(st.Problems, func(p ops.Problem) bool { return p.Code == kind.Code })
	}
	volumesFull := has(ops.ProblemVolumeFull) && has(ops.ProblemNoWritableShard)
	return volumesFull || has(ops.ProblemZoneFull) || has(ops.ProblemLeaderFull)
}

// printVerdict prints the health with its reasons, the usable space, what to do, and what the
// store survives.
func printVerdict(w io.Writer, st *ops.StatusAnswer, space string) {
	const indent = "\n         "
	fmt.Fprintf(w, "health   %s\n", strings.Join(append([]string{string(st.Health)}, reasonsOf(st)...), indent))
	fmt.Fprintf(w, "space    %s\nto do    %s\n", space, strings.Join(nextSteps(st), indent))
	if st.Redundancy != nil {
		fmt.Fprintf(w, "safety   %s\n", st.Redundancy.Survives.Text)
	}
	if st.Backup != nil {
		fmt.Fprintf(w, "backup   %s\n", backupStatusText(st.Backup))
	}
	for _, n := range st.Notes {
		fmt.Fprintf(w, "note     %s\n", n)
	}
}

// reasonsOf returns the outage, and the problems that it does not explain.
func reasonsOf(st *ops.StatusAnswer) []string {
	if st.Outage == nil {
		return st.Reasons
	}
	reasons := []string{st.Outage.Text}
	for _, p := range st.Problems {
		if !p.InOutage {
			reasons = append(reasons, p.Message)
		}
	}
	return reasons
}

// stepLines returns the text of each step, with its command on a line of its own.
func stepLines(steps []ops.Step) (lines []string) {
	for _, s := range steps {
		if s.Command == "" {
			lines = append(lines, s.Text)
		} else {
			lines = append(lines, s.Text+":", "  "+s.Command)
		}
	}
	return lines
}

// manualLink matches a Markdown link from the reference to another page of the manual.
var manualLink = regexp.MustCompile(`\[([^]]*)\]\(([^)]*)\)`)

// plainLinks replaces each manualLink with its text and the path of its page.
func plainLinks(markdown string) string {
	text := manualLink.ReplaceAllString(markdown, "$1 (docs/reference/$2)")
	return strings.ReplaceAll(text, "reference/../", "")
}

// nextSteps returns the advice for the outage, and for each other kind of problem in st. A remedy
// never stands alone, because the advice says what must be done before it is run.
func nextSteps(st *ops.StatusAnswer) (steps []string) {
	switch {
	case st.Health == ops.Healthy:
		return []string{"nothing"}
	case st.Searching: // the usual advice could give up a volume that has the data
		return []string{"follow the messages above, and remove no volume until the search after the restore has ended"}
	}
	if st.Outage != nil {
		steps = stepLines(st.Outage.Steps)
	}
	for _, kind := range ops.ProblemKinds() {
		advice := string(kind.Code) + ": " + plainLinks(kind.Action)
		for _, p := range st.Problems {
			if p.Code != kind.Code || p.InOutage {
				continue
			}
			if p.Steps != nil {
				steps = append(steps, stepLines(p.Steps)...)
				continue
			}
			if !slices.Contains(steps, advice) {
				steps = append(steps, advice)
			}
			if remedy := "  remedy: " + p.Remedy; p.Remedy != "" && steps[len(steps)-1] != remedy {
				steps = append(steps, remedy)
			}
		}
	}
	if steps == nil { // a server of another release has no codes, or unknown ones
		return []string{"follow the messages above"}
	}
	return steps
}
