package command

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// helpWidth is that of a terminal which nobody has made wider.
const helpWidth = 80

// setWrappedHelp sets the help function of root and all its subcommands. The help is wrapped to the
// width of a terminal, except for lines that start with a space.
func setWrappedHelp(root *cobra.Command) {
	root.SetHelpFunc(func(c *cobra.Command, _ []string) {
		fmt.Fprint(c.OutOrStdout(), wrapDescriptions(wrapParagraphs(cmp.Or(c.Long, c.Short))+"\n\n"+usageText(c))) // nothing can be done about an error
	})
}

// wrapParagraphs puts the words of each paragraph into lines.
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

// descriptionLine is a flag or a command with its description.
var descriptionLine = regexp.MustCompile(`^( +\S.*? {2,})(\S.*)$`)

// wrapDescriptions goes on with descriptions that are too long below their begin.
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
