package object

import (
	"crypto/sha256"
	"encoding/hex"
)

// IfDocumentHeader makes the PUT or DELETE of a bucket's policy or lifecycle configuration depend
// on the DocumentDigest of the stored one.
const IfDocumentHeader = "Minikv-If-Document"

// DocumentDigest identifies the text of a bucket's document, which is empty if there is none.
func DocumentDigest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// CopiedPolicyHeader marks a bucket policy that comes from another store. It is stored as it is,
// even if it has a restriction without an effect, which the status then reports.
const CopiedPolicyHeader = "Minikv-Copied-Policy"
