package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// The time between two stalls is random, around a mean that doubles from gapFirst to gapMax. So a
// test of a few milliseconds is stalled too, and a long one runs for 1 to 3 s at a time.
const (
	gapFirst = 20 * time.Millisecond
	gapMax   = 2 * time.Second
)

// runStalled runs cmd in a process group of its own, which it stalls repeatedly for the given time.
func runStalled(cmd *exec.Cmd, length time.Duration) (stalls int, err error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 10 * time.Second // a server that a test has left behind may hold the output open
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	defer send(-cmd.Process.Pid, syscall.SIGKILL)
	if length == 0 {
		return 0, cmd.Wait()
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for gap := gapFirst; ; gap = min(2*gap, gapMax) {
		select {
		case err := <-ended:
			return stalls, err
		case <-time.After(gap/2 + rand.N(gap)):
		}
		if stallGroup(cmd.Process.Pid, length) {
			stalls++
		}
	}
}

// stallGroup suspends the process group of a test for length, and reports whether it did. It does
// nothing while the test has suspended one of its servers, which SIGCONT would resume.
func stallGroup(test int, length time.Duration) bool {
	send(test, syscall.SIGSTOP) // so that it freezes nothing during the check
	if hasFrozenMember(test) {
		send(test, syscall.SIGCONT)
		return false
	}
	send(-test, syscall.SIGSTOP)
	time.Sleep(length)
	send(-test, syscall.SIGCONT)
	return true
}

// hasFrozenMember reports whether a process of the group, other than its leader, is stopped.
func hasFrozenMember(leader int) bool {
	paths, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range paths {
		stat, err := os.ReadFile(path)
		if err != nil || path == fmt.Sprintf("/proc/%d/stat", leader) {
			continue
		}
		var state string
		var parent, group int
		afterName := string(stat[bytes.LastIndexByte(stat, ')')+1:])
		_, err = fmt.Sscan(afterName, &state, &parent, &group)
		if err == nil && group == leader && state == "T" {
			return true
		}
	}
	return false
}

func send(pid int, signal syscall.Signal) {
	_ = syscall.Kill(pid, signal) // the process may have ended
}
