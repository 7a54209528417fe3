package runcmd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
)

// Signals returns the signals that stop a store, or that are passed on to its command. It leaves
// out those that this process ignores, as under nohup, so that the command ignores them too.
func Signals() []os.Signal {
	all := []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2}
	return slices.DeleteFunc(all, signal.Ignored)
}

const signalCodeBase = 128

// SignalCode returns the exit code that a shell reports for a process that a signal has ended.
func SignalCode(sig os.Signal) int { return signalCodeBase + int(sig.(syscall.Signal)) }

// Run runs a command against the store, passes signals on to it, and returns its exit code. The
// command stays in this process group, so that terminals, pipelines and job control treat it as if
// it had been started directly.
func (s *Store) Run(cmd *exec.Cmd, signals <-chan os.Signal) (int, error) {
	group := newWitness()
	defer group.close()
	cmd.Env = s.environ()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	defer s.dir.usedBy(cmd.Process.Pid)()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case err := <-ended:
			return exitCode(err)
		case sig := <-signals:
			delivered := group.signaled(sig) && isInThisGroup(cmd.Process.Pid)
			if !delivered {
				_ = cmd.Process.Signal(sig) // the command may have just ended
			}
		}
	}
}

func exitCode(waitErr error) (int, error) {
	exit, ok := errors.AsType[*exec.ExitError](waitErr)
	if !ok {
		return 0, waitErr
	}
	if status := exit.Sys().(syscall.WaitStatus); status.Signaled() {
		return SignalCode(status.Signal()), nil
	}
	return exit.ExitCode(), nil
}

func isInThisGroup(pid int) bool {
	group, err := syscall.Getpgid(pid)
	return err == nil && group == syscall.Getpgrp()
}

// witness tells a signal for the whole process group, such as that of Ctrl-C, from one for this
// process alone. The command must not get the former twice, because test runners then skip their
// cleanup. Go does not reveal a signal's sender, so the witness keeps an idle shell in the group.
type witness struct {
	shell *script
	seen  map[os.Signal]bool // signals for the group that this process has yet to handle
}

func newWitness() *witness { return &witness{startWitnessShell(), map[os.Signal]bool{}} }

// startWitnessShell starts a shell that exits with the SignalCode of the first signal that it gets.
// The traps prevent a core dump.
func startWitnessShell() *script {
	traps := ""
	for _, sig := range Signals() {
		traps += fmt.Sprintf("trap 'exit %d' %d; ", SignalCode(sig), sig)
	}
	shell, _ := startScript(traps+"read -r line; exit 0", nil) // without it, every signal is passed on
	return shell
}

// signaled reports whether a signal that this process has received was sent to its whole group.
func (w *witness) signaled(sig os.Signal) bool {
	previous := w.shell
	w.shell = startWitnessShell()
	if code := previous.finish(); code > signalCodeBase {
		w.seen[syscall.Signal(code-signalCodeBase)] = true
	}
	defer delete(w.seen, sig)
	return w.seen[sig]
}

func (w *witness) close() { w.shell.finish() }
