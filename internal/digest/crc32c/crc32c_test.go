package crc32c

import (
	"bytes"
	"testing"
)

// Source: RFC 3720, appendix B.4.
func TestVectors(t *testing.T) {
	up, down := make([]byte, 32), make([]byte, 32)
	for i := range up {
		up[i], down[i] = byte(i), byte(31-i)
	}
	for _, c := range []struct {
		data []byte
		want uint32
	}{
		{nil, 0},
		{[]byte("123456789"), 0xE3069283},
		{make([]byte, 32), 0x8A9136AA},
		{bytes.Repeat([]byte{0xFF}, 32), 0x62A8AB43},
		{up, 0x46DD794E},
		{down, 0x113FDB5C},
	} {
		if got := Checksum(c.data); got != c.want {
			t.Errorf("%x: %08x, not %08x", c.data, got, c.want)
		}
	}
}
