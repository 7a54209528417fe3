package textenc

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestAMarkSelectsTheEncoding(t *testing.T) {
	for _, text := range []string{"", "a", "[\"aü€😀\"]\r\n"} {
		for name, e := range map[string]encoding.Encoding{
			"UTF-8": unicode.UTF8, "UTF-8 with mark": unicode.UTF8BOM,
			"UTF-16 LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "UTF-16 BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
		} {
			b, err := e.NewEncoder().Bytes([]byte(text))
			require.NoError(t, err)
			got, err := Decode("f", b)
			require.NoError(t, err, name)
			require.Equal(t, text, string(got), name)
		}
	}
}

func TestNothingIsReplaced(t *testing.T) {
	for name, b := range map[string]string{
		"Latin-1": "b\xe4r", "Latin-1 after a mark": "\ufeffb\xe4r", "UTF-16 without a mark": "a\x00b\x00",
		"zero byte": "a\x00", "zero in UTF-16": "\xff\xfe\x00\x00", "half a character": "\xff\xfea\x00b",
		"lone surrogate": "\xff\xfe\x00\xd8a\x00", "gzip": "\x1f\x8b", "two marks": "\xff\xfe\xff\xfea\x00",
	} {
		_, err := Decode("secret.txt", []byte(b))
		require.EqualError(t, err, "secret.txt is not text; save it as UTF-8, without zero bytes", name)
		_, err = NewLines("the input", strings.NewReader(b)).Next()
		require.ErrorIs(t, err, errNotText, name)
	}
	got, err := Decode("f", []byte("\ufffd"))
	require.NoError(t, err)
	require.Equal(t, "\ufffd", string(got))
}
