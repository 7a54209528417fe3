package command

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestDocumentedCommandsAndFlagsExist checks every `minikv ...` code span in the docs and the
// README against the tree of commands.
func TestDocumentedCommandsAndFlagsExist(t *testing.T) {
	root := newRoot(&env{})
	pages, err := filepath.Glob("../../../docs/*.md")
	require.NoError(t, err)
	nested, err := filepath.Glob("../../../docs/*/*.md")
	require.NoError(t, err)
	span := regexp.MustCompile("`minikv ([a-z][^`]*)`")
	flag := regexp.MustCompile(`--([a-z][a-z.-]*)`)
	for _, page := range append(append(pages, nested...), "../../../README.md") {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		for _, m := range span.FindAllStringSubmatch(string(text), -1) {
			cmd, rest, err := root.Find(strings.Fields(m[1]))
			require.NoError(t, err, "%s: minikv %s", page, m[1])
			if cmd.HasSubCommands() && len(rest) > 0 && cmd.Name() != "completion" {
				t.Errorf("%s: minikv %s: there is no such command", page, m[1])
			}
			cmd.InitDefaultHelpFlag()
			for _, f := range flag.FindAllStringSubmatch(m[1], -1) {
				if cmd.Flag(f[1]) == nil {
					t.Errorf("%s: minikv %s: there is no such flag", page, m[1])
				}
			}
		}
	}
}
