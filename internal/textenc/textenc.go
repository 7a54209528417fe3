// Package textenc turns the bytes of a file or a request into text. Notepad and PowerShell begin
// files with a byte order mark, and often write UTF-16.
package textenc

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var errNotText = errors.New("is not text; save it as UTF-8, without zero bytes")

// Decode returns b as UTF-8 without a byte order mark. b is UTF-8 unless such a mark says UTF-16.
// The error begins with name, and quotes nothing of b, which may be a secret.
func Decode(name string, b []byte) ([]byte, error) {
	text, _, err := transform.Bytes(decoder(), b)
	wasUTF16 := !bytes.HasSuffix(b, text)
	if err != nil || !isText(text) || (wasUTF16 && hasReplacement(text)) {
		return nil, fmt.Errorf("%s %w", name, errNotText)
	}
	return text, nil
}

func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

// isText also refuses a second byte order mark, which would become an invisible part of a secret.
func isText(b []byte) bool {
	return utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 && !bytes.HasPrefix(b, []byte("\ufeff"))
}

// hasReplacement reports whether the decoder of UTF-16 may have replaced an invalid character.
func hasReplacement(b []byte) bool { return bytes.Contains(b, []byte("\ufffd")) }

// Lines decodes an input line by line, so that its writer need not close it.
type Lines struct {
	name  string
	input *bufio.Reader
}

// NewLines returns the lines of r. Its errors begin with name.
func NewLines(name string, r io.Reader) *Lines {
	return &Lines{name, bufio.NewReader(transform.NewReader(r, decoder()))}
}

// Next returns a line with its line end, or io.EOF.
func (l *Lines) Next() (string, error) {
	line, err := l.input.ReadBytes('\n')
	if len(line) == 0 {
		return "", err
	}
	if !isText(line) || hasReplacement(line) {
		return "", fmt.Errorf("%s %w", l.name, errNotText)
	}
	return string(line), nil
}

// ReadFile returns the decoded contents of a file.
func ReadFile(name string) ([]byte, error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return Decode(name, b)
}
