package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// schedulerTimes returns how long the threads of a process have run, and how long they have waited
// for a CPU. It reads /proc/PID/task/TID/schedstat, whose values are in nanoseconds.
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

// printMemory prints the resident memory of a process. It distinguishes private memory from pages
// of mapped files, which the kernel can reclaim.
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
