package vfs

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// lockOS opens name and locks it with flock(2). Such a lock belongs to the descriptor, so closing
// other descriptors of the file does not release it.
func lockOS(fs FS, name string) (File, io.Closer, error) {
	f, err := OpenFile(fs, name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, nil, err
	}
	if f.Fd() == ^uintptr(0) {
		return lockNamed(fs, name, f)
	}
	if err := tryFlock(f); err != nil {
		f.Close()
		if isLocked(err) {
			return nil, nil, errHeld
		}
		return nil, nil, err
	}
	return f, f, nil
}

// dying reports whether a process has exited or is about to: it no longer exists, is dead, is a
// zombie whose other threads may still be exiting, is exiting, or has a pending SIGKILL. It reads
// /proc; see proc_pid_status(5) and proc_pid_stat(5).
func dying(pid int) bool {
	f, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), ":")
		switch value = strings.TrimSpace(value); key {
		case "State":
			if strings.HasPrefix(value, "Z") || strings.HasPrefix(value, "X") {
				return true
			}
		case "SigPnd", "ShdPnd":
			const kill = 1 << (9 - 1)
			if set, err := strconv.ParseUint(value, 16, 64); err == nil && set&kill != 0 {
				return true
			}
		}
	}
	return exiting(pid)
}

// exiting reports whether the main thread of the process has the flag PF_EXITING.
func exiting(pid int) bool {
	const pfExiting = 0x4
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, ok := strings.Cut(string(b), ") ") // skip the command name, which may contain spaces
	fields := strings.Fields(rest)
	if err != nil || !ok || len(fields) < 7 {
		return false
	}
	flags, err := strconv.ParseUint(fields[6], 10, 64)
	return err == nil && flags&pfExiting != 0
}
