package sigv4

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// countingHasher is a MultiHasher that records the most pieces of one call.
type countingHasher struct{ most int }

func (c *countingHasher) WriteAll(hashes []hash.Hash, pieces [][]byte) {
	c.most = max(c.most, len(pieces))
	for i, h := range hashes {
		h.Write(pieces[i])
		pieces[i] = nil
	}
}

// decodeWith reads a body in reads of the given size, with m unless that is nil.
func decodeWith(b chunkedBody, src io.Reader, m MultiHasher, size int) (string, error) {
	res := &Result{Payload: b.payload, seed: b.seed}
	open := res.BodyReader
	if m != nil {
		open = func(src io.Reader) (io.Reader, error) { return res.BodyReaderWith(src, m) }
	}
	r, err := open(src)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	_, err = io.CopyBuffer(struct{ io.Writer }{&out}, r, make([]byte, size))
	return out.String(), err
}

// V5: a body gives the same data or the same error, however its chunks are grouped.
func TestGroupsOfChunksAreVerifiedLikeSingleOnes(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		data := strings.Repeat("0123456789abcdef", rapid.IntRange(0, 400).Draw(rt, "sixteens"))
		b := encodeChunks(t, rapid.SampledFrom(framedModes).Draw(rt, "mode"), data, rapid.IntRange(1, 900).Draw(rt, "chunk"))
		wire := []byte(b.String())
		switch at := rapid.IntRange(0, len(wire)-1).Draw(rt, "position"); rapid.IntRange(0, 2).Draw(rt, "fault") {
		case 1:
			wire[at] ^= 1
		case 2:
			wire = wire[:at]
		}
		var src io.Reader = bytes.NewReader(wire)
		if rapid.Bool().Draw(rt, "short reads") {
			src = iotest.DataErrReader(iotest.HalfReader(src))
		}
		want, wantErr := decodeWith(b, bytes.NewReader(wire), nil, 100)
		got, err := decodeWith(b, src, new(countingHasher), rapid.IntRange(1, 9000).Draw(rt, "read"))
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || (err == nil && got != want) {
			rt.Fatalf("%d bytes and %v, want %d bytes and %v", len(got), err, len(want), wantErr)
		}
	})
}

func TestEveryChunkOfAGroupIsChecked(t *testing.T) {
	const chunks, size = 2*groupChunksMax + 1, 100
	for i := range chunks {
		b := encodeChunks(t, PayloadChunked, strings.Repeat("x", chunks*size), size)
		b.chunks[i] = strings.Replace(b.chunks[i], "xx", "xy", 1)
		got, err := decodeWith(b, strings.NewReader(b.String()), new(countingHasher), 10_000)
		if err == nil || strings.Contains(got, "y") {
			t.Errorf("chunk %d was changed: %d bytes and %v", i, len(got), err)
		}
	}
}

// tricklingReader returns a few bytes each second.
type tricklingReader struct{ r io.Reader }

func (s tricklingReader) Read(p []byte) (int, error) {
	time.Sleep(time.Second)
	return s.r.Read(p[:min(len(p), 200)])
}

func TestOnlyAFastClientFillsAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := encodeChunks(t, PayloadChunked, strings.Repeat("x", 10_000), 300)
		for want, src := range map[int]io.Reader{groupChunksMax: strings.NewReader(b.String()), 1: tricklingReader{strings.NewReader(b.String())}} {
			m := new(countingHasher)
			if _, err := decodeWith(b, src, m, 10_000); err != nil || m.most != want {
				t.Errorf("groups of up to %d chunks, want %d; %v", m.most, want, err)
			}
		}
	})
}

func TestWholeBodyIsHashedByTheMultiHasher(t *testing.T) {
	b := chunkedBody{payload: Payload{Mode: PayloadHash, SHA256: sha256.Sum256([]byte("signed"))}}
	for body, valid := range map[string]bool{"signed": true, "signet": false} {
		m := new(countingHasher)
		if _, err := decodeWith(b, strings.NewReader(body), m, 4); (err == nil) != valid || m.most != 1 {
			t.Errorf("%q: %v, with %d pieces", body, err, m.most)
		}
	}
}
