package main

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"minikv/cmd/minikv/command"
	"minikv/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"minikv": func() { os.Exit(command.Main(os.Args[1:])) }})
}

// TestScripts runs the real command line with the scripts in testdata/script. In a script, $S3 and
// $REST are free addresses, and $DATA is the script's own data directory.
func TestScripts(t *testing.T) {
	if testing.Short() { // the tests run with -short under the race detector
		t.Skip("hundreds of processes, each of which starts slowly with the race detector")
	}
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/script",
		RequireExplicitExec: true,
		Setup: func(e *testscript.Env) error {
			for _, name := range []string{"S3", "REST"} {
				e.Setenv(name, testenv.ReservedAddress(t))
			}
			e.Setenv("DATA", filepath.Join(e.WorkDir, "data"))
			e.Setenv("MINIKV_ENDPOINT", "http://"+e.Getenv("REST"))
			e.Setenv("HOME", filepath.Join(e.WorkDir, "home"))
			e.Setenv("XDG_CONFIG_HOME", filepath.Join(e.WorkDir, "home", "config"))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"ready": cmdReady, "exits": cmdExits, "sized": cmdSized, "mode": cmdMode, "flip": cmdFlip, "chown": cmdChown, "owned": cmdOwned,
		},
		Condition: func(name string) (bool, error) {
			if name == "root" {
				return os.Geteuid() == 0, nil
			}
			return false, fmt.Errorf("unknown condition %q", name)
		},
	})
}

// cmdReady implements the script command "ready", which waits until the script's server is ready.
func cmdReady(ts *testscript.TestScript, _ bool, _ []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+ts.Getenv("REST")+"/health/ready", nil)
		ts.Check(err)
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-ctx.Done():
			ts.Fatalf("not ready within a minute")
		case <-tick.C:
		}
	}
}

// cmdExits implements the script command "exits CODE COMMAND...", which runs a command and requires
// exactly that exit code.
func cmdExits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND [ARGS]")
	}
	got := "0"
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		exit, ok := err.(interface{ ExitCode() int })
		if !ok {
			ts.Fatalf("%v", err)
		}
		got = fmt.Sprint(exit.ExitCode())
	}
	if got != args[0] {
		ts.Fatalf("exit code %s, not %s", got, args[0])
	}
}

// cmdSized implements the script command "sized FILE BYTES", which creates a file of that size with
// varying bytes.
func cmdSized(ts *testscript.TestScript, _ bool, args []string) {
	var n int
	if _, err := fmt.Sscan(args[1], &n); err != nil {
		ts.Fatalf("%v", err)
	}
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(i * 7 / 3)
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), b, 0o600))
}

// cmdMode implements the script command "mode FILE PERMISSIONS", which checks the file's permission
// bits.
func cmdMode(ts *testscript.TestScript, _ bool, args []string) {
	st, err := os.Stat(ts.MkAbs(args[0]))
	ts.Check(err)
	if got := fmt.Sprintf("%04o", st.Mode().Perm()); got != args[1] {
		ts.Fatalf("%s has mode %s, not %s", args[0], got, args[1])
	}
}

// cmdFlip implements the script command "flip FILE OFFSET", which inverts one bit of the byte at
// that offset.
func cmdFlip(ts *testscript.TestScript, _ bool, args []string) {
	var off int64
	_, err := fmt.Sscan(args[1], &off)
	ts.Check(err)
	f, err := os.OpenFile(ts.MkAbs(args[0]), os.O_RDWR, 0)
	ts.Check(err)
	defer f.Close()
	b := make([]byte, 1)
	_, err = f.ReadAt(b, off)
	ts.Check(err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, off)
	ts.Check(err)
}

// cmdChown implements the script command "chown DIR UID", which recursively changes the owner and
// the group of a directory.
func cmdChown(ts *testscript.TestScript, _ bool, args []string) {
	var uid int
	_, err := fmt.Sscan(args[1], &uid)
	ts.Check(err)
	ts.Check(filepath.WalkDir(ts.MkAbs(args[0]), func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chown(path, uid, uid)
	}))
}

// cmdOwned implements the script command "owned DIR UID", which checks that all entries of a
// directory belong to that user.
func cmdOwned(ts *testscript.TestScript, _ bool, args []string) {
	entries, err := os.ReadDir(ts.MkAbs(args[0]))
	ts.Check(err)
	for _, entry := range entries {
		fi, err := entry.Info()
		ts.Check(err)
		// Read Uid by reflection, because syscall.Stat_t does not exist on every system.
		if got := fmt.Sprint(reflect.ValueOf(fi.Sys()).Elem().FieldByName("Uid")); got != args[1] {
			ts.Fatalf("%s belongs to user %s, not %s", entry.Name(), got, args[1])
		}
	}
}
