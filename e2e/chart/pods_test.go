//go:build kubernetes

package chart

import (
	"bytes"
	"os/exec"
	"sync"
	"syscall"
)

const podUser = 65532

// pod is a process with what Kubernetes gives to that of a pod.
type pod struct {
	name, address string
	env           map[string]string
	cmd           *exec.Cmd
	ended         chan struct{}
}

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

// command is one within the pod.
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

// exited says whether the process has ended.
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
