package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestCommandsAreGrouped checks that rootGroups names every command, and only existing ones.
func TestCommandsAreGrouped(t *testing.T) {
	groups := CommandGroups(Tree())
	names := func(g CommandGroup) (all []string) {
		for _, c := range g.Commands {
			all = append(all, c.Name())
		}
		return all
	}
	for i, want := range rootGroups {
		require.Equal(t, strings.Fields(want.commands), names(groups[i]))
	}
	require.Equal(t, []string{"completion", "version"}, names(groups[len(groups)-1]), "add a new command to rootGroups")
}

func TestServeHelpGroupsFlags(t *testing.T) {
	code, text := runCommand("serve", "--help-all")
	require.Equal(t, ExitOK, code)
	require.Regexp(t, `(?s)\nCommon Flags:\n +--config path .*\nCluster Flags:\n.*\nAdvanced Flags:\n`, text)
	require.NotContains(t, text, "\nFlags:", "every flag belongs to a group")
	for _, typed := range []string{"--fsync-interval duration ", "--volume.reserve size ", "--replication int ", "--encrypt  "} {
		require.Contains(t, text, typed)
	}
}
