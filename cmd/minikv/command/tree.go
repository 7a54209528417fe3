package command

import (
	"os"

	"github.com/spf13/cobra"
)

// Tree returns the root command with all its subcommands, for generating man pages and shell
// completions.
func Tree() *cobra.Command { return newRoot(&env{in: os.Stdin, out: os.Stdout, err: os.Stderr}) }
