package s3

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"minikv/internal/object"
)

const (
	headerRenameSource = "x-amz-rename-source"
	headerClientToken  = "x-amz-client-token"
	clientTokenMax     = 64 // in characters
)

// Rename holds the parsed headers of RenameObject, except for the conditions on the destination
// key.
type Rename struct {
	// Sources lists the keys that the source header may denote, with the most likely first. The first
	// key that exists is the source. The list is never empty.
	Sources    []object.Key
	Conditions ReadConditions // conditions on the source object
	Token      string         // the idempotency token, or empty if there is none
	// Request is a digest of the keys and conditions. It detects a token that is reused for a
	// different request.
	Request [32]byte
}

// ParseRename parses the headers of a RenameObject request whose destination key is to. It returns
// 400 InvalidArgument for a missing or malformed source, an invalid date, or a client token that
// AWS would refuse.
func ParseRename(bucket object.Bucket, to object.Key, h http.Header) (r Rename, err error) {
	if r.Sources, err = renameSources(string(bucket), headerValue(h, headerRenameSource)); err != nil {
		return r, err
	}
	if r.Conditions, err = parseReadConditions(h, headerRenameSource+"-"); err != nil {
		return r, err
	}
	r.Token = headerValue(h, headerClientToken)
	if len(r.Token) > clientTokenMax || strings.ContainsFunc(r.Token, func(c rune) bool { return c < '!' || c > '~' }) {
		return r, InvalidArgument(headerClientToken, r.Token, "A client token has at most 64 visible ASCII characters.")
	}
	d := sha256.New()
	fmt.Fprintf(d, "%q\n", to)
	for _, name := range []string{headerRenameSource, "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since",
		headerRenameSource + "-if-match", headerRenameSource + "-if-none-match",
		headerRenameSource + "-if-modified-since", headerRenameSource + "-if-unmodified-since"} {
		fmt.Fprintf(d, "%s %q\n", name, headerValues(h, name))
	}
	d.Sum(r.Request[:0])
	return r, nil
}

// renameSources returns the keys that an x-amz-rename-source header may denote. The percent-encoded
// value is either a key or, as in some of AWS's examples, the bucket and a key. A '+' is either a
// space or a plus sign that the client did not escape.
func renameSources(bucket, header string) (keys []object.Key, err error) {
	var texts []string
	for _, plus := range []bool{true, false} {
		text, ok := unescape(header, plus)
		if !ok || text == "" {
			return nil, InvalidArgument(headerRenameSource, header, "The rename source must be the URL-encoded key of an object in this bucket.")
		}
		texts = append(texts, text)
	}
	for _, text := range texts {
		if key, ok := strings.CutPrefix(strings.TrimPrefix(text, "/"), bucket+"/"); ok && key != "" {
			texts = append(texts, key)
		}
	}
	for _, text := range texts {
		key, err := CheckKey(text)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}
