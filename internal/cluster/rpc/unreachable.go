package rpc

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"strings"

	"minikv/internal/errs"
)

var (
	// grpcDescPattern matches the quoted cause in gRPC's message for a failed connection.
	grpcDescPattern = regexp.MustCompile(`desc = ("(?:[^"\\]|\\.)*")`)
	// errorPrefixPattern matches the prefixes that gRPC and package errs add to an error message.
	errorPrefixPattern = regexp.MustCompile(`^(transport: |Error while dialing: |authentication handshake failed: |[a-z]+\.[A-Za-z]+: |access denied: |unavailable: )+`)
)

// WhySilent returns a short explanation, for operators, of why a call to a node failed with err. It
// returns "" if err is nil.
func WhySilent(err error) string {
	if err == nil {
		return ""
	}
	if errs.Is(err, errs.Timeout) || errors.Is(err, context.DeadlineExceeded) {
		return "timed out"
	}
	text := errs.Message(err)
	if text == errs.KindOf(err).String() {
		text = errs.Plain(err)
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, SilentText), ": ")
	if text == errs.Timeout.String() {
		return "timed out"
	}
	if m := grpcDescPattern.FindStringSubmatch(text); m != nil {
		if inner, err := strconv.Unquote(m[1]); err == nil {
			text = inner
		}
	}
	text = errorPrefixPattern.ReplaceAllString(text, "")
	switch {
	case text == "EOF", strings.Contains(text, "does not speak minikv's handshake"):
		return "it does not use minikv's RPC protocol: check that this is its rpc port, and that cluster-tls is set on both nodes or on neither"
	case strings.HasPrefix(text, "read tcp ") && (strings.Contains(text, "i/o timeout") || strings.Contains(text, "use of closed")):
		return "it accepts connections but does not respond: it hangs, or this is not its rpc port, or it is still starting (see its log)"
	case strings.Contains(text, "x509: "):
		return "its certificate is refused: " + text[strings.Index(text, "x509: ")+6:]
	case strings.Contains(text, "connection refused"):
		return "connection refused"
	case strings.Contains(text, "remote error: tls: "):
		return "it refuses the certificate of this node: " + text[strings.Index(text, "tls: ")+5:]
	}
	return text
}
