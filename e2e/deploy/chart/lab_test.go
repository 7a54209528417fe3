//go:build kubernetes

package chart

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// lab is an isolated network in which each pod has its own address and its own root directory. As
// in an image built FROM scratch, the only program in that directory is minikv.
type lab struct {
	t     *testing.T
	dir   string
	hosts *os.File // the /etc/hosts that all pods share
	// lastHost is the last byte of the most recently assigned IP address.
	lastHost int
	claims   []string // the mount points of the volume claims
}

// inLab is the environment variable that marks the test process that runs inside the lab's
// namespaces.
const inLab = "MINIKV_TEST_LAB"

// newLab runs the current test again as root, in a child process with new mount and network
// namespaces. In the child, it returns the lab. In the parent, it returns nil once the child has
// passed, and the caller must then return.
func newLab(t *testing.T) *lab {
	if os.Getenv(inLab) == "" {
		args := []string{"unshare", "--mount", "--net", os.Args[0], "-test.v", "-test.timeout=15m", "-test.run=^" + t.Name() + "$"}
		if os.Getuid() != 0 {
			args = append([]string{"sudo", "-n", "-E", "env", "PATH=" + os.Getenv("PATH")}, args...)
		}
		if _, err := exec.LookPath(args[0]); err != nil {
			t.Skip("it needs to be root:", err)
		}
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(os.Environ(), inLab+"=1")
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		require.NoError(t, cmd.Run())
		return nil
	}
	l := &lab{t: t, dir: t.TempDir(), lastHost: 1}
	// Register the unmounting first, so that it runs after the pods have stopped. A node exits if it
	// loses its disks.
	t.Cleanup(func() {
		for _, dir := range l.claims {
			l.run("umount -l " + dir)
		}
	})
	require.NoError(t, os.Chmod(filepath.Dir(l.dir), 0o755))
	require.NoError(t, unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	require.NoError(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "")) // for /run/netns
	l.run("ip link set lo up")
	l.run("ip link add br0 type bridge")
	l.run("ip addr add 10.98.0.1/16 dev br0")
	l.run("ip link set br0 up")
	var err error
	l.hosts, err = os.Create(l.dir + "/hosts")
	require.NoError(t, err)

	binary, err := os.Open(os.Getenv("MINIKV_BIN"))
	require.NoError(t, err, "MINIKV_BIN names the binary")
	defer binary.Close()
	in, err := os.OpenFile(l.dir+"/minikv", os.O_CREATE|os.O_WRONLY, 0o755)
	require.NoError(t, err)
	_, err = io.Copy(in, binary)
	require.NoError(t, err)
	require.NoError(t, in.Close())
	return l
}

func (l *lab) run(command string) {
	l.t.Helper()
	args := strings.Fields(command)
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	require.NoError(l.t, err, "%s: %s", command, out)
}

// rootDir returns the root directory of a pod, and creates it on first use. The directory outlives
// the pod, so its /data serves as the pod's volume claim.
func (l *lab) rootDir(name string) (root string) {
	root = filepath.Join(l.dir, name)
	if _, err := os.Stat(root); err == nil {
		return root
	}
	require.NoError(l.t, os.MkdirAll(root+"/etc", 0o755))
	require.NoError(l.t, os.Mkdir(root+"/data", 0o700))
	require.NoError(l.t, os.Chown(root+"/data", 0, podUser)) // as the pod's fsGroup would
	require.NoError(l.t, os.Chmod(root+"/data", 0o770|os.ModeSetgid))
	require.NoError(l.t, os.Link(l.dir+"/minikv", root+"/minikv"))
	require.NoError(l.t, os.Link(l.dir+"/hosts", root+"/etc/hosts"))
	return root
}

// mountClaim mounts a separate file system at path in a pod's root directory, unless one is there
// already. Like a volume claim, the file system outlives the pod.
func (l *lab) mountClaim(pod, path string) {
	dir := l.rootDir(pod) + path
	if _, err := os.Stat(dir); err == nil {
		return
	}
	require.NoError(l.t, os.MkdirAll(dir, 0o755))
	l.run(fmt.Sprintf("mount -t tmpfs -o size=2g,mode=2770,gid=%d claim %s", podUser, dir)) // as the pod's fsGroup would
	l.claims = append(l.claims, dir)
}

// mountShared mounts a claim that all pods share at path in a pod's root directory.
func (l *lab) mountShared(pod, path, claim string) {
	dir := l.rootDir(pod) + path
	if _, err := os.Stat(dir); err == nil {
		return
	}
	require.NoError(l.t, os.Mkdir(dir, 0o755))
	l.run("mount --bind " + l.rootDir(claim) + "/data " + dir)
	l.claims = append(l.claims, dir)
}

// connect creates a pod's network namespace and interface, and returns the pod's address. Addresses
// are never reused.
func (l *lab) connect(name string) (address string) {
	l.lastHost++
	address = fmt.Sprintf("10.98.0.%d", l.lastHost)
	l.run("ip netns add " + name)
	l.run(fmt.Sprintf("ip link add veth%d type veth peer name eth0 netns %s", l.lastHost, name))
	l.run(fmt.Sprintf("ip link set veth%d master br0 up", l.lastHost))
	l.run("ip -n " + name + " addr add " + address + "/16 dev eth0")
	l.run("ip -n " + name + " link set eth0 up")
	l.run("ip -n " + name + " link set lo up")
	return address
}

func (l *lab) disconnect(name string) { l.run("ip netns del " + name) }

// writeHosts replaces the entries of the shared /etc/hosts with names, which maps host names to
// addresses. It rewrites the file in place, so running pods see the change as they would a new DNS
// response.
func (l *lab) writeHosts(names map[string]string) {
	text := "127.0.0.1 localhost\n"
	for name, address := range names {
		text += address + " " + name + "\n"
	}
	require.NoError(l.t, l.hosts.Truncate(0))
	_, err := l.hosts.WriteAt([]byte(text), 0)
	require.NoError(l.t, err)
}

// start starts cmd in the network namespace of the named pod.
func (l *lab) start(name string, cmd *exec.Cmd) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here, err := os.Open("/proc/thread-self/ns/net")
	require.NoError(l.t, err)
	defer here.Close()
	there, err := os.Open("/run/netns/" + name)
	require.NoError(l.t, err)
	defer there.Close()
	require.NoError(l.t, unix.Setns(int(there.Fd()), unix.CLONE_NEWNET))
	defer func() { require.NoError(l.t, unix.Setns(int(here.Fd()), unix.CLONE_NEWNET)) }()
	return cmd.Start()
}
