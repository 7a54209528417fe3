package bench

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// cpuOf returns the total CPU time of the local processes with the given IDs. A process that no
// longer exists counts as 0.
func cpuOf(processes []int) (sum time.Duration) {
	for _, pid := range processes {
		took, _ := processCPU(pid)
		sum += took
	}
	return sum
}

// CheckProcess returns an error if the CPU time of the process pid cannot be read on this machine.
func CheckProcess(pid int) error {
	_, err := processCPU(pid)
	return err
}

// processCPU returns the user and system CPU time of a process. They are fields 14 and 15 of
// /proc/PID/stat, in hundredths of a second; see proc_pid_stat(5).
func processCPU(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	// Skip the process name in parentheses, because it may contain spaces.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 13 {
		return 0, fmt.Errorf("cannot parse /proc/%d/stat", pid)
	}
	var sum time.Duration
	for _, f := range fields[11:13] {
		ticks, err := strconv.ParseInt(f, 10, 64)
		if err != nil {
			return 0, err
		}
		sum += time.Duration(ticks) * time.Second / 100
	}
	return sum, nil
}
