package command

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// helpWidth is the width of the help text in columns, the default width of a terminal.
const helpWidth = 80

// setWrappedHelp sets the help function of root and all its subcommands. The help is wrapped to
// helpWidth, except for indented lines such as examples.
func setWrappedHelp(root *cobra.Command) {
	addHelpAll(root)
	root.SetHelpFunc(func(c *cobra.Command, _ []string) {
		if text, ok := shortHelp(c); ok {
			fmt.Fprint(c.OutOrStdout(), text)
			return
		}
		fmt.Fprint(c.OutOrStdout(), wrapDescriptions(wrapParagraphs(description(c))+"\n\n"+usageText(c))) // a write error cannot be reported
	})
}

// competing lists the commands that people take for one another. The summary of each names the
// other one, and is the first line of its help.
var competing = []string{
	"minikv backup", "minikv repo", "minikv restore", "minikv undo restore", "minikv undelete", "minikv rm", "minikv delete",
	"minikv get", "minikv put", "minikv buckets", "minikv usage",
}

func description(c *cobra.Command) string {
	if c.Long != "" && slices.Contains(competing, c.CommandPath()) {
		return c.Short + ".\n\n" + c.Long
	}
	return cmp.Or(c.Long, c.Short)
}

// wrapParagraphs reflows each paragraph of text to helpWidth. Empty and indented lines are kept as
// they are.
func wrapParagraphs(text string) string {
	var out []string
	paragraph := false
	for line := range strings.Lines(strings.TrimSpace(text)) {
		line = strings.TrimRight(line, " \n")
		if line == "" || line[0] == ' ' {
			out, paragraph = append(out, line), false
			continue
		}
		for word := range strings.FieldsSeq(line) {
			if last := len(out) - 1; paragraph && utf8.RuneCountInString(out[last])+1+utf8.RuneCountInString(word) <= helpWidth {
				out[last] += " " + word
				continue
			}
			out, paragraph = append(out, word), true
		}
	}
	return strings.Join(out, "\n")
}

// descriptionLine matches an indented line of the help that has a flag or a command, two or more
// spaces, and a description.
var descriptionLine = regexp.MustCompile(`^( +\S.*? {2,})(\S.*)$`)

// wrapDescriptions wraps the descriptions of flags and commands that exceed helpWidth, with a
// hanging indent at the column where the description begins.
func wrapDescriptions(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		m := descriptionLine.FindStringSubmatch(strings.TrimRight(line, "\n"))
		if m == nil || utf8.RuneCountInString(line) <= helpWidth+1 {
			b.WriteString(line)
			continue
		}
		column := utf8.RuneCountInString(m[1])
		at := 0
		for word := range strings.FieldsSeq(m[2]) {
			switch {
			case at == 0:
				b.WriteString(m[1] + word)
				at = column + utf8.RuneCountInString(word)
			case at+1+utf8.RuneCountInString(word) > helpWidth:
				b.WriteString("\n" + strings.Repeat(" ", column) + word)
				at = column + utf8.RuneCountInString(word)
			default:
				b.WriteString(" " + word)
				at += 1 + utf8.RuneCountInString(word)
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}
