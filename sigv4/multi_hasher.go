package sigv4

import (
	"crypto/sha256"
	"hash"
	"io"
	"time"
)

// MultiHasher computes several SHA-256 sums together faster than one after the other, such as in
// the lanes of SIMD registers. It must be safe for concurrent use.
type MultiHasher interface {
	// WriteAll adds each piece to the hash with the same index, which is from crypto/sha256. It may
	// overwrite the elements of pieces, and must not retain their bytes.
	WriteAll(hashes []hash.Hash, pieces [][]byte)
}

// BodyReaderWith is like BodyReader, but hashes the body with m. One Read of a signed aws-chunked
// body may then wait for several chunks, for up to 50 ms and one more read of src.
func (res *Result) BodyReaderWith(src io.Reader, m MultiHasher) (io.Reader, error) {
	body, err := res.BodyReader(src)
	if err != nil {
		return nil, err
	}
	switch {
	case res.Payload.Mode == PayloadHash:
		r := body.(*HashReader)
		r.hash = &sharedHash{Hash: sha256.New(), m: m}
	case res.Payload.Mode.Framed() && res.Payload.Mode.signed():
		r := body.(*ChunkedReader)
		r.hash, r.group = sha256.New(), &chunkGroup{m: m}
	}
	return body, nil
}

// sharedHash is a SHA-256 hash that writes through a MultiHasher.
type sharedHash struct {
	hash.Hash
	m      MultiHasher
	hashes [1]hash.Hash
	pieces [1][]byte
}

func (h *sharedHash) Write(p []byte) (int, error) {
	h.hashes[0], h.pieces[0] = h.Hash, p
	h.m.WriteAll(h.hashes[:], h.pieces[:])
	h.pieces[0] = nil
	return len(p), nil
}

const (
	groupChunksMax = 8
	// groupBytes holds a full group of the chunks that MinIO's SDKs send.
	groupBytes = groupChunksMax * 64 << 10
	// groupWait is the time after which a Read asks for no more data, so that its caller sees the
	// progress of a slow client.
	groupWait = 50 * time.Millisecond
)

// chunkGroup describes the chunks in the buffer of one Read. Only the signatures of chunks form a
// chain, so their hashes can be computed together, in that buffer.
type chunkGroup struct {
	m        MultiHasher
	count    int
	hashes   [groupChunksMax]hash.Hash // created when they are first needed
	pieces   [groupChunksMax][]byte
	provided [groupChunksMax]signature
}

// PreferredReadSize returns the size of the reads with which the body is hashed most cheaply, or 0
// if that does not depend on their size.
func (r *ChunkedReader) PreferredReadSize() int {
	if r.group == nil {
		return 0
	}
	return groupBytes
}

// readGroup is read with a MultiHasher. It too checks a chunk's signature before it returns the
// chunk's last byte.
func (r *ChunkedReader) readGroup(p []byte) (int, error) {
	n, readErr := r.gather(p)
	if err := r.verifyGroup(); err != nil { // these chunks came before the cause of readErr
		return 0, err
	}
	if n == 0 && readErr == nil && r.atEnd {
		return 0, r.finish()
	}
	return n, readErr
}

// gather reads the data of consecutive chunks into p, and records it in the group. All but the last
// of them are complete.
func (r *ChunkedReader) gather(p []byte) (n int, err error) {
	g, deadline := r.group, time.Now().Add(groupWait)
	for {
		if err := r.beginChunk(); err != nil || r.atEnd {
			return n, err
		}
		m, err := r.readUntil(p[n:], deadline)
		g.pieces[g.count], g.provided[g.count] = p[n:n+m], r.provided
		g.count++
		n += m
		full := n == len(p) || g.count == groupChunksMax
		if err != nil || full || r.chunkLeft > 0 || time.Now().After(deadline) {
			return n, err
		}
	}
}

// readUntil reads the current chunk into p, until one of them ends or the deadline has passed.
func (r *ChunkedReader) readUntil(p []byte, deadline time.Time) (n int, err error) {
	for {
		m, err := r.readData(p[n:])
		n += m
		ended := n == len(p) || r.chunkLeft == 0
		if err != nil || m == 0 || ended || time.Now().After(deadline) {
			return n, err
		}
	}
}

// verifyGroup hashes the group, checks the signatures of its complete chunks, and empties it.
// r.hash has the beginning of the first chunk, and afterward that of the last.
func (r *ChunkedReader) verifyGroup() error {
	g := r.group
	count := g.count
	if count == 0 {
		return nil
	}
	g.count, g.hashes[0] = 0, r.hash
	for i := range count {
		if g.hashes[i] == nil {
			g.hashes[i] = sha256.New()
		}
	}
	g.m.WriteAll(g.hashes[:count], g.pieces[:count])
	clear(g.pieces[:])
	complete := count
	if r.chunkLeft > 0 {
		complete--
	}
	for i := range complete {
		if err := r.verifyChunk(g.hashes[i], &g.provided[i]); err != nil {
			return err
		}
	}
	r.hash, g.hashes[count-1] = g.hashes[count-1], r.hash
	return nil
}
