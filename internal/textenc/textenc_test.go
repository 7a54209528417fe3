package textenc

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestText(t *testing.T) {
	const text = "[\"aü€😀\"]\r\n"
	for name, e := range map[string]encoding.Encoding{
		"UTF-8 with mark": unicode.UTF8BOM, "UTF-16 LE": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), "UTF-16 BE": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		"UTF-16 LE with mark": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "UTF-16 BE with mark": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		b, err := e.NewEncoder().Bytes([]byte(text))
		require.NoError(t, err)
		require.Equal(t, text, string(Text(b)), name)
	}
	for _, same := range []string{"", "a", text, "\xff", "\xff\xfe\x00", "\xff\xfe\x00\xd8", "\xff\xfe\x00\xd8a\x00", "\x00\x00", "\x1f\x8b"} {
		require.Equal(t, same, string(Text([]byte(same))), "%q", same)
	}
	require.Empty(t, Text([]byte("\xff\xfe")))
}
