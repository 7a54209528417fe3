package meta

import (
	"bytes"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A part that is copied from an encrypted object gives an unencrypted upload SSE-S3. The parts that
// it has by then, and those on their way, stay unencrypted until a gateway replaces them. The
// upload cannot be completed with such a part.

// encryptUpload gives the upload that is stored under key SSE-S3, unless it is encrypted.
func (t *txn) encryptUpload(key []byte, up *metapb.UploadRow) error {
	if up.Seal != nil {
		return nil
	}
	up.Seal = &metapb.Seal{Kind: object.SealedByStore}
	up.EncryptedLater = true
	return t.store(key, up)
}

// sealOfPart returns the encryption that the data of a new part must have.
func sealOfPart(up *metapb.UploadRow, w *metapb.Written) *metapb.Seal {
	if up.EncryptedLater && w.GetRun().GetCipher() == nil {
		return nil
	}
	return up.Seal
}

// keepPartTime gives the encrypted copy of a part the time of the stored one. It refuses if the
// client has replaced that part.
func (t *txn) keepPartTime(up *metapb.UploadRow, encrypted *metapb.PartRow) error {
	stored := new(metapb.PartRow)
	if _, err := t.load(partKey(up.Id, encrypted.Number), stored); err != nil {
		return err
	}
	if !bytes.Equal(stored.Etag, encrypted.Etag) {
		return invalidPart(encrypted.Number)
	}
	encrypted.ModifiedMs = stored.ModifiedMs
	return nil
}

// unencryptedPart decodes the row of a part, and returns nil if all its data is encrypted.
func unencryptedPart(encoded []byte) (*metapb.PartRow, error) {
	p := new(metapb.PartRow)
	err := decodeRow(encoded, p)
	if err != nil || !slices.ContainsFunc(p.Slices, func(s *metapb.Slice) bool { return s.Run != nil }) {
		return nil, err
	}
	return p, nil
}

// checkEncrypted refuses to complete an encrypted upload with an unencrypted part.
func (c *completion) checkEncrypted() error {
	if !c.up.EncryptedLater {
		return nil
	}
	for _, encoded := range c.stored {
		p, err := unencryptedPart(encoded)
		if err != nil {
			return err
		}
		if p != nil {
			return refuse(errs.SourceChanged, "part %d is not encrypted yet", p.Number)
		}
	}
	return nil
}
