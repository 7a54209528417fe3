package liveness

import (
	"strings"
	"testing"
	"time"

	"minikv/proto/coordpb"
)

// TestTwoProcessesWithOneVolume checks that the second of two running processes must exit. A
// process that was merely restarted must not, even if the last heartbeats of its previous run
// arrive late.
func TestTwoProcessesWithOneVolume(t *testing.T) {
	for _, c := range []struct {
		name, heard string // heard has a letter for the sender of each heartbeat, 0.9 s apart
		end         string // the processes that must exit
	}{
		{"one", "aaaaaa", ""},
		{"started anew", "aaabbbbb", ""},
		{"and its last words come late", "aaabababbbbbb", ""},
		{"a copy", "aaabababab", "b"},
		{"a copy comes again and again", "aaababababacacacac", "bc"},
		{"the first one is started anew beside it", "aaabababababccccc", "b"},
		{"heard by a new leader, the copy first", "bababababa", "b"},
		{"one that was away for long and replaced", "aaabbbbbbbbbababababa", "a"},
	} {
		p, now, end := Processes{}, time.Unix(1000, 0), ""
		for i, x := range strings.Split(c.heard, "") {
			r := joinOf("n1", x)
			r.Info.Start, r.Info.UptimeMs = []byte(x), int64(i)
			if x == "a" {
				r.Info.UptimeMs += 1e6
			}
			r.Volumes = []*coordpb.NodeVolume{{Incarnation: []byte("v")}}
			copied, must, _ := p.Heard(r, now)
			if must && !strings.Contains(end, x) {
				end += x
			}
			if must && (copied == "" || len(p.Copies(now)) != 1) {
				t.Errorf("%s: nobody is named", c.name)
			}
			now = now.Add(900 * time.Millisecond)
		}
		if end != c.end {
			t.Errorf("%s: %q must end, not %q", c.name, end, c.end)
		}
		if now = now.Add(rivalForget); len(p.Copies(now)) > 0 {
			t.Errorf("%s: it is told for ever", c.name)
		}
	}
	var p Processes // gateways may run from copies of one data directory
	for _, x := range strings.Split("abababab", "") {
		r := joinOf("n1", x)
		r.Info.Start = []byte(x)
		if copied, _, _ := p.Heard(r, time.Unix(1000, 0)); copied != "" {
			t.Error("a gateway was refused")
		}
	}
}

func TestClocksOfNodes(t *testing.T) {
	const h = time.Hour
	for _, c := range []struct {
		clocks []time.Duration // the clock offsets of n0, n1, ...
		// For each node, ahead has its offset from the median in hours, and astray has an x if it is an
		// outlier.
		ahead, astray string
	}{
		{[]time.Duration{0}, "0", "-"},
		{[]time.Duration{0, 0, h}, "001", "--x"},
		{[]time.Duration{h, h, 0}, "00-1", "--x"},
		{[]time.Duration{0, h}, "01", "--"},
		{[]time.Duration{0, 0, h, h}, "0011", "----"},
		{[]time.Duration{-h, 0, h}, "-101", "---"},
		{[]time.Duration{0, 10 * time.Minute, 20 * time.Minute}, "000", "---"},
	} {
		n, now, ahead, astray := Nodes{}, time.Unix(1e6, 0), "", ""
		for range 2 {
			ahead, astray = "", ""
			for i, off := range c.clocks {
				r := joinOf("n"+string(rune('0'+i)), string(rune('a'+i)))
				r.Info.ClockMs = now.Add(off).UnixMilli()
				n.Heard(r, false, now)
			}
			for i := range c.clocks {
				ms, far := n.ClockOf("n"+string(rune('0'+i)), now)
				ahead += time.Duration(ms * int64(time.Millisecond)).Truncate(h).String()
				astray += map[bool]string{true: "x", false: "-"}[far]
			}
		}
		if ahead = strings.NewReplacer("h0m0s", "", "0s", "0").Replace(ahead); ahead != c.ahead || astray != c.astray {
			t.Errorf("%v: ahead %s, want %s; astray %s, want %s", c.clocks, ahead, c.ahead, astray, c.astray)
		}
	}
}
