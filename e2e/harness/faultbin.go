package harness

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// faultBuild caches the binary of the fault suite. That is minikv built with the tag "faults",
// which lets a test slow down its disks, and with an overlay of the standard time package that adds
// an offset in time.Now. All code in the process therefore sees a jump of the wall clock
// immediately, while the monotonic clock is unaffected, as on a machine whose clock is set. The
// released binary contains none of this.
var faultBuild struct {
	once sync.Once
	path string
	err  error
}

// These environment variables name the files through which a test controls the fault binary.
const (
	// The clock file has 8 bytes: the offset of the wall clock in seconds, little endian.
	faultClockVar = "FAULTS_OF_MINIKV_CLOCK"
	faultDiskVar  = "FAULTS_OF_MINIKV_DISK" // a file with the delay rules of package vfs
)

// FaultVars lists the environment variables of the fault binary, so that a test can check that the
// released binary does not contain them.
var FaultVars = []string{faultClockVar, faultDiskVar}

// FaultBinary returns the path of the fault suite's binary, which it builds on the first call.
func FaultBinary(t testing.TB) string {
	t.Helper()
	faultBuild.once.Do(func() { faultBuild.path, faultBuild.err = buildFaults() })
	if faultBuild.err != nil {
		t.Fatalf("build the fault binary: %v", faultBuild.err)
	}
	return faultBuild.path
}

func buildFaults() (string, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOROOT: %w", err)
	}
	dir, err := os.MkdirTemp("", "minikv-faults")
	if err != nil {
		return "", err
	}
	std := filepath.Join(strings.TrimSpace(string(root)), "src", "time")
	replace := map[string]string{}
	jumping, err := patchTimeSource(filepath.Join(std, "time.go"))
	if err != nil {
		return filepath.Join(dir, "none"), err
	}
	for name, text := range map[string]string{"time.go": jumping, "zz_fault.go": faultClockFile} {
		replace[filepath.Join(std, name)] = filepath.Join(dir, name)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return filepath.Join(dir, "none"), err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return filepath.Join(dir, "none"), err
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600); err != nil {
		return filepath.Join(dir, "none"), err
	}
	path := filepath.Join(dir, "minikv")
	cmd := exec.Command("go", "build", stripFlag, "-tags", "faults", "-overlay", filepath.Join(dir, "overlay.json"), "-o", path, "minikv/cmd/minikv")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return path, fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
}

// patchTimeSource returns the source of the standard library's time.go, with the clock offset added
// to Now.
func patchTimeSource(file string) (string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	const plain = "func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n"
	if strings.Count(string(text), plain) != 1 {
		return "", fmt.Errorf("%s: time.Now is not written as in Go 1.27: the fault suite has to learn how it is now", file)
	}
	return strings.Replace(string(text), plain, plain+"\tsec += faultOffset()\n", 1), nil
}

const faultClockFile = `package time

import (
	"sync/atomic"
	"syscall"
	"unsafe"
)

var faultClock = openFaultClock()

// openFaultClock maps the file, so that a jump is seen by all at once.
func openFaultClock() *int64 {
	name, ok := syscall.Getenv("` + faultClockVar + `")
	if !ok {
		return new(int64)
	}
	fd, err := syscall.Open(name, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		panic("` + faultClockVar + `: " + err.Error())
	}
	b, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic("` + faultClockVar + `: " + err.Error())
	}
	_ = syscall.Close(fd)
	return (*int64)(unsafe.Pointer(&b[0]))
}

func faultOffset() int64 { return atomic.LoadInt64(faultClock) }
`

// faultFiles returns the paths of the files that control the clock and the disks of a node with
// Options.Faults.
func (n *Node) faultFiles() (clock, disk string) {
	return n.Data + ".clock", n.Data + ".disk"
}

// prepareFaults creates the node's clock file if necessary, and returns the environment variables
// that name the fault files.
func (n *Node) prepareFaults() ([]string, error) {
	clock, disk := n.faultFiles()
	if _, err := os.Stat(clock); err != nil {
		if err := os.WriteFile(clock, make([]byte, 8), 0o600); err != nil {
			return nil, err
		}
	}
	return []string{faultClockVar + "=" + clock, faultDiskVar + "=" + disk}, nil
}

// SetClock sets the offset of the node's wall clock from the real time. The offset persists across
// restarts.
func (n *Node) SetClock(ahead time.Duration) {
	n.t.Helper()
	clock, _ := n.faultFiles()
	f, err := os.OpenFile(clock, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteAt(binary.LittleEndian.AppendUint64(nil, uint64(ahead/time.Second)), 0)
		_ = f.Close()
	}
	if err != nil {
		n.t.Errorf("clock of %s: %v", n.Name, err)
	}
}

// SetDisk delays the node's file operations on paths that contain part, by between least and most.
// kinds selects the operations, as in the fault rules of package vfs. An empty part removes the
// delay.
func (n *Node) SetDisk(part, kinds string, least, most time.Duration) {
	n.t.Helper()
	_, disk := n.faultFiles()
	rule := ""
	if part != "" {
		rule = fmt.Sprintf("%s %s %v %v\n", part, kinds, least, most)
	}
	err := os.WriteFile(disk+".new", []byte(rule), 0o600)
	if err == nil {
		err = os.Rename(disk+".new", disk)
	}
	if err != nil {
		n.t.Errorf("disk of %s: %v", n.Name, err)
	}
}
