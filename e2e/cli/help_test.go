//go:build e2e

package cli

import (
	"io"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func outputOnTerminal(t *testing.T, args ...string) string {
	screen, terminal := harness.OpenTerminal(t)
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Stdout = terminal
	require.NoError(t, cmd.Start())
	require.NoError(t, terminal.Close())
	text, _ := io.ReadAll(screen) // It ends with EIO.
	require.NoError(t, cmd.Wait())
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestHelpFitsOneScreenAndLeadsToTheRest(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{nil, {"--help"}, {"serve", "--help"}} {
		short := outputOnTerminal(t, args...)
		lines := strings.Split(strings.TrimSpace(short), "\n")
		require.Less(t, len(lines), 24)
		require.NotRegexp(t, `.{81}`, short)

		require.Equal(t, short, harness.Command(t, nil, args...).Out)
		_, rest, _ := strings.Cut(lines[len(lines)-1], "run minikv ")
		complete := harness.Command(t, nil, strings.Fields(strings.TrimSuffix(rest, "."))...).Out
		require.Greater(t, strings.Count(complete, "\n"), 100)

		for _, entry := range regexp.MustCompile(`(?m)^  (\S+) `).FindAllStringSubmatch(strings.ReplaceAll(short, ", ", ","), -1) {
			for name := range strings.SplitSeq(entry[1], ",") {
				require.Contains(t, complete, "  "+name+" ", "the short help names only what exists")
			}
		}
	}
}

func TestCompetingCommandsNameEachOther(t *testing.T) {
	t.Parallel()
	for command, other := range map[string]string{
		"backup": "repo", "repo": "backup", "restore": "undelete", "undelete": "undo restore", "undo restore": "undelete", "rm": "delete", "delete": "rm",
	} {
		first, _, _ := strings.Cut(harness.Command(t, nil, append(strings.Fields(command), "--help")...).Out, "\n")
		require.Contains(t, first, other)
	}
}
