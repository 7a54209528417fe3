package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"minikv/internal/errs"
)

// LockName is the file that the owner of a data directory keeps locked. Its content identifies the
// owner.
const LockName = "LOCK"

var errHeld = errors.New("held")

// LockDir locks the directory for this process. If another holder has the lock, it returns
// errs.Conflict with the holder's process id, host and start time. The lock is released by Close,
// or when the process ends in any way.
//
// If the holder is being killed, LockDir waits for up to 10 s, because the kernel releases the lock
// only after it has freed the holder's memory.
func LockDir(fs FS, dir string) (io.Closer, error) {
	const op = "vfs.LockDir"
	name := fs.PathJoin(dir, LockName)
	f, held, err := lockOS(fs, name)
	// The holder must look alive twice in a row, because a process also looks alive between receiving
	// its signal and beginning to exit.
	for alive, end := 0, time.Now().Add(dyingTimeout); errors.Is(err, errHeld) && alive < 2 && time.Now().Before(end); {
		alive++
		if holderDying(fs, name) {
			alive = 0
		}
		time.Sleep(dyingPoll)
		f, held, err = lockOS(fs, name)
	}
	if errors.Is(err, errHeld) {
		return nil, errs.E(op, errs.Conflict, "%s is in use by %s", dir, holder(fs, name))
	}
	if err != nil {
		return nil, errs.WrapKind(op, errs.Unavailable, err)
	}
	host, _ := os.Hostname()
	text := fmt.Sprintf("process %d on %s since %s\n", os.Getpid(), host, time.Now().UTC().Format(time.RFC3339))
	if err := rewrite(f, text); err != nil && !IsNoSpace(err) { // the text is only for messages
		held.Close()
		return nil, errs.WrapKind(op, errs.Unavailable, err)
	}
	return held, nil
}

// lockTextLen is the length to which a lock file is padded, so that a shorter text completely
// overwrites a longer one.
const lockTextLen = 256

func rewrite(f File, text string) error {
	b := []byte(text + strings.Repeat("\n", max(0, lockTextLen-len(text))))
	_, err := f.WriteAt(b, 0) // no sync is needed, because a crash releases the lock
	return err
}

// LockDir waits up to dyingTimeout for a holder that is being killed, and tries the lock every
// dyingPoll.
const (
	dyingTimeout = 10 * time.Second
	dyingPoll    = 5 * time.Millisecond
)

// holderDying reports whether the process that the lock file names is on this machine, and is
// exiting or has exited.
func holderDying(fs FS, name string) bool {
	var pid int
	var host string
	if _, err := fmt.Sscanf(holder(fs, name), "process %d on %s since", &pid, &host); err != nil || pid <= 0 {
		return false
	}
	own, err := os.Hostname()
	return err == nil && host == own && pid != os.Getpid() && dying(pid)
}

func holder(fs FS, name string) string {
	b, err := ReadFile(fs, name, 1<<16)
	if text := strings.TrimSpace(string(b)); err == nil && text != "" {
		return text
	}
	return "another process"
}

// lockNamed takes the lock with fs.Lock. It locks a second file next to name, because Pebble
// truncates the file that it locks, which would erase the holder's description.
func lockNamed(fs FS, name string, f File) (File, io.Closer, error) {
	l, err := fs.Lock(name + ".held")
	if err != nil {
		f.Close()
		return nil, nil, errHeld
	}
	return f, closers{l, f}, nil
}

type closers []io.Closer

func (c closers) Close() error {
	var first error
	for _, x := range c {
		if err := x.Close(); err != nil && first == nil {
			first = err
		}
	}
	return first
}
