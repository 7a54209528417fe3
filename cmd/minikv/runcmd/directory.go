package runcmd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// directory is a new temporary directory that is deleted however this process ends.
type directory struct {
	path    string
	janitor *script
}

// janitorScript cleans up after a process that was killed or has crashed, which it notices by the
// end of its input. The last line of that input is the ID of the running command, or empty.
const janitorScript = `trap '' HUP INT TERM
while read -r line; do pid=$line; done
[ -z "$pid" ] || kill -KILL "$pid"
rm -rf -- "$1"`

func newDirectory() (*directory, error) {
	// The name is too long to be chosen twice, so the janitor cannot delete another directory.
	path, err := filepath.Abs(filepath.Join(os.TempDir(), "minikv-run-"+rand.Text()))
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(path, 0o700); err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	// In a session of its own, the janitor survives a kill of this process group.
	janitor, err := startScript(janitorScript, &syscall.SysProcAttr{Setsid: true}, path)
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	return &directory{path, janitor}, nil
}

func (d *directory) join(name string) string { return filepath.Join(d.path, name) }

// usedBy makes the janitor kill a process too, until release is called.
func (d *directory) usedBy(pid int) (release func()) {
	d.janitor.send(strconv.Itoa(pid))
	return func() { d.janitor.send("") }
}

func (d *directory) remove() error {
	defer d.janitor.finish()
	return os.RemoveAll(d.path)
}
