package md5lanes

import (
	"bytes"
	"crypto/md5"
	"encoding"
	"encoding/binary"
	"hash"
)

// lanes is the number of streams that a kernel hashes in parallel.
const lanes = 8

// kernel is an implementation of MD5's block function for several streams.
type kernel uint8

const (
	scalar kernel = iota // crypto/md5, one stream after the other
	avx2
	avx512
)

// Offsets in the marshaled state of a crypto/md5 hash, which consists of a magic number, four state
// words, a partial block, and the message length.
const (
	wordsOffset  = 4
	lengthOffset = wordsOffset + 16 + md5.BlockSize
	stateBytes   = lengthOffset + 8
)

// scratch is the working memory of write.
type scratch struct {
	states [lanes][stateBytes]byte
	words  [4][lanes]uint32
	data   [lanes]*byte
}

// write hashes a prefix of each piece into the crypto/md5 hash with the same index, and removes
// that prefix from the piece. It consumes at least one piece up to less than a block. Only whole
// blocks are hashed by the SIMD kernel; crypto/md5 handles the rest.
func (k kernel) write(s *scratch, hashes []hash.Hash, pieces [][]byte) {
	be := binary.BigEndian
	var used [lanes]int // for each lane, its index in hashes
	count, n := 0, 0
	for i, h := range hashes {
		head := len(pieces[i])
		if k != scalar && len(hashes) > 1 && head >= 2*md5.BlockSize {
			head = int(-be.Uint64(marshalState(h, &s.states[count])[lengthOffset:]) % md5.BlockSize)
		}
		h.Write(pieces[i][:head])
		if pieces[i] = pieces[i][head:]; len(pieces[i]) == 0 {
			continue
		}
		state := marshalState(h, &s.states[count])
		for j := range s.words {
			s.words[j][count] = be.Uint32(state[wordsOffset+4*j:])
		}
		if whole := len(pieces[i]) &^ (md5.BlockSize - 1); count == 0 || whole < n {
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
		state := s.states[lane][:]
		for j := range s.words {
			be.PutUint32(state[wordsOffset+4*j:], s.words[j][lane])
		}
		be.PutUint64(state[lengthOffset:], be.Uint64(state[lengthOffset:])+uint64(n))
		_ = hashes[i].(encoding.BinaryUnmarshaler).UnmarshalBinary(state) // selfTest has verified that this works
		pieces[i] = pieces[i][n:]
	}
}

func marshalState(h hash.Hash, to *[stateBytes]byte) []byte {
	state, _ := h.(encoding.BinaryAppender).AppendBinary(to[:0]) // never fails
	return state
}

// selfTest is a known-answer test. It hashes a different message in each lane, and reports whether
// the sums match those of crypto/md5. That also verifies the layout of crypto/md5's state.
func (k kernel) selfTest() bool {
	data := make([]byte, 1024)
	for i := range data {
		data[i] = byte(uint32(i*i+1) * 2654435761 >> 24)
	}
	var hashes [lanes]hash.Hash
	var pieces [lanes][]byte
	for i := range hashes {
		hashes[i], pieces[i] = md5.New(), data[61*i:]
		hashes[i].Write(data[:i])
	}
	k.write(new(scratch), hashes[:], pieces[:])
	for i, h := range hashes {
		h.Write(pieces[i])
		if want := md5.Sum(append(data[:i:i], data[61*i:]...)); !bytes.Equal(h.Sum(nil), want[:]) {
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
