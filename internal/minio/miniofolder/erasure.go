package miniofolder

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"sync"
	"uuid"

	"github.com/klauspost/reedsolomon"
	"github.com/minio/highwayhash"
)

const hashBytes = highwayhash.Size

// hashKey is the fixed key of the hash that precedes each shard.
var hashKey = []byte("\x4b\xe7\x34\xfa\x8e\x23\x8a\xcd\x26\x3e\x83\xe6\xbb\x96\x85\x52" +
	"\x04\x0f\x93\x5d\xa3\x9f\x44\x14\x97\xe0\x9d\x13\x22\xde\x36\xa0")

// shares is the source of an erasure-coded version: the records of the drives that have its data.
// A drive's share of a part has a hash and a shard for each block.
type shares []*record

func (s shares) open(i int, offset int64) (io.ReadCloser, error) {
	layout := s[0]
	r := &erasureReader{
		layout: layout, number: layout.numbers[i], size: layout.storedSizes[i], offset: offset,
		shares: make([]share, layout.data+layout.parity), shards: make([][]byte, layout.data+layout.parity),
	}
	for _, o := range s {
		// A shard's hash does not cover its number, so that needs a checksum or a second witness.
		matchesDistribution := o.position < len(o.distribution) && o.distribution[o.position] == o.shard
		trusted := o.file.verified || matchesDistribution
		if trusted && o.shard >= 1 && o.shard <= int64(len(r.shares)) {
			r.shares[o.shard-1].record = o
		}
	}
	return r, nil
}

// erasureReader reads a stored part. It reads only the data shards that the caller asks for, unless
// one of them is damaged.
type erasureReader struct {
	layout               *record
	number, size, offset int64
	shares               []share
	block                int64
	shards               [][]byte // the verified shards of that block; the others are empty
}

type share struct {
	record *record // nil if no drive has the share
	file   file
	err    error // of opening the file
	buffer []byte
}

func (r *erasureReader) shardBytes(blockBytes int64) int64 {
	return (blockBytes + r.layout.data - 1) / r.layout.data
}

func (r *erasureReader) Read(p []byte) (int, error) {
	if r.offset >= r.size {
		return 0, io.EOF
	}
	block, within := r.offset/r.layout.block, r.offset%r.layout.block
	if block != r.block {
		r.block = block
		clear(r.shards)
	}
	blockBytes := min(r.layout.block, r.size-block*r.layout.block)
	length := r.shardBytes(blockBytes)
	i := int(within / length)
	if err := r.load(i, length); isTransient(err) {
		return 0, err
	} else if err != nil {
		if err := r.reconstruct(i, length, err); err != nil {
			return 0, err
		}
	}
	n := copy(p[:min(int64(len(p)), blockBytes-within)], r.shards[i][within%length:])
	r.offset += int64(n)
	return n, nil
}

// load reads and verifies shard i of the current block.
func (r *erasureReader) load(i int, length int64) error {
	if len(r.shards[i]) > 0 {
		return nil
	}
	s := &r.shares[i]
	s.buffer = slices.Grow(s.buffer[:0], int(hashBytes+length))[:hashBytes+length]
	shard := s.buffer[hashBytes:]
	r.shards[i] = shard[:0] // A reconstruction uses this space.
	if s.file == nil && s.err == nil {
		s.file, s.err = r.openShare(s.record)
	}
	if s.err != nil {
		return s.err
	}
	if err := readAt(s.file, s.buffer, r.block*(hashBytes+r.shardBytes(r.layout.block))); err != nil {
		return err
	}
	if highwayhash.Sum(shard, hashKey) != [hashBytes]byte(s.buffer) {
		return errors.New("a shard has a wrong checksum")
	}
	r.shards[i] = shard
	return nil
}

func (r *erasureReader) openShare(o *record) (file, error) {
	if o == nil {
		return nil, errors.New("a drive is missing")
	}
	if _, inline := o.system["inline-data"]; inline && len(o.numbers) == 1 {
		if f, err := o.file.openInline(o.id); err == nil || isTransient(err) {
			return f, err
		}
	}
	dir := o.file.dir + "/" + uuid.UUID(o.dataDir).String()
	path := dir + "/part." + strconv.FormatInt(r.number, 10)
	for _, p := range []string{dir, path} {
		switch info, err := fs.Lstat(o.file.fsys, p); {
		case isAbsent(err) && len(o.numbers) == 1: // Early releases do not mark inline data.
			return o.file.openInline(o.id)
		case err != nil:
			return nil, err
		case kindOf(info.Mode()) == isLink:
			return nil, fmt.Errorf("%s is a symbolic link or a special file", p)
		}
	}
	f, _, err := openFile(o.file.fsys, path)
	return f, err
}

// reconstruct computes the data shards of the current block, after one has failed with cause.
func (r *erasureReader) reconstruct(failed int, length int64, cause error) error {
	intact := int64(0)
	for i := 0; i < len(r.shares) && intact < r.layout.data; i++ {
		if i == failed {
			continue
		}
		if err := r.load(i, length); isTransient(err) {
			return err
		} else if err == nil {
			intact++
		}
	}
	if intact < r.layout.data {
		return fmt.Errorf("block %d has %d intact shards, and needs %d (%w)", r.block, intact, r.layout.data, cause)
	}
	code, err := codeFor(int(r.layout.data), int(r.layout.parity))
	if err != nil {
		return err
	}
	return code.ReconstructData(r.shards)
}

func (r *erasureReader) Close() (err error) {
	for _, s := range r.shares {
		if s.file != nil {
			err = errors.Join(err, s.file.Close())
		}
	}
	return err
}

// codes keeps the encoders, whose matrices take longer to compute than a small object takes to
// read. setDrivesMax limits their number.
var codes sync.Map

func codeFor(data, parity int) (reedsolomon.Encoder, error) {
	if code, ok := codes.Load([2]int{data, parity}); ok {
		return code.(reedsolomon.Encoder), nil
	}
	code, err := reedsolomon.New(data, parity, reedsolomon.WithMaxGoroutines(1))
	if err == nil {
		codes.Store([2]int{data, parity}, code)
	}
	return code, err
}
