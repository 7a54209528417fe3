package stripe

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
)

var codes = []object.Code{0x21, 0x22, 0x32, 0x42, 0x62, 0x54}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

// gfMultiply multiplies in GF(2^8) with the polynomial 0x11d.
func gfMultiply(a, b byte) (p byte) {
	for ; b > 0; b >>= 1 {
		p ^= a * (b & 1)
		a = a<<1 ^ 0x1d*(a>>7)
	}
	return p
}

// The test computes the parity by the formula in docs/format.md, without the Reed-Solomon library:
// the parity in slot r is the sum, over all data slots c, of data[c] / (r xor c).
func TestParityIsTheCauchyMatrix(t *testing.T) {
	var inverse [256]byte
	for a := range 256 {
		for b := range 256 {
			if gfMultiply(byte(a), byte(b)) == 1 {
				inverse[a] = byte(b)
			}
		}
	}
	for pool := range uint32(256) {
		c, ok := object.CodeOf(pool)
		if !ok {
			continue
		}
		blob := randomBytes(150*c.Data() - 1)
		s := Of(c, len(blob))
		pieces := s.Pieces(blob)
		for r := c.Data(); r < c.Pieces(); r++ {
			want := make([]byte, s.Part)
			for i, b := range blob {
				want[i%s.Part] ^= gfMultiply(b, inverse[r^(i/s.Part)])
			}
			require.Equal(t, want, pieces[r][:s.Part], "%v, slot %d", c, r)
		}
	}
}

func TestGoldenPieces(t *testing.T) {
	pieces := Of(0x22, 5).Pieces([]byte("hello"))
	require.Equal(t, "e59a246d66258f936d2f871e20344c7f788d6f", hex.EncodeToString(pieces[3]))
	h := sha256.New()
	for _, c := range codes {
		blob := randomBytes(BlobMin(c) + 1001)
		h.Write(bytes.Join(Of(c, len(blob)).Pieces(blob), nil))
	}
	require.Equal(t, "36d90c9f3ac45a87508b16d90dddf6e794d6c3744115dfdf0ae6abbdfa45b976", hex.EncodeToString(h.Sum(nil)))
}

func TestBuffersOfAnyLengthGiveTheSamePieces(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	scatter := func(b []byte) (out [][]byte) {
		for len(b) > 0 {
			n := min(len(b), r.IntN(1<<r.IntN(18)))
			out, b = append(out, b[:n]), b[n:]
		}
		return out
	}
	for _, c := range codes {
		blob := randomBytes(BlobMin(c) + r.IntN(200_000))
		s := Of(c, len(blob))
		want := s.Pieces(blob)
		require.NoError(t, s.CheckParity(want))
		for slot, p := range s.Encode(scatter(blob), scatter(randomBytes(s.ParityLen()+7))) {
			require.True(t, bytes.Equal(want[slot], bytes.Join(p, nil)), "%v, slot %d", c, slot)
		}
	}
}

// A piece is rebuilt correctly if at most m pieces are missing or damaged. With more losses,
// Rebuild fails instead of returning wrong bytes (I23, I24).
func TestRebuildWithEverySubsetOfLostPieces(t *testing.T) {
	for _, c := range codes {
		s := Of(c, 1000)
		pieces := s.Pieces(randomBytes(1000))
		for lost := 1; lost < 1<<c.Pieces(); lost++ {
			have := slices.Clone(pieces)
			for slot := range have {
				if lost>>slot&1 == 0 {
					continue
				}
				have[slot] = nil
				if (lost+slot)%2 == 0 { // damage this piece instead of removing it
					have[slot] = bytes.Clone(pieces[slot])
					have[slot][lost%s.PieceLen()] ^= 1
				}
			}
			for slot := range have {
				if lost>>slot&1 == 0 {
					continue
				}
				got, err := s.Rebuild(slot, have)
				if bits.OnesCount(uint(lost)) > c.Parity() {
					require.True(t, errs.Is(err, errs.Corrupt), "%v, lost %b: %v", c, lost, err)
					continue
				}
				require.NoError(t, err)
				require.Equal(t, pieces[slot], got)
			}
		}
	}
}

// The test simulates a writer whose parity was already wrong when it computed the checksums.
func TestWrongParityWithValidChecksumsIsDetected(t *testing.T) {
	s := Of(0x21, 1000)
	pieces := s.Pieces(randomBytes(1000))
	pieces[2][7] ^= 1
	for _, p := range pieces {
		binary.LittleEndian.PutUint32(s.sum(p[s.Part:], 2, 0), crc32c.Checksum(pieces[2][:s.Part]))
	}
	require.NoError(t, s.Check(2, pieces[2]))
	require.ErrorContains(t, s.CheckParity(pieces), "parity")
	_, err := s.Rebuild(0, pieces)
	require.True(t, errs.Is(err, errs.Corrupt), "%v", err)
}

func TestOfPieceInvertsPieceLen(t *testing.T) {
	for _, c := range codes {
		valid := map[int]Shape{}
		for part := 1; part <= BlockBytes+200; part++ {
			s := Shape{Code: c, Part: part}
			valid[s.PieceLen()] = s
		}
		for n := -1; n <= BlockBytes+200; n++ {
			if s, err := OfPiece(c, n); s != valid[n] || (err == nil) != (s.Part > 0) {
				t.Fatalf("%v, %d bytes: %v, %v", c, n, s, err)
			}
		}
	}
}

// FuzzPieces replaces one piece of a 2+2 stripe with arbitrary bytes, and checks that any piece can
// still be rebuilt.
func FuzzPieces(f *testing.F) {
	f.Add([]byte("some bytes of a blob"), []byte("other bytes"), uint8(1), uint8(3))
	f.Add([]byte("hello"), Of(0x22, 5).Pieces([]byte("world"))[0], uint8(0), uint8(1))
	f.Fuzz(func(t *testing.T, blob, foreign []byte, at, lost uint8) {
		if s, err := OfPiece(object.Code(at), len(foreign)); err == nil {
			_ = s.Check(int(lost), foreign)
		}
		if len(blob) == 0 {
			return
		}
		s := Of(0x22, len(blob))
		pieces := s.Pieces(blob)
		slot := int(lost % 4)
		want := pieces[slot]
		pieces[at%4] = foreign
		got, err := s.Rebuild(slot, pieces)
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}
