package keyring

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"slices"
	"strings"

	"minikv/internal/argon"
	"minikv/internal/memlimit"
)

// Secret is a Slot whose wrapping key is derived from the cluster secret.
type Secret string

func (Secret) kind() uint32 { return kindSecret }

// Former is the Slot of the previous cluster secret, while the cluster changes to a new one. New
// keys are wrapped for it too, so that gateways that have only the previous secret can unlock them.
type Former struct{ Secret }

// MinIOKey is the Slot of MinIO's KMS key. It is stored as the same kind as a cluster secret.
type MinIOKey string

func (MinIOKey) kind() uint32 { return kindSecret }

// key needs no Argon2, which would delay every start, because MinIO's key has 256 random bits.
func (k MinIOKey) key(salt []byte, _ bool) ([]byte, error) {
	return hkdf.Key(sha256.New, []byte(strings.TrimSpace(string(k))), salt, "minikv key ring", keyLen)
}

// MinIOKeyName is the variable that has the secret of a MinIOKey.
const MinIOKeyName = "MINIO_KMS_SECRET_KEY"

// nameOf returns the name by which the operator of this gateway knows a kind of slot.
func (r *Ring) nameOf(kind uint32) string {
	for _, s := range r.slots {
		if k, ok := s.(*cachingSlot); ok && kind == kindSecret {
			if _, ok := k.Slot.(MinIOKey); ok {
				return MinIOKeyName
			}
		}
	}
	return kindName(kind)
}

// secretMemory is the memory in KiB that Argon2 uses to derive a key from a secret. Tests lower it.
var secretMemory uint32 = 64 << 10

// key derives the wrapping key with Argon2id. To make guessing expensive, this takes 64 MiB and
// about 50 ms, or seconds on a busy machine.
func (s Secret) key(salt []byte, _ bool) ([]byte, error) {
	// The key is derived even if memory stays short, because an error would count as a wrong secret.
	_ = memlimit.Reserve(context.Background(), int64(secretMemory)<<10)
	return argon.Key(string(s), salt, 3, secretMemory, 4, keyLen), nil
}

// cachingSlot is a Slot that caches its derived keys. It is guarded by Ring.unlockMu.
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

// withKeyCache returns the slots with each cluster secret wrapped in a cachingSlot. A File is not
// cached, because the file may change.
func withKeyCache(slots []Slot) []Slot {
	slots = slices.Clone(slots)
	for i, s := range slots {
		if s.kind() == kindSecret {
			slots[i] = &cachingSlot{s, map[string][]byte{}}
		}
	}
	return slots
}

// isFormer reports whether s is the slot of the previous cluster secret.
func isFormer(s Slot) bool {
	if k, ok := s.(*cachingSlot); ok {
		s = k.Slot
	}
	_, ok := s.(Former)
	return ok
}

const saltLen = 16

// salt returns the salt for newly wrapped keys. It is derived from the cluster's id, so gateways
// know it before the ring exists. Each stored slot records its own salt, which may differ.
func (r *Ring) salt() []byte {
	h := sha256.Sum256(append([]byte("minikv key ring of "), r.meta.Layout().GetCluster().GetId()...))
	return h[:saltLen]
}

// deriveKeysEarly derives the wrapping keys of the cluster secrets while the ring is still empty,
// so that no request has to wait for the derivation once some gateway creates the first key.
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
			_, _ = k.key(salt, false) // an error recurs, and is reported, when the key is needed
			made = true
		}
	}
	r.unlockMu.Unlock()
	if made {
		argon.FreeMemory()
	}
}
