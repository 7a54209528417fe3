package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
)

// TestOperationsAreTested checks that testdata/operations.txt names an existing test for each
// supported S3 operation, and lists no other operation.
func TestOperationsAreTested(t *testing.T) {
	const table = "testdata/operations.txt"
	tests := testNames(t)
	word := regexp.MustCompile(`[\w/]+`)
	tested := map[string]bool{}
	lines, err := os.ReadFile(table)
	require.NoError(t, err)
	for _, row := range regexp.MustCompile("(?m)^([A-Z].*): (Test.*)$").FindAllStringSubmatch(string(lines), -1) {
		for _, short := range word.FindAllString(row[1], -1) {
			for _, operation := range expandOperations(short) {
				tested[operation] = true
			}
		}
		for _, test := range word.FindAllString(row[2], -1) {
			require.True(t, tests[test], "%s names %s, which does not exist", table, test)
		}
	}
	for _, op := range s3.Operations() {
		supported := op.State == s3.Supported || op.State == s3.Document
		require.Equal(t, supported, tested[op.Name], "%s is %s: %s has it: %v", op.Name, op.State, table, tested[op.Name])
		delete(tested, op.Name)
	}
	require.Empty(t, tested, "%s names operations that do not exist", table)
}

// verb matches the first word of an operation's name, such as Get.
var verb = regexp.MustCompile(`^[A-Z][a-z]+`)

// expandOperations returns the operations that an abbreviation such as Get/PutBucketTagging stands
// for.
func expandOperations(short string) []string {
	verbs := strings.Split(short, "/")
	last := len(verbs) - 1
	verbs[last] = verb.FindString(verbs[last])
	for i := range verbs {
		verbs[i] += trimVerbs(short)
	}
	return verbs
}

// trimVerbs returns an abbreviated name without its verbs, such as BucketTagging for
// Get/PutBucketTagging.
func trimVerbs(short string) string {
	name := short[strings.LastIndex(short, "/")+1:]
	return name[len(verb.FindString(name)):]
}

// TestBehavioursAreTested checks that each behavior in testdata/behaviours.txt is followed by a
// list of tests, and that these tests exist.
func TestBehavioursAreTested(t *testing.T) {
	const name = "testdata/behaviours.txt"
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	tests := testNames(t)
	promise := ""
	for i, line := range strings.Split(string(b), "\n") {
		cited, isTests := strings.CutPrefix(line, "\t")
		if !isTests && promise != "" {
			t.Errorf("%s:%d: no test for: %s", name, i, promise)
		}
		for _, test := range strings.Fields(cited) {
			if isTests && !tests[test] {
				t.Errorf("%s:%d: %s does not exist", name, i+1, test)
			}
		}
		promise = ""
		if !isTests && line != "" && line[0] != '#' {
			promise = line
		}
	}
}
