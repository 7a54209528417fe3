package meta

import (
	"cmp"
	"encoding/binary"

	"github.com/minio/sha256-simd"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// hashRowsMax bounds the rows that are read at once: an iterator keeps what compactions have
// replaced.
const hashRowsMax = 1024

// Hash is HashOf the present rows. It reads everything.
func (m *Machine) Hash() ([32]byte, error) {
	s := m.db.Snapshot()
	h, err := HashOf(s, func() error { return nil })
	err = cmp.Or(err, s.Close())
	return h, err
}

// HashOf is a SHA-256 over every replicated row of s, each with its lengths: equal on replicas that
// applied the same entries. It calls rest again and again, holding nothing but s, and ends with its
// error.
func HashOf(s *kv.Snapshot, pause func() error) (out [32]byte, err error) {
	const op = "meta.Hash"
	h := sha256.New()
	var n [8]byte
	from := []byte{kv.LocalByte + 1}
	for more := true; more; {
		rows := 0
		more = false
		err := scan(s, from, nil, func(k, v []byte) (bool, error) {
			if rows++; rows > hashRowsMax {
				from, more = append(from[:0], k...), true
				return false, nil
			}
			binary.BigEndian.PutUint32(n[:], uint32(len(k)))
			binary.BigEndian.PutUint32(n[4:], uint32(len(v)))
			h.Write(n[:])
			h.Write(k)
			h.Write(v)
			return true, nil
		})
		if err == nil {
			err = pause()
		}
		if err != nil {
			return out, errs.Wrap(op, err)
		}
	}
	h.Sum(out[:0])
	return out, nil
}

// Compared says that replicas are compared as they are after the entry: it ticks the epoch, which
// happens now and then, and which every version does.
func Compared(e *metapb.Entry) bool {
	for _, c := range e.GetCommands() {
		if c.GetTickEpoch() != nil {
			return true
		}
	}
	return false
}
