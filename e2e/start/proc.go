package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// schedulerTimes is how long the threads of a process ran, and waited for a processor. Source:
// /proc/pid/task/tid/schedstat, in nanoseconds.
func schedulerTimes(pid int) (ran, waited time.Duration) {
	names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, name := range names {
		var r, w time.Duration
		if b, err := os.ReadFile(name); err == nil {
			_, _ = fmt.Sscan(string(b), &r, &w)
		}
		ran, waited = ran+r, waited+w
	}
	return ran, waited
}

// printMemory tells what is resident: memory of the process's own, and pages of files that are
// mapped, of which the system takes back what it needs.
func printMemory(bin string, pid int, after time.Duration) error {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return err
	}
	kib := map[string]float64{}
	for line := range strings.Lines(string(b)) {
		name, rest, _ := strings.Cut(line, ":")
		var n float64
		if _, err := fmt.Sscan(rest, &n); err == nil {
			kib[name] = n
		}
	}
	fmt.Printf("%s is resident after %v: %.1f MiB, of these %.1f of its own and %.1f of files; at most %.1f\n", bin, after,
		kib["VmRSS"]/1024, (kib["RssAnon"]+kib["RssShmem"])/1024, kib["RssFile"]/1024, kib["VmHWM"]/1024)
	return nil
}
