// Package arch checks the rules for the source code: which package may import which, the width of
// comments, the headers of if statements, and that a part of .ci/run runs every long test. The
// import rules are the tables in imports_test.go.
package arch
