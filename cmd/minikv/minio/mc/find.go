package mc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/internal/units"
	"minikv/internal/wildcard"
)

// search holds the flags and the state of one find command.
type search struct {
	*session
	name, path, ignore, regex, larger, smaller, print, exec string
	older, newer                                            age
	depth                                                   uint
	versions                                                bool

	expression       *regexp.Regexp
	minSize, maxSize int64 // exclusive size limits in bytes; 0 means no limit
}

func (s *session) find() *cobra.Command {
	q := &search{session: s}
	c := command("find [PLACE]", "Search for objects and files", 0, 1, func(ctx context.Context, args []string) error {
		arg := cmp.Or(firstArg(args), ".")
		if err := q.parse(); err != nil {
			return err
		}
		return unable(q.search(ctx, arg), "search `%s`", arg)
	})
	f := c.Flags()
	f.StringVar(&q.name, "name", "", "the base name matches this pattern, or a folder has this name")
	f.StringVar(&q.path, "path", "", "the path matches this pattern (* and ? also match a slash)")
	f.StringVar(&q.ignore, "ignore", "", "the path does not match this pattern")
	f.StringVar(&q.regex, "regex", "", "the path matches this regular expression")
	f.Var(&q.older, "older-than", "older than a duration (7d12h) or a date (2025.01.31)")
	f.Var(&q.newer, "newer-than", "newer than a duration or a date")
	f.StringVar(&q.larger, "larger", "", "larger than this size")
	f.StringVar(&q.smaller, "smaller", "", "smaller than this size")
	f.UintVar(&q.depth, "maxdepth", 0, "cut paths after this many levels")
	f.BoolVar(&q.versions, "versions", false, "include all versions")
	f.StringVar(&q.print, "print", "", "print this text, with {}, {base}, {dir}, {size}, {time}, {version} and {url} replaced")
	f.StringVar(&q.exec, "exec", "", "run this command for each match, with the replacements of --print")
	return c
}

func (q *search) parse() (err error) {
	if q.expression, err = regexp.Compile(q.regex); err != nil {
		return fmt.Errorf("--regex: %w", err)
	}
	if _, err := path.Match(q.name, ""); err != nil {
		return fmt.Errorf("--name %s: %w", q.name, err)
	}
	if q.minSize, err = units.ParseSize(cmp.Or(q.larger, "0")); err != nil {
		return fmt.Errorf("--larger: %w", err)
	}
	if q.maxSize, err = units.ParseSize(cmp.Or(q.smaller, "0")); err != nil {
		return fmt.Errorf("--smaller: %w", err)
	}
	return nil
}

// search reports the matches under arg. It follows MinIO's mc: arg is a prefix, files are reported
// with absolute paths, and patterns are matched against the path relative to arg only if arg has no
// trailing slash.
func (q *search) search(ctx context.Context, arg string) error {
	p, err := q.place(arg)
	if err != nil {
		return err
	}
	top, err := p.describe(ctx)
	if err != nil && !(q.versions && errors.Is(err, errNoObject)) {
		return err
	}
	start := arg
	visit := func(i item) error {
		name := i.arg
		if rest, ok := strings.CutPrefix(name, start); ok && q.depth > 0 {
			levels := strings.SplitAfter(rest, "/")
			name = start + strings.Join(levels[:min(q.depth, uint(len(levels)))], "")
		}
		if !q.matches(strings.TrimPrefix(name, arg+"/"), i) {
			return nil
		}
		return q.report(ctx, name, i)
	}
	if p.store == nil {
		if p.key, err = filepath.Abs(p.key); err != nil {
			return err
		}
		start, top.arg = p.key, p.key
		if strings.HasSuffix(arg, "/") {
			start = strings.TrimSuffix(start, "/") + "/"
		}
		if err := visit(top); err != nil || !top.mode.IsDir() {
			return err
		}
	}
	return p.walk(ctx, scope{recursive: true, versions: q.versions}, visit)
}

func (q *search) matches(name string, i item) bool {
	named, _ := path.Match(q.name, path.Base(name)) // parse has validated the pattern.
	switch {
	case q.name != "" && !named && !slices.Contains(strings.Split(name, "/"), q.name):
		return false
	case q.path != "" && !wildcard.Match(q.path, name):
		return false
	case q.ignore != "" && wildcard.Match(q.ignore, name):
		return false
	case !q.expression.MatchString(name):
		return false
	}
	ageFits := q.older.older(i.modified) && q.newer.newer(i.modified)
	sizeFits := (q.minSize == 0 || i.bytes > q.minSize) && (q.maxSize == 0 || i.bytes < q.maxSize)
	return ageFits && sizeFits
}

// report prints a match, or runs the command for it. The command is split into words before names
// are inserted, so a name with spaces or quotes stays one argument.
func (q *search) report(ctx context.Context, name string, i item) error {
	values := map[string]string{
		"":        name,
		"base":    path.Base(name),
		"dir":     path.Dir(name),
		"size":    spacedSize(i.bytes),
		"time":    formatTime(&i.modified),
		"version": i.version,
	}
	if strings.Contains(q.print+q.exec, "url") && i.store != nil {
		var err error
		if values["url"], err = i.downloadURL(ctx, i.version, shareMax); err != nil {
			return err
		}
	}
	var pairs []string
	for word, value := range values {
		pairs = append(pairs, "{"+word+"}", value, `{"`+word+`"}`, strconv.Quote(value))
	}
	replacer := strings.NewReplacer(pairs...)
	if words := splitQuoted(q.exec, " \t\n", true); len(words) > 0 {
		for n := range words {
			words[n] = replacer.Replace(words[n])
		}
		program := exec.CommandContext(ctx, words[0], words[1:]...)
		program.Stdout, program.Stderr = q.out, q.err
		if err := program.Run(); err != nil {
			return fmt.Errorf("--exec failed for `%s`: %w", name, err)
		}
		return nil
	}
	text := replacer.Replace(cmp.Or(q.print, "{}"))
	f := fields{"key": text, "size": i.bytes, "lastModified": i.modified}
	if i.version != "" {
		f["versionId"] = i.version
		text = text + " (" + i.version + ")"
	}
	q.printResult(f, "%s", text)
	return nil
}
