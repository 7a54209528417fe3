package runcmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
)

// script is a shell that waits for the end of its input. It needs far less memory than a second
// minikv process, and is not hit when somebody kills minikv by name. A nil script does nothing.
type script struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// startScript returns a nil script on a system without a shell, such as the container image.
func startScript(text string, attributes *syscall.SysProcAttr, args ...string) (*script, error) {
	cmd := exec.Command("/bin/sh", append([]string{"-c", text, "sh"}, args...)...)
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=/usr/bin:/bin:" + os.Getenv("PATH")}
	cmd.SysProcAttr = attributes
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	err = cmd.Start()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &script{cmd, input}, nil
}

func (s *script) send(line string) {
	if s != nil {
		_, _ = fmt.Fprintln(s.input, line) // fails only if the shell was killed
	}
}

// finish ends the input, waits for the shell, and returns its exit code.
func (s *script) finish() int {
	if s == nil {
		return 0
	}
	_ = s.input.Close()               // a pipe has nothing to flush
	code, _ := exitCode(s.cmd.Wait()) // a shell without output has no other errors
	return code
}
