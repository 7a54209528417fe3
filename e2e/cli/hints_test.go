//go:build e2e

package cli

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/units"
)

// command returns a command that has not started yet, and that is killed after two minutes.
func (s shell) command(line string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	s.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, harness.Binary(s.t), strings.Fields(line)...)
	cmd.Env = []string{"HOME=" + s.t.TempDir()}
	for name, value := range s.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// startOnTerminal starts cmd with a terminal as its standard error, and returns the screen.
func (s shell) startOnTerminal(cmd *exec.Cmd) *bufio.Reader {
	screen, terminal := harness.OpenTerminal(s.t)
	cmd.Stderr = terminal
	require.NoError(s.t, cmd.Start())
	require.NoError(s.t, terminal.Close())
	return bufio.NewReader(screen)
}

func TestKeyValueCommandsHintAtBuckets(t *testing.T) {
	s := start(t, "a")
	for line, hinted := range map[string]bool{
		"put photos/b": true, "put s3://other/b": true, "get photos/a": true, "delete photos/a": true,
		"range --prefix photos/": true, "batch": true, "put photo/b": false, "put notes": false,
	} {
		cmd := s.command(line)
		cmd.Stdin = strings.NewReader(`[{"op":"put","key":"photos/c","value":"1"}]`)
		shown, _ := io.ReadAll(s.startOnTerminal(cmd)) // the read fails when the command ends
		require.Equal(t, line == "get photos/a", cmd.Wait() != nil, line)
		require.Equal(t, hinted, strings.Contains(string(shown), "hint:"), "%s: %s", line, shown)
		require.Contains(t, s.run(0, line+" --help").Out, "key-value command")
	}
	require.Empty(t, s.run(0, "put photos/b").Err, "scripts get no hint")
	require.Equal(t, []string{"a"}, s.keys("photos"))
	require.Equal(t, []string{"notes", "photo/b", "photos/b", "photos/c", "s3://other/b"}, s.keys("minikv"))
}

func TestStatusLeadsWithUsableSpace(t *testing.T) {
	s := startWith(t, harness.Options{Disks: 4})
	st := harness.StatusShows(t, s.Node, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
	out := s.run(0, "status").Out
	m := regexp.MustCompile(`^health   healthy\nspace    about (.*) usable.*\nto do    nothing\n`).FindStringSubmatch(out)
	require.NotNil(t, m, out)
	usable, err := units.ParseSize(m[1])
	require.NoError(t, err)
	require.Positive(t, usable)
	require.Less(t, float64(usable), 3.5*float64(st.Volumes[0].Free), "redundancy takes some of the four disks")
	verbose := s.run(0, "status --verbose").Out
	for _, detail := range []string{", term ", "epoch", "horizon", "in doubt", "IN-DOUBT", "COMMIT"} {
		require.NotContains(t, out, detail)
		require.Contains(t, verbose, detail)
	}
	require.Contains(t, s.run(0, "status --json").Out, `"horizon"`)
}

func TestStatusOnTheS3PortExplainsThePort(t *testing.T) {
	s := start(t)
	for _, as := range []shell{s, s.with("MINIKV_ACCESS_KEY", "").with("MINIKV_SECRET_KEY", "")} {
		require.Contains(t, harness.Command(t, as.env, "status", "--endpoint", s.S3).Err, "not the S3 port")
	}
}
