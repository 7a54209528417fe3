package httpserver

import (
	"bytes"
	"strconv"
	"strings"
)

// head describes the framing of a request's body, which is all that the guard needs from the
// request line and headers.
type head struct {
	length  int64 // Content-Length; 0 when there is none
	chunked bool
}

func badHead(message string) *Refusal { return &Refusal{Code: "BadRequest", Message: message} }

func headTooLarge() *Refusal {
	return &Refusal{
		Code:    "RequestHeaderSectionTooLarge",
		Message: "Your request header section exceeds the maximum allowed size.",
	}
}

// unfinishedHead checks an incomplete request head. It refuses one that is already too large or has
// a line ending other than CRLF, and otherwise returns nil.
func unfinishedHead(b []byte, cookiesMax int) *Refusal {
	line := bytes.IndexByte(b, '\n')
	switch {
	case line < 0 && len(b) > requestLineMax, line >= 0 && len(b)-line > headerSectionMax+cookiesMax+2:
		return headTooLarge()
	case line == 0, line > 0 && b[line-1] != '\r', bytes.Contains(b, []byte("\n\n")):
		return badHead("A line of the request head does not end in CRLF.")
	}
	return nil
}

// parseHead validates a complete request head, including the final empty line, and returns the
// framing of the body. It overwrites unsupported Expect values in b with spaces. Up to cookiesMax
// bytes of cookies do not count toward the size limit.
//
// Source: RFC 9112, sections 2.2, 3, 5 and 6.3.
func parseHead(b []byte, cookiesMax int) (h head, r *Refusal) {
	end := bytes.Index(b, []byte("\r\n"))
	size := len(b) - end - 4
	if end > requestLineMax || size > headerSectionMax+cookiesMax {
		return h, headTooLarge()
	}
	version, r := checkRequestLine(b[:end])
	if r != nil {
		return h, r
	}
	f := framing{}
	for rest := b[end+2:]; ; {
		end = bytes.Index(rest, []byte("\r\n"))
		if end == 0 {
			break
		}
		name, value, r := parseField(rest[:end])
		if r != nil {
			return h, r
		}
		if r := f.add(name, value); r != nil {
			return h, r
		}
		if len(name) == len("Expect") && strings.EqualFold(string(name), "Expect") {
			ignoreExpectation(value)
		}
		if cookiesMax > 0 && strings.EqualFold(string(name), "Cookie") {
			size -= len(value)
		}
		rest = rest[end+2:]
	}
	if size > headerSectionMax {
		return h, headTooLarge()
	}
	return f.finish(version)
}

// checkRequestLine requires the form METHOD SP target SP HTTP/1.x, and a target with valid percent
// escapes and no fragment.
func checkRequestLine(line []byte) (version string, r *Refusal) {
	method, rest, _ := bytes.Cut(line, []byte(" "))
	target, proto, _ := bytes.Cut(rest, []byte(" ")) // proto is empty if either space is missing
	version = string(proto)
	knownVersion := version == "HTTP/1.1" || version == "HTTP/1.0"
	if !isToken(method) || len(target) == 0 || !knownVersion {
		return "", badHead("The request line is malformed.")
	}
	for i, c := range target {
		switch {
		case c < ' ' || c == 0x7F:
			return "", badHead("The request line holds a control character.")
		case c == '%' && !(i+2 < len(target) && isHexDigit(target[i+1]) && isHexDigit(target[i+2])), c == '#':
			return "", &Refusal{Code: "InvalidURI", Message: "Couldn't parse the specified URI."}
		}
	}
	return version, nil
}

// parseField splits a header line into its name and value. It refuses folded lines, space before
// the colon and control characters.
func parseField(line []byte) (name, value []byte, r *Refusal) {
	name, value, ok := bytes.Cut(line, []byte(":"))
	if !ok || !isToken(name) {
		return nil, nil, badHead("A header line is malformed.")
	}
	for _, c := range value {
		if isForbiddenControl(c) {
			return nil, nil, badHead("A header value holds a control character.")
		}
	}
	return name, bytes.Trim(value, " \t"), nil
}

// isForbiddenControl reports whether c is a control character other than a tab.
func isForbiddenControl(c byte) bool {
	return (c < ' ' && c != '\t') || c == 0x7F
}

// ignoreExpectation overwrites an Expect value other than 100-continue with spaces, because
// net/http would respond to it with a bare 417. A server may ignore such a value (RFC 9110, section
// 10.1.1), and S3 does.
func ignoreExpectation(value []byte) {
	if !strings.Contains(strings.ToLower(string(value)), "100-continue") {
		copy(value, bytes.Repeat([]byte(" "), len(value)))
	}
}

// framing collects the headers that determine where a request body ends, and counts them and Host
// to detect duplicates.
type framing struct {
	length  string
	coding  string
	lengths int
	codings int
	hosts   int
}

func (f *framing) add(name, value []byte) *Refusal {
	switch {
	case len(name) == len("Content-Length") && strings.EqualFold(string(name), "Content-Length"):
		f.length = string(value)
		f.lengths++
	case len(name) == len("Transfer-Encoding") && strings.EqualFold(string(name), "Transfer-Encoding"):
		f.coding = string(value)
		f.codings++
	case len(name) == len("Host") && strings.EqualFold(string(name), "Host"):
		f.hosts++
	}
	if f.lengths > 1 || f.codings > 1 || f.hosts > 1 {
		return badHead("A header that may be given once is repeated.")
	}
	return nil
}

func (f *framing) finish(version string) (h head, r *Refusal) {
	switch {
	case f.hosts == 0 && version == "HTTP/1.1":
		return h, badHead("The Host header is missing.")
	case f.codings > 0 && f.lengths > 0:
		return h, badHead("Content-Length and Transfer-Encoding exclude each other.")
	case f.codings > 0 && (version != "HTTP/1.1" || !strings.EqualFold(f.coding, "chunked")):
		return h, badHead("The Transfer-Encoding is not supported.")
	case f.lengths > 0:
		n, err := strconv.ParseUint(f.length, 10, 63)
		if err != nil || f.length[0] == '+' {
			return h, badHead("The Content-Length is malformed.")
		}
		h.length = int64(n)
	}
	h.chunked = f.codings > 0
	return h, nil
}

func isHexDigit(c byte) bool {
	if c >= '0' && c <= '9' {
		return true
	}
	return (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F')
}

// tokenChar is true for the characters that may appear in an HTTP token (RFC 9110, section 5.6.2).
var tokenChar = func() (t [256]bool) {
	for c := range t {
		b := byte(c)
		digit := b >= '0' && b <= '9'
		letter := (b >= 'a' && b <= 'z') || (b >= 'A' && b <= 'Z')
		t[c] = digit || letter || strings.IndexByte("!#$%&'*+-.^_`|~", b) >= 0
	}
	return t
}()

func isToken(b []byte) bool {
	for _, c := range b {
		if !tokenChar[c] {
			return false
		}
	}
	return len(b) > 0
}
