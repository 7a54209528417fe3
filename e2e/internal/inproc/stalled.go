package inproc

import (
	"runtime"
	"strings"
)

// AllStacks returns the stacks of all goroutines.
func AllStacks() string {
	stacks := make([]byte, 64<<20)
	return string(stacks[:runtime.Stack(stacks, true)])
}

// FindStalled returns the stacks of the goroutines in synctest bubbles that keep simulated time
// from advancing. stuck reports whether all of them are blocked.
func FindStalled(stacks string) (waiting string, stuck bool) {
	stuck = true
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if head, _, _ := strings.Cut(stack, "\n"); strings.Contains(head, "synctest bubble") && !strings.Contains(head, "(durable)") {
			waiting += stack + "\n"
			stuck = stuck && !strings.Contains(head, "[run") && !strings.Contains(head, "[GC") && !strings.Contains(head, "[syscall")
		}
	}
	return waiting, stuck && waiting != ""
}
