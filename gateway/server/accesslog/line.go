package accesslog

import (
	"cmp"
	"strconv"
	"time"
)

// Entry describes one request with the fields of AWS's server access log format. Empty fields are
// written as "-".
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/LogFormat.html
type Entry struct {
	Owner, Bucket, Region string // the bucket's owner, name and region
	At                    time.Time
	Address               string
	Requester             string // an account's canonical ID, or the ARN of a user or session
	RequestID             string
	Operation             string // such as REST.GET.OBJECT
	Key                   string
	Request               string // the request line, such as GET /bucket/key HTTP/1.1
	Status                int
	Code                  string        // the error code, if any
	Sent                  int64         // response body bytes
	Size                  int64         // the object's size in bytes; -1 if unknown
	Took, Thought         time.Duration // AWS's "total time" and "turn-around time"
	Referer, Agent        string
	Version               string
	HostID                string
	Signature             string // SigV2 or SigV4
	Cipher                string
	Auth                  string // AuthHeader or QueryString
	Host                  string
	TLS                   string // the TLS version, such as TLSv1.3
	ByACL                 bool   // an ACL allowed the request
}

// Append appends the entry's log line to b. It escapes all text, so that a client cannot inject
// fields or lines.
func (e *Entry) Append(b []byte) []byte {
	field := func(s string) {
		b = append(b, ' ')
		if s == "" {
			b = append(b, '-')
		} else {
			b = appendText(b, s, false)
		}
	}
	quoted := func(s string, spaces bool) {
		b = append(b, ' ', '"')
		if s == "" {
			b = append(b, '-')
		}
		b = append(appendText(b, s, spaces), '"')
	}
	number := func(n int64, known bool) {
		b = append(b, ' ')
		if known {
			b = strconv.AppendInt(b, n, 10)
		} else {
			b = append(b, '-')
		}
	}
	b = appendText(b, cmp.Or(e.Owner, "-"), false)
	field(e.Bucket)
	b = e.At.UTC().AppendFormat(append(b, ' '), "[02/Jan/2006:15:04:05 -0700]")
	field(e.Address)
	field(e.Requester)
	field(e.RequestID)
	field(e.Operation)
	b = appendKey(append(b, ' '), e.Key)
	quoted(e.Request, true)
	number(int64(e.Status), e.Status > 0)
	field(e.Code)
	number(e.Sent, e.Sent > 0)
	number(e.Size, e.Size >= 0)
	number(e.Took.Milliseconds(), true)
	number(e.Thought.Milliseconds(), e.Thought > 0)
	quoted(e.Referer, false)
	quoted(e.Agent, true)
	field(e.Version)
	field(e.HostID)
	field(e.Signature)
	field(e.Cipher)
	field(e.Auth)
	field(e.Host)
	field(e.TLS)
	field("") // the access point ARN, which minikv does not have
	if e.ByACL {
		field("Yes")
	} else {
		field("")
	}
	field(e.Region)
	return append(b, '\n')
}

// textMax is the most bytes of client-supplied text that are written to one field, before escaping.
const textMax = 8 << 10

// appendText appends s, percent-encoding quotes, backslashes and all bytes that are not printable
// ASCII. Spaces are kept only if spaces is true.
func appendText(b []byte, s string, spaces bool) []byte {
	for i := 0; i < len(s) && i < textMax; i++ {
		c := s[i]
		plain := c > ' ' && c < 0x7f && c != '"' && c != '\\'
		if plain || (c == ' ' && spaces) {
			b = append(b, c)
		} else {
			b = appendEscaped(b, "%", c)
		}
	}
	return b
}

// appendKey appends an object key that is percent-encoded twice, so that a space becomes %2520.
func appendKey(b []byte, key string) []byte {
	if key == "" {
		return append(b, '-')
	}
	for i := range len(key) {
		switch c := key[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9',
			c == '/', c == '-', c == '_', c == '.', c == '~':
			b = append(b, c)
		default:
			b = appendEscaped(b, "%25", c)
		}
	}
	return b
}

func appendEscaped(b []byte, sign string, c byte) []byte {
	const digits = "0123456789ABCDEF"
	return append(append(b, sign...), digits[c>>4], digits[c&15])
}
