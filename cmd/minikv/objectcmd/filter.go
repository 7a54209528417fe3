package objectcmd

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Filter selects files and objects by their names inside a folder, as --exclude and --include of
// aws s3 do: the last pattern that matches decides, and a name that none matches is included. As in
// rsync, an exclusion that matches a folder also matches its contents.
type Filter struct {
	rules []rule
	// root is the absolute path of the local directory, if any, with a final slash. A pattern that
	// begins with a slash sees it before each name.
	root string
}

type rule struct {
	pattern string
	matcher *regexp.Regexp
	include bool
	folder  *regexp.Regexp // matches the paths of the folders that the rule excludes; nil if none
}

// patternToken matches a set such as [!a-z], or else one character.
var patternToken = regexp.MustCompile(`(?s)\[(?:!.|[^!])[^\]]*\]|.`)

var (
	anyDepthPrefix = regexp.MustCompile(`^\*+/`)
	contentsSuffix = regexp.MustCompile(`/\*+$`)
)

// Add appends a pattern in the syntax of Python's fnmatch. Unlike in path.Match, wildcards match
// slashes, and a backslash or an unclosed bracket is an ordinary character.
func (f *Filter) Add(pattern string, include bool) error {
	if pattern == "" {
		return errors.New("the pattern is empty")
	}
	namesFolder := strings.HasSuffix(pattern, "/") && !strings.HasSuffix(pattern, "*/") // "*/" selects folder markers
	if namesFolder || strings.HasPrefix(pattern, "./") {
		return errors.New("the pattern matches no file; write it without ./ and without a final slash")
	}
	matcher, err := regexp.Compile(`(?s)^` + translate(pattern) + `$`)
	if err != nil {
		return fmt.Errorf("the pattern is not valid: %w", err)
	}
	r := rule{pattern: pattern, matcher: matcher, include: include}
	if expression := folderExpression(pattern); expression != "" && !include {
		if r.folder, err = regexp.Compile(expression); err != nil {
			return fmt.Errorf("the pattern is not valid: %w", err)
		}
	}
	f.rules = append(f.rules, r)
	return nil
}

// folderExpression returns a regular expression for the folders that a pattern names, or "". These
// are NAME, */NAME and **/NAME/* at any depth, and /NAME and /NAME/* at the top.
func folderExpression(pattern string) string {
	above := `(.*/)?`
	switch {
	case strings.HasPrefix(pattern, "/"):
		above, pattern = "", contentsSuffix.ReplaceAllString(pattern, "")
	case strings.HasPrefix(pattern, "**/"):
		pattern = contentsSuffix.ReplaceAllString(pattern, "")
	case contentsSuffix.MatchString(pattern): // NAME/* is the way to exclude only the top folder.
		return ""
	}
	pattern = anyDepthPrefix.ReplaceAllString(pattern, "")
	if pattern == "" {
		return ""
	}
	// A folder's name can look like a pattern, as [id] does.
	return `(?s)^` + above + `(` + translate(pattern) + `|` + regexp.QuoteMeta(pattern) + `)$`
}

func translate(pattern string) string {
	return patternToken.ReplaceAllStringFunc(pattern, translateToken)
}

func translateToken(token string) string {
	switch {
	case token == "*":
		return ".*"
	case token == "?":
		return "."
	case utf8.RuneCountInString(token) == 1:
		return regexp.QuoteMeta(token)
	}
	set := regexp.QuoteMeta(token[1 : len(token)-1])
	if others, negated := strings.CutPrefix(set, "!"); negated {
		return "[^" + others + "]"
	}
	return "[" + set + "]"
}

// IsSet reports whether the filter has a pattern.
func (f Filter) IsSet() bool { return len(f.rules) > 0 }

// CheckDeletion refuses a filter that looks like a selection, but would delete everything.
func (f Filter) CheckDeletion() error {
	excludes := slices.ContainsFunc(f.rules, func(r rule) bool { return !r.include })
	if f.IsSet() && !excludes {
		return usagef("--include alone selects everything; to select only its matches, put --exclude '*' before it")
	}
	return nil
}

// selects reports whether the filter picks out some names, instead of only leaving some out.
func (f Filter) selects() bool {
	const anyName = "\x00" // only wildcards match it
	return f.excludes(anyName)
}

func (f Filter) excludes(name string) bool {
	for _, r := range slices.Backward(f.rules) {
		if r.matcher.MatchString(f.subject(r, name)) || f.excludesFolderAbove(r, name) {
			return !r.include
		}
	}
	return false
}

func (f Filter) excludesFolderAbove(r rule, name string) bool {
	if r.folder == nil {
		return false
	}
	isAnchored := strings.HasPrefix(r.pattern, "/")
	for i, c := range name {
		if c != '/' {
			continue
		}
		if r.folder.MatchString(f.subject(r, name[:i])) || (isAnchored && r.folder.MatchString("/"+name[:i])) {
			return true
		}
	}
	return false
}

// excludesAllIn reports whether every possible name in a directory is certain to be excluded.
func (f Filter) excludesAllIn(dir string) bool {
	for _, r := range slices.Backward(f.rules) {
		prefix := f.subject(r, dir+"/")
		literal := r.pattern[:strings.IndexAny(r.pattern+"*", "*?[")]
		if r.include && overlap(literal, prefix) {
			return false
		}
		matchesAll := !r.include && strings.HasSuffix(r.pattern, "*") && r.matcher.MatchString(prefix)
		if matchesAll || f.excludesFolderAbove(r, dir+"/") {
			return true
		}
	}
	return false
}

// subject returns the text with which a rule's pattern is compared.
func (f Filter) subject(r rule, name string) string {
	if strings.HasPrefix(r.pattern, "/") {
		return f.root + name
	}
	return name
}
