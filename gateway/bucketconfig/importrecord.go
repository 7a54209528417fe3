package bucketconfig

import (
	"encoding/json"
	"slices"

	"minikv/gateway/s3"
)

// ImportRecordName is the type name of the ImportRecord document, which no S3 operation exposes.
const ImportRecordName = "importRecord"

// ImportRecord is JSON in which `minikv import` records what it has copied into a bucket. The
// server stores it without interpreting it.
type ImportRecord []byte

// AppendXML implements Document.
func (r ImportRecord) AppendXML(dst []byte) []byte { return append(dst, r...) }

func parseImportRecord(body []byte) (Document, error) {
	if !json.Valid(body) {
		return nil, s3.NewError(s3.CodeInvalidRequest, "The record of an import must be JSON.")
	}
	return ImportRecord(slices.Clone(body)), nil
}
