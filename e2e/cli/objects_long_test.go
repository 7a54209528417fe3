//go:build e2e && long

package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

// TestObjectCommandsAgreeWithAWS gives the same command lines to minikv and to aws s3, each with a
// bucket and a directory of its own.
func TestObjectCommandsAgreeWithAWS(t *testing.T) {
	testenv.Need(t, "aws")
	s := start(t)
	source := tree(t, "a.txt", ".hidden", "2026/ä +%20?#.png", "2026/deep/b", "2026-private/c")
	require.NoError(t, os.Symlink("a.txt", source+"/link"))
	ours, theirs := t.TempDir(), t.TempDir()
	for _, line := range []string{
		"mb @", "cp --recursive SRC @", "cp SRC/a.txt @/2026", "cp SRC/a.txt @/new/", "cp --recursive @/2026 @/copy",
		"cp --recursive @/2026 DIR/year", "cp @/2026/deep/b DIR", "cp @/a.txt DIR/x/renamed", "rm --recursive @/2026", "rm @/link",
	} {
		s.run(0, strings.NewReplacer("@", "s3://ours", "SRC", source, "DIR", ours).Replace(line))
		s.aws(strings.NewReplacer("@", "s3://theirs", "SRC", source, "DIR", theirs).Replace(line))
		require.Equal(t, s.keys("theirs"), s.keys("ours"), line)
		require.Equal(t, filesIn(t, theirs), filesIn(t, ours), line)
	}
	for _, line := range []string{"ls s3://ours/2026", "ls s3://ours/copy/", "ls --recursive s3://ours/copy"} {
		out := regexp.MustCompile(`T(\S+)Z`).ReplaceAllString(s.run(0, line).Out, " $1")
		out = regexp.MustCompile(`-\s+folder`).ReplaceAllString(out, "PRE")
		require.ElementsMatch(t, strings.Fields(s.aws(line)), strings.Fields(out), line)
	}
}
