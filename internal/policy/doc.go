// Package policy parses and evaluates policies in AWS's IAM policy language. It does no I/O: a
// decision depends only on the [Policy] and the [Request].
//
// [Parse], [ParseIdentity] and [ParseTrust] compile a policy: S3 actions become bit sets, strings
// with wildcards and variables become patterns, and conditions become functions. Unknown elements
// and operators are rejected, so that a stored policy never means less than its author intended.
// [Policy.Decide] evaluates a request and returns a [Verdict]. Start reading there, in decide.go.
package policy
