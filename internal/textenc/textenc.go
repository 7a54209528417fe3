// Package textenc decodes text files as editors save them: with a byte order mark (BOM), or in
// UTF-16. Its only function, [Text], converts them to plain UTF-8.
package textenc

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

// Text converts b to UTF-8 without a byte order mark. Notepad and PowerShell begin files with such
// a mark, and often write UTF-16. Without a mark, UTF-16 is recognized by the zero byte in its
// first character, so Text suits only formats that begin with an ASCII character. Any other input
// is returned unchanged.
func Text(b []byte) []byte {
	if rest, ok := bytes.CutPrefix(b, []byte("\ufeff")); ok {
		return rest
	}
	if len(b) < 2 || len(b)%2 != 0 {
		return b
	}
	switch {
	case b[0] == 0xff && b[1] == 0xfe:
		return fromUTF16(b, 2, binary.LittleEndian)
	case b[0] == 0xfe && b[1] == 0xff:
		return fromUTF16(b, 2, binary.BigEndian)
	case b[0] != 0 && b[1] == 0:
		return fromUTF16(b, 0, binary.LittleEndian)
	case b[0] == 0 && b[1] != 0:
		return fromUTF16(b, 0, binary.BigEndian)
	}
	return b
}

// fromUTF16 converts b to UTF-8, skipping a byte order mark of mark bytes. It returns b unchanged
// if b has an unpaired surrogate, because a replacement character could make two different names
// equal.
func fromUTF16(b []byte, mark int, order binary.ByteOrder) []byte {
	out := make([]byte, 0, len(b)/2+len(b)/8)
	for i := mark; i < len(b); i += 2 {
		r := rune(order.Uint16(b[i:]))
		if utf16.IsSurrogate(r) {
			if i += 2; i >= len(b) {
				return b
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(b[i:]))); r == utf8.RuneError {
				return b
			}
		}
		out = utf8.AppendRune(out, r)
	}
	return out
}
