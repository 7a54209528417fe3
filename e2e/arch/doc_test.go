// Package arch checks the rules for the source code: which package may import which, the width of
// comments, and that a part of .ci/run runs every long test.
package arch
