package digest

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// xxhashSums holds the hashes of n bytes with the values i mod 251, computed by the reference tool
// xxhsum 0.8.1. The lengths exercise different code paths of XXH3. S3 uses the canonical big-endian
// form, as AWS's clients do.
//
// Source: https://github.com/awslabs/aws-checksums/blob/main/include/aws/checksums/xxhash.h
var xxhashSums = []struct {
	n                   int
	xxh64, xxh3, xxh128 string
}{
	{0, "ef46db3751d8e999", "2d06800538d394c2", "99aa06d3014798d86001c324468d497f"},
	{1, "e934a84adb052768", "c44bdff4074eecdb", "a6cd5e9392000f6ac44bdff4074eecdb"},
	{4, "ffced8604453cc1e", "60dab036a58211f2", "eb70bf5fc779e9e6a6111d53e80a3db5"},
	{9, "67d85784a7c78c5b", "e9612598145bb9dc", "16c769d83e4aebce907931979dca3746"},
	{17, "5603e60c527599b6", "9ef341a99de37328", "685bc458b37d057fc06e233df7729217"},
	{129, "0ba25dfd6e891fcf", "ec7642b431ba3e5a", "dd5e74ac6b45f54ebc30b63382b09a3b"},
	{241, "8d643f23bf2808e1", "02e8cd95421c6d02", "1da1cb61bcb8a2a102e8cd95421c6d02"},
	{1025, "cfd73aedd2d6a39d", "e95c42288f28186e", "2882ebca04ec915ce95c42288f28186e"},
	{1088, "fa3e9309ff1f4ac3", "1a848d807034c403", "295519bc52981c5c1a848d807034c403"},
	{1089, "f78a31f7e4ef0b85", "a51e35ec282cb1d8", "bd054149e0f6660ea51e35ec282cb1d8"},
	{5000, "a6833d648fd6a332", "b418500fc42320ee", "b92ec02c39d33ce7b418500fc42320ee"},
	{1 << 20, "89ac0399c4464a31", "6e0d7ac36b8c10ff", "53738d98098cabba6e0d7ac36b8c10ff"},
}

func TestXXHash(t *testing.T) {
	p := make([]byte, 1<<20)
	for i := range p {
		p[i] = byte(i % 251)
	}
	for _, c := range xxhashSums {
		for a, want := range map[Algorithm]string{XXHASH64: c.xxh64, XXHASH3: c.xxh3, XXHASH128: c.xxh128} {
			got := Of(a, p[:c.n])
			require.Equal(t, want, hex.EncodeToString(got.Bytes()), "%s of %d bytes", a, c.n)
			h := NewHasher(Options{Checksums: SetOf(a)})
			odd := p[min(c.n, 1):c.n] // start at an unaligned address
			for piece := range slices.Chunk(odd, 777) {
				h.Write(piece)
			}
			s := h.Sums()
			require.Equal(t, Of(a, odd), s.Checksum(a), "%s of %d bytes in pieces", a, len(odd))
			h.Release()
		}
	}
}
