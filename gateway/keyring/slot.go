package keyring

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Kinds of slots. The numbers are those of proto/meta_identity.proto.
const (
	kindFile   = 1
	kindSecret = 2
)

// SecretLenMin is the minimum number of characters that a cluster secret needs to serve as a slot.
// A backup contains the wrapped keys, from which a short secret could be guessed offline.
const SecretLenMin = 32

// slotsMax is the maximum number of slots of one key. Beyond that, the oldest slots are dropped.
const slotsMax = 16

const noSlotRemedy = "change cluster-secret to one of 32 characters or more, or put the same file ring.key (64 hexadecimal digits) into the data directory of each gateway and restart it"

// A Slot is one way to unlock the ring, like a key slot in LUKS. It provides the key that wraps and
// unwraps the ring's keys.
type Slot interface {
	kind() uint32
	// key returns the wrapping key. If create is true and the slot has no key yet, it may create one.
	key(salt []byte, create bool) ([]byte, error)
}

// File is a Slot whose wrapping key is stored in a file. Read returns the key, or nil if the file
// does not exist. Make creates the file and returns its key.
type File struct {
	Read func() ([]byte, error)
	Make func() ([]byte, error) // if nil, the file is never created
	// Repair, if not nil, is called when Read fails. It may replace the file with a copy for whose key
	// opens returns true.
	Repair func(opens func(key []byte) bool)
	// Optional makes the file a slot only while it exists. It is created only with the ring's first
	// key, so its removal is final.
	Optional bool
	// Encrypted, if not nil, returns the earlier files that MinIOKey.EncryptFile has encrypted. Those
	// under EncryptedBy unlock, but no key is wrapped for them.
	Encrypted   func() string
	EncryptedBy MinIOKey
}

// presentSlots returns the slots without an optional file that is absent or damaged.
func (r *Ring) presentSlots() []Slot {
	return slices.DeleteFunc(slices.Clone(r.slots), func(s Slot) bool {
		f, isFile := s.(File)
		if !isFile || !f.Optional {
			return false
		}
		key, err := f.Read()
		return err != nil || key == nil
	})
}

// slotsForNewKey returns the slots that are to unlock the key with that number.
func (r *Ring) slotsForNewKey(number uint32) []Slot {
	createsFile := slices.ContainsFunc(r.slots, func(s Slot) bool {
		f, isFile := s.(File)
		return isFile && f.Make != nil
	})
	if number == 1 && createsFile {
		return r.slots
	}
	return r.presentSlots()
}

// fileWaitMax limits HasKeyFile, because a disk may hang.
const fileWaitMax = time.Second

// HasKeyFile reports whether ring.key is known to be one of the slots.
func (r *Ring) HasKeyFile(ctx context.Context) bool {
	found := r.tending.fileCheck.DoChan("present", func() (any, error) {
		return slices.Contains(r.SlotNames(), kindName(kindFile)), nil
	})
	ctx, cancel := context.WithTimeout(ctx, fileWaitMax)
	defer cancel()
	select {
	case result := <-found:
		return result.Val.(bool)
	case <-ctx.Done():
		return false
	}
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

// unwrapBy returns the key of a row, unwrapped with the slot s, or nil if s does not unlock it.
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
	if f, isFile := s.(File); isFile && f.Encrypted != nil {
		return unwrapAny(row, FileSlots(f.EncryptedBy.DecryptFiles(f.Encrypted())...))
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

// Lacking finds the first of the keys that none of the slots unlocks, and returns a description of
// the secrets that it was locked with. It returns "" if the slots unlock all keys.
func Lacking(rows []*metapb.RingRow, slots ...Slot) string {
	for _, row := range rows {
		if unwrapAny(row, slots) == nil {
			return describeSlots(row.Slots, kindName)
		}
	}
	return ""
}

// describeSlots names the kinds of secrets that a key was locked with, for an error message.
func describeSlots(slots []*metapb.RingSlot, nameOf func(kind uint32) string) string {
	var by []string
	for _, s := range slots {
		name := "another " + nameOf(s.Kind)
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

// CheckStaysOffVolume refuses to create ring.key for a key that only MinIO's KMS key has locked.
// With that file, the volume alone would decrypt the store.
func (r *Ring) CheckStaysOffVolume(row *metapb.RingRow) error {
	hadFile := slices.ContainsFunc(row.Slots, func(s *metapb.RingSlot) bool { return s.Kind == kindFile })
	createsFile := slices.ContainsFunc(r.presentSlots(), func(s Slot) bool {
		f, isFile := s.(File)
		if !isFile || f.Make == nil {
			return false
		}
		key, _ := f.Read()
		return key == nil
	})
	if hadFile || !createsFile {
		return nil
	}
	return errs.E("keyring", errs.InvalidRequest, "the store was protected by %s, and kept no key beside its data. Set that variable. "+
		"To give up this protection, write 64 random hexadecimal digits to ring.key in the data directory", MinIOKeyName)
}
