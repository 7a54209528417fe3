package hashlanes

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"hash"
)

// lanes is the number of streams that a kernel hashes in parallel.
const lanes = 8

// kernel is an implementation of a block function for several streams.
type kernel uint8

const (
	scalar kernel = iota // the hash's own code, one stream after the other
	avx2                 // MD5
	avx512               // MD5
	sha256AVX512
)

// newHash returns a hash of the standard library whose state the kernel works on.
func (k kernel) newHash() hash.Hash {
	if k == sha256AVX512 {
		return sha256.New()
	}
	return md5.New()
}

// The marshaled state of such a hash consists of a magic number, the state words, a partial block,
// and the message length.
const (
	blockBytes    = 64
	wordsOffset   = 4
	wordsMax      = sha256.Size / 4
	stateBytesMax = wordsOffset + 4*wordsMax + blockBytes + 8
)

func lengthOf(state []byte) []byte { return state[len(state)-8:] }

// scratch is the working memory of write.
type scratch struct {
	states [lanes][stateBytesMax]byte
	words  [wordsMax][lanes]uint32
	data   [lanes]*byte
}

// write hashes a prefix of each piece into the hash with the same index, and removes that prefix
// from the piece. It consumes at least one piece up to less than a block. Only whole blocks are
// hashed by the SIMD kernel; the hash itself handles the rest.
func (k kernel) write(s *scratch, hashes []hash.Hash, pieces [][]byte) {
	be := binary.BigEndian
	var used [lanes]int // for each lane, its index in hashes
	var states [lanes][]byte
	count, n := 0, 0
	for i, h := range hashes {
		head := len(pieces[i])
		if k != scalar && len(hashes) > 1 && head >= 2*blockBytes {
			head = int(-be.Uint64(lengthOf(marshalState(h, &s.states[count]))) % blockBytes)
		}
		h.Write(pieces[i][:head])
		if pieces[i] = pieces[i][head:]; len(pieces[i]) == 0 {
			continue
		}
		states[count] = marshalState(h, &s.states[count])
		for j := range h.Size() / 4 {
			s.words[j][count] = be.Uint32(states[count][wordsOffset+4*j:])
		}
		if whole := len(pieces[i]) &^ (blockBytes - 1); count == 0 || whole < n {
			n = whole
		}
		used[count], s.data[count] = i, &pieces[i][0]
		count++
	}
	if count == 0 {
		return
	}
	for lane := count; lane < lanes; lane++ { // unused lanes need readable memory
		s.data[lane] = s.data[0]
	}
	k.blocks(&s.words, &s.data, n)
	for lane, i := range used[:count] {
		state := states[lane]
		for j := range hashes[i].Size() / 4 {
			be.PutUint32(state[wordsOffset+4*j:], s.words[j][lane])
		}
		be.PutUint64(lengthOf(state), be.Uint64(lengthOf(state))+uint64(n))
		_ = hashes[i].(encoding.BinaryUnmarshaler).UnmarshalBinary(state) // selfTest has verified that this works
		pieces[i] = pieces[i][n:]
	}
}

func marshalState(h hash.Hash, to *[stateBytesMax]byte) []byte {
	state, _ := h.(encoding.BinaryAppender).AppendBinary(to[:0]) // never fails
	return state
}

// selfTest is a known-answer test. It hashes a different message in each lane, and reports whether
// the sums match those of the standard library. That also verifies the layout of the hashes' state.
func (k kernel) selfTest() bool {
	data := make([]byte, 1024)
	for i := range data {
		data[i] = byte(uint32(i*i+1) * 2654435761 >> 24)
	}
	var hashes [lanes]hash.Hash
	var pieces [lanes][]byte
	for i := range hashes {
		hashes[i], pieces[i] = k.newHash(), data[61*i:]
		hashes[i].Write(data[:i])
	}
	k.write(new(scratch), hashes[:], pieces[:])
	for i, h := range hashes {
		h.Write(pieces[i])
		want := k.newHash()
		want.Write(append(data[:i:i], data[61*i:]...))
		if !bytes.Equal(h.Sum(nil), want.Sum(nil)) {
			return false
		}
	}
	return true
}

// choose returns the first of the kernels that passes the test, or else scalar.
func choose(kernels []kernel, test func(kernel) bool) kernel {
	for _, k := range kernels {
		if test(k) {
			return k
		}
	}
	return scalar
}
