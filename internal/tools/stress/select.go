package main

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// changedSuites returns the tests of the working tree that differ from those of the commit base, or
// that use a declaration of their directory's test files that does.
func changedSuites(base string) ([]suite, error) {
	changed, err := git("diff", "--name-only", "--no-renames", "-z", base, "--", "*_test.go")
	if err != nil {
		return nil, err
	}
	untracked, err := git("ls-files", "--others", "--exclude-standard", "-z", "*_test.go")
	if err != nil {
		return nil, err
	}
	var suites []suite
	for _, dir := range directoriesOf(changed + untracked) {
		current, err := readDeclarations(dir)
		if err != nil {
			return nil, err
		}
		old, err := textsAt(base, dir)
		if err != nil {
			return nil, err
		}
		affected := affectedNames(current, old)
		affectsAll := affected["TestMain"] || affected["init"]
		suites = append(suites, suitesOf(dir, current, func(test string) bool { return affectsAll || affected[test] })...)
	}
	return suites, nil
}

// matchingSuites returns the tests whose names match pattern.
func matchingSuites(pattern *regexp.Regexp) ([]suite, error) {
	files, err := git("ls-files", "--cached", "--others", "--exclude-standard", "-z", "*_test.go")
	if err != nil {
		return nil, err
	}
	var suites []suite
	for _, dir := range directoriesOf(files) {
		current, err := readDeclarations(dir)
		if err != nil {
			return nil, err
		}
		suites = append(suites, suitesOf(dir, current, pattern.MatchString)...)
	}
	return suites, nil
}

// suitesOf groups the selected tests of a directory by their tier.
func suitesOf(dir string, declarations []declaration, selected func(test string) bool) (suites []suite) {
	for tier := -1; tier < len(tiers); tier++ {
		s := suite{dir: dir}
		if tier >= 0 {
			s.tags = tiers[tier]
		}
		for _, d := range declarations {
			if d.isTest && d.tier == tier && selected(d.names[0]) {
				s.tests = append(s.tests, d.names[0])
			}
		}
		if len(s.tests) > 0 {
			suites = append(suites, s)
		}
	}
	return suites
}

// textsAt returns the texts of the declarations that the test files of dir have in a commit.
func textsAt(commit, dir string) (map[string]bool, error) {
	files, err := git("ls-tree", "--name-only", "-z", commit, "--", dir+"/")
	if err != nil {
		return nil, err
	}
	texts := map[string]bool{}
	for path := range strings.SplitSeq(files, "\x00") {
		if !strings.HasSuffix(path, "_test.go") {
			continue
		}
		source, err := git("show", commit+":"+path)
		if err != nil {
			return nil, err
		}
		declarations, err := parseDeclarations(commit+":"+path, []byte(source))
		if err != nil {
			return nil, err
		}
		for _, d := range declarations {
			texts[d.text()] = true
		}
	}
	return texts, nil
}

// affectedNames returns the names of the declarations whose text is not in old, and of those that
// mention such a name, directly or through others.
func affectedNames(current []declaration, old map[string]bool) map[string]bool {
	affected := map[string]bool{}
	isAffected := func(token string) bool { return token != "_" && affected[token] }
	for known := -1; known < len(affected); {
		known = len(affected)
		for _, d := range current {
			if old[d.text()] && !slices.ContainsFunc(d.tokens, isAffected) {
				continue
			}
			for _, name := range d.names {
				affected[name] = true
			}
		}
	}
	return affected
}

// directoriesOf returns the directories of the files that git has listed with -z.
func directoriesOf(files string) (dirs []string) {
	for path := range strings.SplitSeq(files, "\x00") {
		if path != "" && !strings.Contains(path, "/testdata/") {
			dirs = append(dirs, filepath.Dir(path))
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

func git(args ...string) (string, error) {
	var message bytes.Buffer
	cmd := exec.Command("git", args...)
	cmd.Stderr = &message
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(message.Bytes()))
	}
	return string(out), nil
}
