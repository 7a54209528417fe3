// Command manual generates a man page for each minikv command, and shell completions, in a
// directory laid out like PREFIX/share. The pages are dated by the variable SOURCE_DATE_EPOCH, if
// it is set.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"minikv/cmd/minikv/command"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: manual DIR VERSION")
		os.Exit(2)
	}
	if err := write(command.Tree(), os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func write(root *cobra.Command, share, version string) error {
	pages := filepath.Join(share, "man", "man1")
	if err := os.MkdirAll(pages, 0o755); err != nil {
		return err
	}
	root.DisableAutoGenTag = true
	markUp(root)
	err := doc.GenManTree(root, &doc.GenManHeader{Source: "minikv " + version, Manual: "minikv"}, pages)
	for name, complete := range map[string]func(io.Writer) error{
		"bash-completion/completions/minikv":    func(w io.Writer) error { return root.GenBashCompletionV2(w, true) },
		"zsh/site-functions/_minikv":            root.GenZshCompletion,
		"fish/vendor_completions.d/minikv.fish": func(w io.Writer) error { return root.GenFishCompletion(w, true) },
	} {
		err = errors.Join(err, writeFile(filepath.Join(share, name), complete))
	}
	return err
}

// definition matches an indented line of the help that has a term and its description.
var definition = regexp.MustCompile(`(?m)^  (\S+) {2,}(.*)$`)

// markUp turns the two-column lists in the help of c and its subcommands into Markdown definition
// lists, which man pages render as tagged paragraphs.
func markUp(c *cobra.Command) {
	c.Long = definition.ReplaceAllString(c.Long, "$1\n: $2\n")
	for _, sub := range c.Commands() {
		markUp(sub)
	}
}

func writeFile(name string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
