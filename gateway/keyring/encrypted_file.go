package keyring

// Under MinIO's KMS key, a ring.key is kept only in encrypted form. Backups of the metadata from
// before that key still need it.

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"

	"minikv/proto/metapb"
)

const filePurpose = "ring.key"

// fileKeys derives the key that encrypts a file, and the one that chooses its nonce.
func (k MinIOKey) fileKeys() (ofCipher, ofNonce []byte) {
	ofCipher, _ = k.key([]byte(filePurpose), false) // HKDF fails only for a wrong length.
	ofNonce, _ = k.key([]byte(filePurpose+" nonce"), false)
	return ofCipher, ofNonce
}

// EncryptFile returns the content of a ring.key as one encrypted word. The nonce depends only on
// the content, so that all disks, and a repetition after a crash, get the same word.
func (k MinIOKey) EncryptFile(content []byte) string {
	ofCipher, ofNonce := k.fileKeys()
	mac := hmac.New(sha256.New, ofNonce)
	mac.Write(content)
	nonce := slices.Clip(mac.Sum(nil)[:nonceLen])
	return base64.StdEncoding.EncodeToString(aead(ofCipher).Seal(nonce, nonce, content, []byte(filePurpose)))
}

// DecryptFiles returns the keys in a text of words from EncryptFile. It leaves out those under
// another key, and the contents of damaged files.
func (k MinIOKey) DecryptFiles(text string) (keys [][]byte) {
	ofCipher, _ := k.fileKeys()
	for word := range strings.FieldsSeq(text) {
		sealed, err := base64.StdEncoding.DecodeString(word)
		if err != nil || len(sealed) < nonceLen {
			continue
		}
		content, err := aead(ofCipher).Open(nil, sealed[:nonceLen], sealed[nonceLen:], []byte(filePurpose))
		if err != nil {
			continue
		}
		if key, err := hex.DecodeString(strings.TrimSpace(string(content))); err == nil && len(key) == keyLen {
			keys = append(keys, key)
		}
	}
	return keys
}

// FileSlots returns a slot for each key.
func FileSlots(keys ...[]byte) (slots []Slot) {
	for _, key := range keys {
		slots = append(slots, File{Read: func() ([]byte, error) { return key, nil }})
	}
	return slots
}

// encryptedFileSlots returns the slots that the secret given to Unlock adds. It can be a text of
// encrypted files, or the previous key of the ring's own.
func (r *Ring) encryptedFileSlots(by string) (slots []Slot) {
	for _, s := range r.slots {
		if f, isFile := s.(File); isFile && f.Encrypted != nil {
			slots = slices.Concat(slots, FileSlots(f.EncryptedBy.DecryptFiles(by)...), FileSlots(MinIOKey(by).DecryptFiles(f.Encrypted())...))
		}
	}
	return slots
}

// CanRelyOn reports whether k unlocks every stored key. hasOther says that another secret has also
// locked the newest one: k may then be a mistake, which must not become the only way in.
func (r *Ring) CanRelyOn(ctx context.Context, k MinIOKey) (can, hasOther bool, _ error) {
	rows, err := r.rows(ctx)
	if err != nil || len(rows) == 0 {
		return err == nil, false, err
	}
	newest := rows[len(rows)-1]
	hasOther = slices.ContainsFunc(newest.Slots, func(s *metapb.RingSlot) bool {
		_, opens := unwrap(k, newest.Number, s)
		return s.Kind == kindSecret && !opens
	})
	return !hasOther && Lacking(rows, k) == "", hasOther, nil
}

// RotateFromFile rotates the ring if a ring.key unlocks its newest key, because earlier copies of
// the volume still have that file.
func (r *Ring) RotateFromFile(ctx context.Context) error {
	rows, err := r.rows(ctx)
	if err != nil || len(rows) == 0 {
		return err
	}
	if !slices.ContainsFunc(rows[len(rows)-1].Slots, func(s *metapb.RingSlot) bool { return s.Kind == kindFile }) {
		return nil
	}
	return r.Rotate(ctx, false)
}
