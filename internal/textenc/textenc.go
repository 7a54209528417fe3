// Package textenc turns the bytes of a file or a request into text. Notepad and PowerShell begin
// files with a byte order mark, and often write UTF-16.
package textenc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotText is the error for bytes that are not valid text, or have a zero byte.
var ErrNotText = errors.New("is not text; save it as UTF-8, without zero bytes")

// Decode returns b as UTF-8 without a byte order mark. b is UTF-8 unless such a mark says UTF-16.
// The error begins with name, and quotes nothing of b, which may be a secret.
func Decode(name string, b []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	wasUTF16 := !bytes.HasSuffix(b, text)
	hasReplacement := wasUTF16 && bytes.Contains(text, []byte(string(utf8.RuneError)))
	if err != nil || hasReplacement || !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, fmt.Errorf("%s %w", name, ErrNotText)
	}
	return text, nil
}

// ReadFile returns the decoded contents of a file.
func ReadFile(name string) ([]byte, error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return Decode(name, b)
}
