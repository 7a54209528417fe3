//go:build faults

package vfs

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
)

// faultFile is the environment variable that names a file of rules for delaying operations. The
// file may change at any time. Each line is a rule:
//
//	PART KINDS LEAST MOST
//
// An operation whose path contains PART and whose kind is in KINDS waits for a random duration
// between LEAST and MOST. KINDS is a comma-separated list of OpKind names, or "changes" for all
// kinds that modify the disk. A waiting operation continues as soon as its rule is removed.
const faultFile = "FAULTS_OF_MINIKV_DISK"

// withFaultFile wraps fs so that operations are delayed by the rules in the fault file, if one is
// set.
func withFaultFile(fs FS) FS {
	name := os.Getenv(faultFile)
	if name == "" {
		return fs
	}
	return NewInject(fs, Hooks{Before: func(op Op) Fault {
		delayByRules(name, op)
		return Fault{}
	}})
}

// faultPollInterval is the interval at which a delayed operation checks whether its rule still
// exists.
const faultPollInterval = 20 * time.Millisecond

// delayByRules sleeps for the duration that the rule for op demands, or until the rule is removed.
func delayByRules(name string, op Op) {
	least, most, ok := faultOf(name, op)
	if !ok {
		return
	}
	end := time.Now().Add(least + rand.N(most-least+1))
	for ok && time.Now().Before(end) {
		time.Sleep(min(faultPollInterval, time.Until(end)))
		_, _, ok = faultOf(name, op)
	}
}

// includesKind reports whether the KINDS field of a rule includes k.
func includesKind(kinds string, k OpKind) bool {
	return kinds == "changes" && k.Changes() || slices.Contains(strings.Split(kinds, ","), k.String())
}

// faultOf returns the delay range of the first rule in the file name that matches op.
func faultOf(name string, op Op) (least, most time.Duration, ok bool) {
	text, err := os.ReadFile(name)
	if err != nil {
		return 0, 0, false
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) != 4 || !strings.Contains(op.Path, f[0]) || !includesKind(f[1], op.Kind) {
			continue
		}
		least, err1 := time.ParseDuration(f[2])
		most, err2 := time.ParseDuration(f[3])
		return least, max(least, most), err1 == nil && err2 == nil
	}
	return 0, 0, false
}
