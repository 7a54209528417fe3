package store

import (
	"context"
	"sync/atomic"

	"minikv/volume/record"
)

// checksumJob is the checksums of a large blob, for which the writer and, if it has nothing to do,
// the store's helper take piece after piece: the sums of 1 MiB that the cache does not hold take a
// tenth of the time of its write, and the disk waits for them.
type checksumJob struct {
	data [][]byte
	sums []uint32
	next atomic.Int32 // piece to be taken
	left atomic.Int32 // pieces not done
	done chan struct{}
}

const (
	blocksPerTask        = 2 // blocks
	parallelSumMinBlocks = 8 // blocks of a blob from which on help is asked for
)

// sumsOf appends the checksums of data, of so many bytes, to dst.
func (st *Store) sumsOf(dst []uint32, data [][]byte, length int) []uint32 {
	n := record.Blocks(length)
	if n < parallelSumMinBlocks {
		return record.Sums(dst, data)
	}
	at := len(dst)
	dst = append(dst, make([]uint32, n)...)
	s := &checksumJob{data: data, sums: dst[at:], done: make(chan struct{})}
	s.left.Store(int32((n + blocksPerTask - 1) / blocksPerTask))
	select {
	case st.checksumJobs <- s:
	default: // the helper is busy
	}
	s.work()
	<-s.done // pieces that the helper took
	return dst
}

// work sums pieces until none is left. A goroutine that gets no piece touches no data.
func (s *checksumJob) work() {
	for {
		from := int(s.next.Add(1)-1) * blocksPerTask
		if from >= len(s.sums) {
			return
		}
		to := min(from+blocksPerTask, len(s.sums))
		var room [4][]byte
		record.Sums(s.sums[from:from:to], sliceRange(room[:0], s.data, from*record.BlockLen, to*record.BlockLen))
		if s.left.Add(-1) == 0 {
			close(s.done)
		}
	}
}

// sliceRange appends the bytes from from up to to, or to the end, of the concatenation of data to
// dst.
func sliceRange(dst, data [][]byte, from, to int) [][]byte {
	for _, d := range data {
		if from < len(d) && to > 0 {
			dst = append(dst, d[max(from, 0):min(to, len(d))])
		}
		from, to = from-len(d), to-len(d)
	}
	return dst
}

// runChecksumHelper is the helper, until the context ends.
func (st *Store) runChecksumHelper(ctx context.Context) {
	for {
		select {
		case s := <-st.checksumJobs:
			s.work()
		case <-ctx.Done():
			return
		}
	}
}
