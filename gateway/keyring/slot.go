package keyring

import (
	"crypto/rand"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Kinds of slots. The numbers are those of proto/meta.proto.
const (
	kindFile   = 1
	kindSecret = 2
)

// SecretLenMin is how many characters a cluster's secret needs to lock the ring: a backup holds the
// wrapped keys, and a short secret could be guessed from them.
const SecretLenMin = 32

// slotsMax is how many slots a key has at most; then the oldest goes.
const slotsMax = 16

const noSlotRemedy = "change cluster-secret to one of 32 characters or more, or put the same file ring.key (64 hexadecimal digits) into the data directory of each gateway and restart it"

// Slot locks and opens the ring's keys.
type Slot interface {
	kind() uint32
	// key is what wraps. create: there may be none yet.
	key(salt []byte, create bool) ([]byte, error)
}

// File is a slot whose key stands in a file. Read gives it, nil if there is none; Make makes it.
type File struct {
	Read func() ([]byte, error)
	Make func() ([]byte, error) // nil: never
	// Repair, if it is not nil, is called when Read fails. It may replace the file with a copy whose
	// key opens the ring.
	Repair func(opens func(key []byte) bool)
}

func (File) kind() uint32 { return kindFile }

func (f File) key(_ []byte, create bool) ([]byte, error) {
	key, err := f.Read()
	if err != nil && create {
		return nil, errs.E("keyring", errs.Locked, "%s. Put back a copy, or move the file to another place so that a new one can be created", errs.Plain(err))
	}
	if err == nil && key == nil && create && f.Make != nil {
		key, err = f.Make()
	}
	if err == nil && len(key) != keyLen {
		err = errs.E("keyring", errs.Invalid, "ring.key has %d bytes, not %d", len(key), keyLen)
	}
	return key, err
}

func wrap(s Slot, salt []byte, number uint32, plain []byte) (*metapb.RingSlot, error) {
	nonce := make([]byte, nonceLen)
	rand.Read(nonce) // never fails
	key, err := s.key(salt, true)
	if err != nil {
		return nil, err
	}
	return &metapb.RingSlot{Kind: s.kind(), Salt: salt, Sealed: aead(key).Seal(nonce, nonce, plain, ringPurpose(number))}, nil
}

// unwrapBy gives the key of a row by a slot; nil: it does not open it.
func unwrapBy(s Slot, row *metapb.RingRow) []byte {
	if f, isFile := s.(File); isFile && f.Repair != nil {
		if _, err := f.Read(); err != nil {
			f.Repair(func(key []byte) bool {
				return unwrapBy(File{Read: func() ([]byte, error) { return key, nil }}, row) != nil
			})
		}
	}
	for _, w := range row.Slots {
		if w.Kind != s.kind() {
			continue
		}
		if plain, ok := unwrap(s, row.Number, w); ok {
			return plain
		}
	}
	return nil
}

func unwrap(s Slot, number uint32, wrapped *metapb.RingSlot) (plain []byte, ok bool) {
	key, err := s.key(wrapped.Salt, false)
	if err != nil || len(wrapped.Sealed) < nonceLen {
		return nil, false
	}
	plain, err = aead(key).Open(nil, wrapped.Sealed[:nonceLen], wrapped.Sealed[nonceLen:], ringPurpose(number))
	return plain, err == nil && len(plain) == keyLen
}

// Lacking says with what the keys are locked that none of the slots opens; "": all open.
func Lacking(rows []*metapb.RingRow, slots ...Slot) string {
	for _, row := range rows {
		if unwrapAny(row, slots) == nil {
			return describeSlots(row.Slots)
		}
	}
	return ""
}

// describeSlots says with what a key was locked.
func describeSlots(slots []*metapb.RingSlot) string {
	var by []string
	for _, s := range slots {
		name := "another " + kindName(s.Kind)
		if !slices.Contains(by, name) {
			by = append(by, name)
		}
	}
	return strings.Join(by, " or ")
}

func kindName(kind uint32) string {
	switch kind {
	case kindFile:
		return "ring.key"
	case kindSecret:
		return "cluster-secret"
	}
	return "kind of slot"
}
