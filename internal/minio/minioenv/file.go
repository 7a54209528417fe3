package minioenv

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"minikv/internal/lazyregexp"
	"minikv/internal/textenc"
)

// fileVariable is the variable that names a file with more variables.
const fileVariable = "MINIO_CONFIG_ENV_FILE"

var (
	assignment = lazyregexp.New(`^(?:export\s+)?([\w.-]+)\s*=(.*)$`)
	// commented matches a quoted or unquoted value that is followed by a comment.
	commented = lazyregexp.New(`^(\s*"[^"]*"|\s*'[^']*'|.*?)\s+#`)
	lineEnd   = regexp.MustCompile(`\r\n|\r|\n`)
)

// readFile reads a file with lines of the form NAME=value. It refuses a malformed line, because
// skipping it could leave root with the default password. Errors do not quote the line, which may
// hold a secret.
func readFile(name string) (Vars, error) {
	b, err := textenc.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", fileVariable, err)
	}
	v := make(Vars)
	for i, line := range lineEnd.Split(string(b), -1) {
		if err := v.readLine(strings.TrimSpace(line)); err != nil {
			return nil, fmt.Errorf("%s: %s, line %d: %w", fileVariable, name, i+1, err)
		}
	}
	return v, nil
}

func (v Vars) readLine(line string) error {
	if line == "" || line[0] == '#' || line[0] == ';' {
		return nil
	}
	m := assignment.FindStringSubmatch(line)
	if m == nil {
		return errors.New("the line is not of the form NAME=value; comments start with #")
	}
	name, value := m[1], strings.TrimSpace(m[2])
	if c := commented.FindStringSubmatch(m[2]); c != nil && unquoted(value) == value {
		// The line is ambiguous: a shell drops such a comment, but MinIO makes it part of the password.
		if rootVariable.MatchString(name) {
			return fmt.Errorf(`%s is followed by " #", which may be a comment or part of the value; move the comment to a line of its own, or put the whole value in quotes`, name)
		}
		value = strings.TrimSpace(c[1])
	}
	v.set(name, unquoted(value))
	return nil
}

func unquoted(s string) string {
	if len(s) > 1 && (s[0] == '"' || s[0] == '\'') && s[len(s)-1] == s[0] {
		return s[1 : len(s)-1]
	}
	return s
}
