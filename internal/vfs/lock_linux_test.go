package vfs_test

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"minikv/internal/vfs"
)

var lockKills = flag.Int("lock.kills", 2, "holders that TestLockDirWaitsForKilledHolder kills")

const lockHolderEnv = "VFS_TEST_HOLD"

func TestMain(m *testing.M) {
	if dir := os.Getenv(lockHolderEnv); dir != "" {
		holdForever(dir)
	}
	os.Exit(m.Run())
}

// holdForever runs in a child process. It locks dir, allocates enough memory to make its exit slow,
// prints "held", and blocks on standard input until it is killed.
func holdForever(dir string) {
	if _, err := vfs.LockDir(vfs.OS(), dir); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	memory, err := syscall.Mmap(-1, 0, 256<<20, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
	if err != nil || syscall.Madvise(memory, syscall.MADV_NOHUGEPAGE) != nil {
		os.Exit(1)
	}
	for i := 0; i < len(memory); i += 4096 {
		memory[i] = 1
	}
	fmt.Println("held")
	_, _ = os.Stdin.Read(make([]byte, 1))
}

// Supervisors restart a process immediately after kill -9, when its lock outlives the signal and
// even its main thread. LockDir must wait for that lock instead of failing.
func TestLockDirWaitsForKilledHolder(t *testing.T) {
	dir := t.TempDir()
	for range *lockKills {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), lockHolderEnv+"="+dir)
		out, err := cmd.StdoutPipe()
		must(t, err)
		in, err := cmd.StdinPipe()
		must(t, err)
		must(t, cmd.Start())
		line, err := bufio.NewReader(out).ReadString('\n')
		if err != nil || line != "held\n" {
			t.Fatalf("the holder said %q, %v", line, err)
		}
		must(t, cmd.Process.Kill())
		l, err := vfs.LockDir(vfs.OS(), dir)
		must(t, err)
		must(t, l.Close())
		in.Close()
		_ = cmd.Wait()
	}
}
