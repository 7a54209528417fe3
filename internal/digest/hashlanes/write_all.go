package hashlanes

import "hash"

// sharedBytesMin is the size from which a single piece is worth handing to a worker.
const sharedBytesMin = 32 << 10

// WriteAll adds each piece to the hash with the same index, and returns when all are hashed. It
// overwrites the elements of pieces. Several pieces fill lanes of their own, in the caller's
// goroutine. A single one shares lanes with the other streams of the scheduler.
func (q *Scheduler) WriteAll(hashes []hash.Hash, pieces [][]byte) {
	if len(pieces) == 1 && len(pieces[0]) >= sharedBytesMin {
		s := &Stream{Hash: hashes[0], Scheduler: q}
		s.Feed(pieces[0])
		s.Close()
		return
	}
	memory := scratches.Get().(*scratch)
	defer scratches.Put(memory)
	defer clear(memory.data[:])
	for q.writeNext(memory, hashes, pieces) {
	}
}

// writeNext calls the kernel for the first pieces that are not empty. It returns false if all are.
func (q *Scheduler) writeNext(memory *scratch, hashes []hash.Hash, pieces [][]byte) bool {
	var (
		indexes    [lanes]int
		laneHashes [lanes]hash.Hash
		lanePieces [lanes][]byte
	)
	n := 0
	for i := 0; i < len(pieces) && n < lanes; i++ {
		if len(pieces[i]) > 0 {
			indexes[n], laneHashes[n] = i, hashes[i]
			lanePieces[n] = pieces[i]
			n++
		}
	}
	q.kernel.write(memory, laneHashes[:n], lanePieces[:n])
	for lane, i := range indexes[:n] {
		pieces[i] = lanePieces[lane]
	}
	return n > 0
}
