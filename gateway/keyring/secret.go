package keyring

import (
	"crypto/sha256"
	"runtime/debug"
	"slices"

	"golang.org/x/crypto/argon2"
)

// Secret is a slot that the cluster's secret opens.
type Secret string

func (Secret) kind() uint32 { return kindSecret }

// Former is the secret from before, while the cluster changes it: gateways that have only that one
// yet open the keys that are made meanwhile.
type Former struct{ Secret }

// secretMemory is how many KiB it takes to make a key of a secret. Tests take less.
var secretMemory uint32 = 64 << 10

// key takes 64 MiB and some 50 ms, so that guessing is dear: seconds where processors are busy.
func (s Secret) key(salt []byte, _ bool) ([]byte, error) {
	return argon2.IDKey([]byte(s), salt, 3, secretMemory, 4, keyLen), nil
}

// cachingSlot is a slot that remembers its keys. Ring.opening guards it.
type cachingSlot struct {
	Slot
	keys map[string][]byte // by salt
}

func (k *cachingSlot) key(salt []byte, create bool) ([]byte, error) {
	if key := k.keys[string(salt)]; key != nil {
		return key, nil
	}
	key, err := k.Slot.key(salt, create)
	if err == nil {
		k.keys[string(salt)] = key
	}
	return key, err
}

// withKeyCache has slots of secrets remember their keys. A file may change.
func withKeyCache(slots []Slot) []Slot {
	slots = slices.Clone(slots)
	for i, s := range slots {
		if s.kind() == kindSecret {
			slots[i] = &cachingSlot{s, map[string][]byte{}}
		}
	}
	return slots
}

// isFormer says that a slot is on its way out.
func isFormer(s Slot) bool {
	if k, ok := s.(*cachingSlot); ok {
		s = k.Slot
	}
	_, ok := s.(Former)
	return ok
}

const saltLen = 16

// salt is that of the cluster: gateways know it before there is a ring. A row names the salt that
// it was locked with, which may be another one.
func (r *Ring) salt() []byte {
	h := sha256.Sum256(append([]byte("minikv key ring of "), r.meta.Layout().GetCluster().GetId()...))
	return h[:saltLen]
}

// deriveKeysEarly makes what will lock and open the ring, as long as there is none: no request has
// to wait for that once some gateway has made the first key.
func (r *Ring) deriveKeysEarly() {
	r.mu.Lock()
	none := r.last == 0
	r.mu.Unlock()
	if !none {
		return
	}
	salt, made := r.salt(), false
	r.unlockMu.Lock()
	for _, s := range r.slots {
		if k, ok := s.(*cachingSlot); ok && k.keys[string(salt)] == nil {
			_, _ = k.key(salt, false) // whoever needs it hears why there is none
			made = true
		}
	}
	r.unlockMu.Unlock()
	if made {
		debug.FreeOSMemory() // an idle process would hold for minutes what that took
	}
}
