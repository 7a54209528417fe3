package wire

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"time"

	"minikv/sigv4"
)

// signer writes the Signature Version 4 headers of a request. It is much faster than the general
// sigv4.Signer, because it supports only a fixed set of headers and caches the timestamp and the
// signing key.
type signer struct {
	second int64 // the Unix time that the field time was formatted from
	time   string
	scope  sigv4.Scope
	mac    hash.Hash // HMAC with the signing key for scope

	text []byte
	sum  []byte
}

const (
	timeFormat  = "20060102T150405Z"
	dayLength   = len("20060102")
	plainNames  = "host;x-amz-content-sha256;x-amz-date"
	digestName  = "content-md5"
	sessionName = "x-amz-security-token"
)

// prepare updates the cached timestamp and signing key for the time now, if they have changed.
func (g *signer) prepare(now time.Time, by *sigv4.Signer) {
	if s := now.Unix(); s != g.second || g.time == "" {
		g.second, g.time = s, now.UTC().Format(timeFormat)
	}
	if scope := (sigv4.Scope{Date: g.time[:dayLength], Region: by.Region, Service: sigv4.ServiceS3}); scope != g.scope {
		key := sigv4.DeriveKey(by.SecretKey, scope)
		g.scope, g.mac = scope, hmac.New(sha256.New, key[:])
	}
}

// appendHeaders appends the signed headers and the Authorization header of r to h. The canonical
// request must list the headers sorted by name.
func (g *signer) appendHeaders(h []byte, from *Server, host string, r *Request, payload string) []byte {
	g.prepare(time.Now(), &from.Signer)
	t := append(append(append(g.text[:0], r.Method...), '\n'), r.Path...)
	t = append(append(append(t, '\n'), r.Query...), '\n')
	if r.MD5 != "" {
		t = appendAll(t, digestName+":", r.MD5, "\n")
		h = appendAll(h, digestName+": ", r.MD5, "\r\n")
	}
	t = appendAll(t, "host:", host, "\nx-amz-content-sha256:", payload, "\nx-amz-date:", g.time, "\n")
	h = appendAll(h, "x-amz-content-sha256: ", payload, "\r\nx-amz-date: ", g.time, "\r\n")
	if from.Token != "" {
		t = appendAll(t, sessionName+":", from.Token, "\n")
		h = appendAll(h, sessionName+": ", from.Token, "\r\n")
	}
	t = append(t, '\n')
	names := len(t)
	if r.MD5 != "" {
		t = append(t, digestName+";"...)
	}
	t = append(t, plainNames...)
	if from.Token != "" {
		t = append(t, ";"+sessionName...)
	}
	h = appendAll(h, "Authorization: AWS4-HMAC-SHA256 Credential=", from.Signer.AccessKey, "/", g.scope.Date, "/", g.scope.Region,
		"/s3/aws4_request, SignedHeaders=")
	h = append(append(h, t[names:]...), ", Signature="...)
	t = appendAll(t, "\n", payload)
	canonical := sha256.Sum256(t)

	t = appendAll(t[:0], "AWS4-HMAC-SHA256\n", g.time, "\n", g.scope.Date, "/", g.scope.Region, "/s3/aws4_request\n")
	t = hex.AppendEncode(t, canonical[:])
	g.mac.Reset()
	g.mac.Write(t)
	g.text, g.sum = t, g.mac.Sum(g.sum[:0])
	return append(hex.AppendEncode(h, g.sum), "\r\n"...)
}

func appendAll(b []byte, parts ...string) []byte {
	for _, p := range parts {
		b = append(b, p...)
	}
	return b
}
