package accesslog

import (
	"strconv"
	"time"
)

// Entry is one request, in the words of AWS's format. What is empty is "-".
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/LogFormat.html
type Entry struct {
	Owner, Bucket, Region string // of the bucket
	At                    time.Time
	Address               string
	Requester             string // canonical id of an account, or the ARN of a user or session
	RequestID             string
	Operation             string // see Operation
	Key                   string
	Request               string // GET /bucket/key HTTP/1.1
	Status                int
	Code                  string // of the error
	Sent                  int64  // bytes
	Size                  int64  // of the object; -1: it is not known
	Took, Thought         time.Duration
	Referer, Agent        string
	Version               string
	HostID                string
	Signature             string // SigV4
	Cipher                string
	Auth                  string // AuthHeader or QueryString
	Host                  string
	TLS                   string // TLSv1.3
	ByACL                 bool   // an ACL allowed it
}

// Append appends the line of the request. Whatever a client sends stays in its field.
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
	b = appendText(b, orDash(e.Owner), false)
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
	field("") // no access points
	if e.ByACL {
		field("Yes")
	} else {
		field("")
	}
	field(e.Region)
	return append(b, '\n')
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// textMax bounds what one field takes of what a client sent.
const textMax = 8 << 10

// appendText appends a text without what would end its field or its line.
func appendText(b []byte, s string, spaces bool) []byte {
	for i := 0; i < len(s) && i < textMax; i++ {
		if c := s[i]; c > ' ' && c < 0x7f && c != '"' && c != '\\' || c == ' ' && spaces {
			b = append(b, c)
		} else {
			b = appendEscaped(b, "%", c)
		}
	}
	return b
}

// appendKey appends a key, encoded twice.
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
