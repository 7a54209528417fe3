package sigv4

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"sync"
)

// toSign holds the inputs of a request signature, other than the request itself.
type toSign struct {
	key              SigningKey
	time             string // YYYYMMDDTHHMMSSZ
	scope            Scope
	signed           []string // names of the signed headers, in lower case and sorted
	payload          string   // last line of the canonical request, such as the body's hash
	presigned        bool     // omit X-Amz-Signature from the canonical query
	identityEncoding bool     // sign Accept-Encoding as "identity", in case a CDN rewrote it
}

// scratch holds the buffers for computing one signature. It is reused through scratchPool.
type scratch struct {
	canonical []byte
	mac       mac // mac.inner holds the string to sign
	order     []int
	one       [1]string
}

var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

// scratchKeepMax is the capacity in bytes above which a canonical request's buffer is not returned
// to the pool.
const scratchKeepMax = 16 << 10

func (s *scratch) release() {
	if cap(s.canonical) <= scratchKeepMax {
		scratchPool.Put(s)
	}
}

// sign computes the signature of r. missing is the name of a signed header that the request lacks,
// or "" if it has them all.
func (s *scratch) sign(r *Request, t *toSign) (sig signature, missing string) {
	missing = s.buildCanonical(r, t)
	sum := sha256.Sum256(s.canonical)
	s.mac.init(t.key[:])
	b := append(s.mac.inner, algorithm+"\n"...)
	b = append(b, t.time...)
	b = append(b, '\n')
	b = t.scope.append(b)
	b = append(b, '\n')
	s.mac.inner = hex.AppendEncode(b, sum[:])
	return s.mac.signature(), missing
}

// stringToSign returns the string to sign from the last call of sign.
func (s *scratch) stringToSign() string { return string(s.mac.inner[sha256.BlockSize:]) }

// buildCanonical writes the canonical request into s.canonical:
//
//	method \n path \n query \n (name ":" value \n)* \n signed;headers \n payload
func (s *scratch) buildCanonical(r *Request, t *toSign) (missing string) {
	b := append(s.canonical[:0], r.Method...)
	b = append(b, '\n')
	b = append(b, r.canonicalPath...)
	b = append(b, '\n')
	skip := ""
	if t.presigned {
		skip = paramSignature
	}
	b, s.order = r.Query.appendSorted(b, skip, s.order, !r.RepeatedUnsorted)
	b = append(b, '\n')
	for _, name := range t.signed {
		values, ok := r.headerValues(name, &s.one)
		if !ok && t.presigned {
			values, ok = r.Query.asHeader(name, &s.one)
		}
		if !ok {
			missing = name
		}
		b = append(b, name...)
		b = append(b, ':')
		if t.identityEncoding && name == acceptEncoding {
			b = append(b, "identity"...)
		} else {
			b = appendHeaderValues(b, values)
		}
		b = append(b, '\n')
	}
	b = append(b, '\n')
	for i, name := range t.signed {
		if i > 0 {
			b = append(b, ';')
		}
		b = append(b, name...)
	}
	b = append(b, '\n')
	s.canonical = append(b, t.payload...)
	return missing
}

const acceptEncoding = "accept-encoding"

// appendHeaderValues appends the canonical form of a header's values: joined by commas, each
// trimmed, and with consecutive spaces collapsed to one. This applies only to the signature; stored
// header values keep their spaces.
func appendHeaderValues(b []byte, values []string) []byte {
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		v = strings.Trim(v, " \t")
		if !strings.Contains(v, "  ") {
			b = append(b, v...)
			continue
		}
		for j := 0; j < len(v); j++ {
			if v[j] != ' ' || v[j-1] != ' ' {
				b = append(b, v[j])
			}
		}
	}
	return b
}
