package mc

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/net/http/httpguts"

	"minikv/cmd/minikv/objectcmd"
)

// uploadFlags holds the flags that cp, mv, mirror and pipe share.
type uploadFlags struct {
	attr, tags, class, checksum string
	preserve, md5, onePart      bool

	headers http.Header // the headers that the flags add to each new object; set by parse
}

func (u *uploadFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&u.attr, "attr", "", "headers and metadata (a=b;c='d;e')")
	c.Flags().StringVar(&u.tags, "tags", "", "tags (a=b&c=d)")
	c.Flags().StringVar(&u.class, "storage-class", "", "name of a storage class")
}

// parse validates the flags before anything is written.
func (u *uploadFlags) parse() (err error) {
	for _, name := range []string{"MC_ENC_C", "MC_ENC_KMS", "MC_ENC_S3", "MC_ENCRYPT", "MC_ENCRYPT_KEY"} {
		if os.Getenv(name) != "" {
			return fmt.Errorf("%s is set, but this mc cannot request encryption; unset it and use `mc encrypt set` on the bucket", name)
		}
	}
	if u.headers, err = parseAttr(u.attr); err != nil {
		return fmt.Errorf("--attr: %w", err)
	}
	if u.tags != "" {
		tags, err := tagsOf(u.tags)
		if err != nil {
			return fmt.Errorf("--tags: %w", err)
		}
		u.headers.Set(objectcmd.TaggingHeader, objectcmd.EncodeTags(tags))
	}
	if u.class != "" {
		u.headers.Set("X-Amz-Storage-Class", strings.ToUpper(u.class))
	}
	switch u.checksum = strings.ToUpper(u.checksum); u.checksum {
	case "", "CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256":
	case "MD5":
		u.checksum, u.md5 = "", true
	default:
		return fmt.Errorf("--checksum %s is unknown; use CRC32, CRC32C, CRC64NVME, SHA1, SHA256 or MD5", u.checksum)
	}
	return nil
}

// unsupportedAttrs are prefixes of headers that --attr must not turn into user metadata.
var unsupportedAttrs = []string{"X-Amz-Storage-Class", "X-Amz-Server-Side-Encryption", "X-Amz-Object-Lock-", "X-Amz-Website-", "X-Amz-Checksum-"}

// parseAttr parses NAME=VALUE;NAME=VALUE. A name that is not a header becomes user metadata.
func parseAttr(text string) (http.Header, error) {
	h := http.Header{}
	for _, pair := range splitQuoted(text, ";", false) {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("%q is not NAME=VALUE; put quotes around a value that contains a semicolon", pair)
		}
		switch name = http.CanonicalHeaderKey(name); {
		case name == "Expires", slices.ContainsFunc(unsupportedAttrs, func(p string) bool { return strings.HasPrefix(name, p) }):
			return nil, fmt.Errorf("the header %s cannot be set with this flag; use `aws s3api put-object`", name)
		case slices.Contains(objectcmd.ContentHeaders, name), name == objectcmd.TaggingHeader, name == "X-Amz-Acl",
			strings.HasPrefix(name, "X-Amz-Grant-"), strings.HasPrefix(name, objectcmd.MetaPrefix):
		default:
			name = objectcmd.MetaPrefix + name
		}
		h.Set(name, strings.TrimSpace(value))
	}
	return h, nil
}

// splitQuoted splits a text at the separators that are outside of single or double quotes, and
// removes the quotes. A quote without a partner is an ordinary character. With escapes, a backslash
// outside of quotes protects the next character.
func splitQuoted(text, separators string, escapes bool) []string {
	var words []string
	var word []byte // nil between words
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case (c == '"' || c == '\'') && strings.IndexByte(text[i+1:], c) >= 0:
			quoted, _, _ := strings.Cut(text[i+1:], string(c))
			word = append(append([]byte{}, word...), quoted...)
			i += len(quoted) + 1
		case escapes && c == '\\' && i+1 < len(text):
			i++
			word = append(word, text[i])
		case strings.IndexByte(separators, c) < 0:
			word = append(word, c)
		case word != nil:
			words, word = append(words, string(word)), nil
		}
	}
	if word != nil {
		words = append(words, string(word))
	}
	return words
}

// put uploads a stream as an object with the given headers. size is 0 if it is unknown.
func (u *uploadFlags) put(ctx context.Context, p place, body io.Reader, size int64, h http.Header) error {
	// S3 requires a digest for an upload that sets an object lock.
	md5 := u.md5 || h.Get(lockModeHeader) != "" || h.Get(legalHoldHeader) != ""
	upload := objectcmd.Upload{Size: size, Header: h, Checksum: u.checksum, MD5: md5, OnePart: u.onePart}
	_, err := upload.Send(ctx, p.store.s3, p.path(), body)
	return err
}

// putFile uploads a regular file, which may be growing.
func (u *uploadFlags) putFile(ctx context.Context, p place, f *os.File, h http.Header) error {
	body, size, err := objectcmd.FixedLength(f)
	if err != nil {
		return err
	}
	return u.put(ctx, p, body, size, h)
}
