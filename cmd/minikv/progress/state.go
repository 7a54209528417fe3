package progress

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"minikv/internal/ops"
)

// State is the progress of a task. Fields that are unknown are left zero and are not shown.
type State struct {
	What  string // the activity, such as "verifying 0000002a.small.seg"
	Done  int64
	Total int64
	Least bool          // Total is a lower bound that is still being counted
	Unit  string        // unit of Done and Total, such as "shards"; empty for bytes
	Left  time.Duration // remaining time; if 0, it is estimated from the rate
	More  string        // extra text at the end of the line, such as "2 bad"
}

const barWidth = 20

// text formats s as a line of at most width characters, such as:
//
//	a/b  [========>           ]  42%  1.2 GiB of 2.9 GiB, 120.0 MiB/s, 14s left; 2 bad
func (s State) text(perSecond float64, elapsed time.Duration, width int) string {
	var b strings.Builder
	b.WriteString(Printable(s.What))
	if s.Total > 0 && !s.Least {
		share := min(float64(s.Done)/float64(s.Total), 1)
		full := int(share * barWidth)
		bar := strings.Repeat("=", full)
		if full < barWidth {
			bar += ">" + strings.Repeat(" ", barWidth-full-1)
		}
		fmt.Fprintf(&b, "  [%s] %3.0f%%", bar, math.Floor(100*share))
	}
	fmt.Fprintf(&b, "  %s", strings.Join(s.figures(perSecond, elapsed), ", "))
	if s.More != "" {
		b.WriteString("; " + s.More)
	}
	if r := []rune(b.String()); len(r) > width {
		return string(r[:max(width, 0)])
	}
	return b.String()
}

func (s State) figures(perSecond float64, elapsed time.Duration) (all []string) {
	switch {
	case s.Total > 0 && s.Least:
		all = append(all, s.amount(float64(s.Done))+" of at least "+s.amount(float64(s.Total))+s.unit())
	case s.Total > 0:
		all = append(all, s.amount(float64(s.Done))+" of "+s.amount(float64(s.Total))+s.unit())
	case s.Done > 0:
		all = append(all, s.amount(float64(s.Done))+s.unit())
	}
	if perSecond > 0 {
		all = append(all, s.amount(perSecond)+"/s")
	}
	left := s.Left
	if left == 0 && !s.Least && s.Total > s.Done && perSecond > 0 {
		left = time.Duration(min(float64(s.Total-s.Done)/perSecond, 1e9) * float64(time.Second))
	}
	if left > 0 {
		return append(all, left.Round(time.Second).String()+" left")
	}
	return append(all, elapsed.Round(time.Second).String())
}

func (s State) unit() string {
	if s.Unit == "" {
		return ""
	}
	return " " + s.Unit
}

func (s State) amount(n float64) string {
	switch {
	case s.Unit == "":
		return ops.BytesText(uint64(n))
	case n < 10 && n != math.Floor(n):
		return strconv.FormatFloat(n, 'f', 1, 64)
	}
	return strconv.FormatFloat(math.Round(n), 'f', 0, 64)
}

// Printable returns s, quoted if it begins with a quote or has unprintable characters, which would
// confuse a terminal or a script that splits at newlines and tabs.
func Printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) || strings.HasPrefix(s, `"`) {
		return strconv.Quote(s)
	}
	return s
}

// meter measures the rate of progress as an exponential moving average over the last few seconds.
type meter struct {
	perSecond float64
	done      int64
	at        time.Time
}

const meterTimeConstant = 5 * time.Second

func (m *meter) add(done int64, at time.Time) {
	passed := at.Sub(m.at)
	switch {
	case m.at.IsZero():
	case passed <= 0:
		return
	default:
		rate := float64(done-m.done) / passed.Seconds()
		if m.perSecond == 0 {
			m.perSecond = rate
		}
		m.perSecond += (rate - m.perSecond) * (1 - math.Exp(-passed.Seconds()/meterTimeConstant.Seconds()))
	}
	m.done, m.at = done, at
}
