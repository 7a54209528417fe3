//go:build kubernetes

package chart

import (
	"bytes"
	"os/exec"
	"sync"
	"syscall"
)

// podUser is the user and group ID under which the pods run.
const podUser = 65532

// pod is a local process that stands in for a Kubernetes pod, with the pod's name, address and
// environment.
type pod struct {
	name, address string
	env           map[string]string
	cmd           *exec.Cmd
	ended         chan struct{}
}

// syncBuffer is a bytes.Buffer that is safe for concurrent use.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *syncBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *syncBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// command returns a command that runs minikv with the pod's root directory, user and environment.
func (l *lab) command(p *pod, args ...string) *exec.Cmd {
	cmd := exec.Command("/minikv", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: l.rootDir(p.name), Credential: &syscall.Credential{Uid: podUser, Gid: podUser}}
	cmd.Dir = "/"
	cmd.Env = []string{"HOSTNAME=" + p.name}
	for k, v := range p.env {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	return cmd
}

// exited reports whether the pod's process has exited.
func (p *pod) exited() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

func (p *pod) kill() {
	_ = p.cmd.Process.Kill()
	<-p.ended
}
