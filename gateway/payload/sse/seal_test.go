package sse

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const storedBlockBytes = object.SealedBlockBytes + object.SealTagBytes

func encryptedBody(t *testing.T, n int) (*Cipher, []byte, []byte) {
	k := &Key{Secret: bytes.Repeat([]byte{7}, KeyLen), Context: "x"}
	_, c, err := k.New()
	require.NoError(t, err)
	plain := make([]byte, n)
	for i := range plain {
		plain[i] = byte(i * 31 >> 3)
	}
	out := make([]byte, object.SealedLen(uint64(n)))
	copy(out, plain)
	require.EqualValues(t, n, object.SealableLen(uint64(len(out))))
	c.Seal(out, 3, 0)
	return c, plain, out
}

func TestOpenRejectsModifiedOrMisplacedBlocks(t *testing.T) {
	c, plain, s := encryptedBody(t, 3*object.SealedBlockBytes+100)
	open := func(s []byte, blob, block uint32) error {
		buf := append(make([]byte, storedBlockBytes), s...) // decrypt within one buffer, as payload.Reader does
		err := c.Open(buf, buf[storedBlockBytes:], blob, block)
		if err == nil {
			require.Equal(t, plain[int(block)*object.SealedBlockBytes:][:object.SealableLen(uint64(len(s)))], buf[:object.SealableLen(uint64(len(s)))])
		}
		return err
	}
	require.NoError(t, open(s, 3, 0))
	require.NoError(t, open(s[storedBlockBytes:], 3, 1))
	require.NoError(t, open(s[3*storedBlockBytes:], 3, 3))
	bad := func(s []byte, blob, block uint32) {
		t.Helper()
		require.True(t, errs.Is(open(s, blob, block), errs.Corrupt))
	}
	bad(s, 2, 0)
	bad(s[storedBlockBytes:], 3, 0)
	bad(slices.Concat(s[storedBlockBytes:2*storedBlockBytes], s[:storedBlockBytes]), 3, 0)                  // swapped blocks
	bad(slices.Concat(s[:storedBlockBytes], s[:storedBlockBytes]), 3, 0)                                    // a repeated block
	bad(s[:len(s)-1], 3, 0)                                                                                 // truncated by one byte
	bad(s[:3*storedBlockBytes+object.SealTagBytes], 3, 0)                                                   // last block truncated to the size of a tag
	bad(slices.Concat(s[:2*storedBlockBytes-1], []byte{s[2*storedBlockBytes-1] ^ 1}), 3, 0)                 // a flipped bit in a tag
	bad(slices.Concat(s[:storedBlockBytes], []byte{s[storedBlockBytes] ^ 1}, s[storedBlockBytes+1:]), 3, 0) // a flipped bit in the ciphertext
}

// The ciphertext must not change between releases, or stored objects would become unreadable.
func TestCiphertextMatchesGolden(t *testing.T) {
	salt, _ := hex.DecodeString("000102030405060708090a0b0c0d0e0f")
	k := &Key{Secret: bytes.Repeat([]byte{9}, KeyLen), Context: `{"a":"b"}`}
	c, err := k.Open(&metapb.Cipher{Salt: salt})
	require.NoError(t, err)
	p := append([]byte("known"), make([]byte, object.SealTagBytes)...)
	c.Seal(p, 1, 2)
	require.Equal(t, golden, hex.EncodeToString(p))
}

func TestMarkMatchesOnlyItsKey(t *testing.T) {
	a, b := bytes.Repeat([]byte{1}, KeyLen), bytes.Repeat([]byte{2}, KeyLen)
	m := Mark(a)
	require.True(t, Marked(m, a))
	require.False(t, Marked(m, b))
	require.False(t, Marked(nil, a))
	require.NotEqual(t, m, Mark(a))
	require.False(t, bytes.Contains(m, a[:8]))
}

func TestSealableLen(t *testing.T) {
	for _, n := range []uint64{17, 100, 4 << 10, 64 << 10, 64<<10 + 5, 100_000, 4 << 20, 4<<20 + 17} {
		m := object.SealableLen(n)
		require.LessOrEqual(t, object.SealedLen(m), n, "%d", n)
		require.Greater(t, object.SealedLen(m+1), n, "%d", n)
	}
}

const golden = "a5b7a67b071a788e7b4eb51388514a769773db403b"
