package store

import (
	"context"
	"sync/atomic"

	"minikv/volume/record"
)

// checksumJob is the computation of a large blob's block checksums. The writer and, if it is idle,
// the store's helper goroutine take tasks of a few blocks from it. The checksums are worth
// parallelizing because they take about a tenth as long as the write, and the disk waits for them.
type checksumJob struct {
	data [][]byte
	sums []uint32
	next atomic.Int32 // number of the next task to take
	left atomic.Int32 // number of unfinished tasks
	done chan struct{}
}

const (
	blocksPerTask        = 2 // checksum blocks in one task of a checksumJob
	parallelSumMinBlocks = 8 // minimum number of blocks for which the helper is used
)

// sumsOf appends the block checksums of data, which has length bytes in total, to dst.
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
	default: // the helper goroutine is busy, so compute all checksums here
	}
	s.work()
	<-s.done // wait for the tasks that the helper took
	return dst
}

// work computes checksums until no task is left. A goroutine that gets no task does not touch the
// data, which the writer may already have reused.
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

// sliceRange appends to dst the slices that cover the byte range [from, to) of the concatenation of
// data. The range is clipped to the end of the data.
func sliceRange(dst, data [][]byte, from, to int) [][]byte {
	for _, d := range data {
		if from < len(d) && to > 0 {
			dst = append(dst, d[max(from, 0):min(to, len(d))])
		}
		from, to = from-len(d), to-len(d)
	}
	return dst
}

// runChecksumHelper helps writers compute the checksums of large blobs until ctx is canceled.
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
