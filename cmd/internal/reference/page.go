package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// lineMax is the maximum length of a line of prose in the manual.
const lineMax = 100

// page builds a Markdown page and collects the errors of its generator. Each block starts with an
// empty line.
type page struct {
	strings.Builder
	err error
}

func (p *page) failf(format string, args ...any) {
	p.err = errors.Join(p.err, fmt.Errorf(format, args...))
}

func (p *page) heading(level int, title string) {
	fmt.Fprintf(p, "\n%s %s\n", strings.Repeat("#", level), title)
}

// text writes paragraphs, which are separated by empty lines.
func (p *page) text(paragraphs string) {
	for paragraph := range strings.SplitSeq(paragraphs, "\n\n") {
		p.WriteString("\n" + wrap(paragraph, ""))
	}
}

func (p *page) list(items ...string) {
	p.WriteString("\n")
	for _, item := range items {
		p.item(item)
	}
}

func (p *page) item(text string) { p.WriteString(wrap("- "+text, "  ")) }

func (p *page) block(language, lines string) { fmt.Fprintf(p, "\n```%s\n%s\n```\n", language, lines) }

func (p *page) table(columns ...string) {
	p.WriteString("\n")
	p.row(columns...)
	p.WriteString(strings.Repeat("|---", len(columns)) + "|\n")
}

func (p *page) row(cells ...string) {
	for _, cell := range cells {
		p.WriteString(strings.TrimRight("| "+strings.ReplaceAll(cell, "|", `\|`), " ") + " ")
	}
	p.WriteString("|\n")
}

// listMarker matches the words that Markdown would read as the start of a block.
var listMarker = regexp.MustCompile(`^([-+*>#]|\d+[.)])$`)

// wrap breaks a paragraph into lines, of which all but the first start with indent.
func wrap(paragraph, indent string) string {
	var words []string
	for word := range strings.FieldsSeq(paragraph) {
		if last := len(words) - 1; last >= 0 && (listMarker.MatchString(word) || strings.Count(words[last], "`")%2 == 1) {
			words[last] += " " + word
		} else {
			words = append(words, word)
		}
	}
	out, line := "", words[0]
	for _, word := range words[1:] {
		if utf8.RuneCountInString(line+" "+word) > lineMax {
			out, line = out+line+"\n", indent+word
		} else {
			line += " " + word
		}
	}
	return out + line + "\n"
}

// code formats s as inline code. An empty string stays empty.
func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}

// literal matches the flags, environment variables and URLs in a help text.
var literal = regexp.MustCompile(`--[a-z]([a-z0-9.-]*[a-z0-9])?|\b[A-Z][A-Z0-9]+(_[A-Z0-9]+)+\b|https?://[\w.:]*\w`)

// markdown converts plain help text to Markdown. It formats flags, variables and URLs as code, and
// escapes special characters.
func markdown(help string) string {
	return strings.NewReplacer("*", `\*`, "<", `\<`, "$", `\$`).Replace(literal.ReplaceAllStringFunc(help, code))
}

// sentence converts a help text to a Markdown sentence, with a capital first letter and a final
// period.
func sentence(help string) string {
	if help == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(help)
	return markdown(string(unicode.ToUpper(first)) + strings.TrimSuffix(help[size:], ".") + ".")
}

// link returns a Markdown link to a heading of the same page.
func link(text, heading string) string {
	anchor := strings.NewReplacer(" ", "-", "/", "", "(", "", ")", "", ",", "").Replace(strings.ToLower(heading))
	return "[" + text + "](#" + anchor + ")"
}
