// Package keystream is the wire format of the admin call with which `minikv import` sends a key of
// MinIO's data folder to a server. [Write] encodes the body of a request, and [Read] decodes it.
//
// The signed query names the bucket, the key and a random salt. The body is
//
//	uint32 length | JSON list of the versions, oldest first | the data of each version
//
// cut into frames that are authenticated with the caller's secret key and the salt (frames.go). The
// server commits each version before the body has ended, so one hash of the body would come too
// late. Signed chunks would do, but their SHA-256 is many times slower on most processors.
package keystream

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Call is the name of the admin call. Its method selects what the server does:
//
//	GET     checks that the store can import keys
//	PUT     imports a key unless the bucket has it, and then compares it
//	POST    only compares a key; the body has no data
//	DELETE  removes the versions of a key whose import has not finished
const Call = "minikv-import-key"

// Result is the response to PUT and POST.
type Result struct {
	Copied bool `json:"copied,omitempty"`
	// Difference describes how the stored key differs. It is empty if all versions are equal.
	Difference string `json:"difference,omitempty"`
	// Newer means that the stored key differs, and was last written after the folder's.
	Newer bool `json:"newer,omitempty"`
	// Damage, if set, names the version whose data does not match its ETag or checksum.
	Damage string `json:"damage,omitempty"`
}

const (
	// listBytesMax limits the list of versions, which both sides keep in memory. It is enough for
	// about 200,000 versions of one key.
	listBytesMax = 64 << 20
	// sizeMax is far above the size of any object, and keeps sums of sizes from overflowing.
	sizeMax = 1 << 60
)

// version is an object.ImportedVersion whose rows are encoded as protocol buffers.
type version struct {
	Row       []byte   `json:"row"`
	Parts     [][]byte `json:"parts,omitempty"`
	KMSKey    string   `json:"kms_key,omitempty"`
	ETagIsMD5 bool     `json:"etag_is_md5,omitempty"`
}

// Write writes a body to w. If the data of a version cannot be read, it ends the body there and
// returns that error.
func Write(w io.Writer, s Secret, versions []object.ImportedVersion, withData bool) error {
	list, err := encodeList(versions)
	if err != nil {
		return err
	}
	body := &frameWriter{tagger: newTagger(s), w: w}
	err = body.copyN(bytes.NewReader(list), int64(len(list)))
	for _, v := range versions {
		if err == nil && withData && v.Row.Size > 0 {
			err = writeData(body, v)
		}
	}
	return err
}

func writeData(w *frameWriter, v object.ImportedVersion) error {
	data, err := v.Open(0, int64(v.Row.Size))
	if err != nil {
		return err
	}
	defer data.Close()
	return w.copyN(data, int64(v.Row.Size))
}

func encodeList(versions []object.ImportedVersion) ([]byte, error) {
	list := make([]version, len(versions))
	for i, v := range versions {
		row, err := proto.Marshal(v.Row)
		if err != nil {
			return nil, err
		}
		list[i] = version{Row: row, KMSKey: v.KMSKey, ETagIsMD5: v.ETagIsMD5}
		for _, p := range v.Parts {
			part, err := proto.Marshal(p)
			if err != nil {
				return nil, err
			}
			list[i].Parts = append(list[i].Parts, part)
		}
	}
	text, err := json.Marshal(list)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...), err
}

// Read reads the list of versions from a body. Their Open functions read on in the body, so they
// must be called in order, but may skip data.
func Read(body io.Reader, s Secret) ([]object.ImportedVersion, error) {
	return decode(&frameReader{tagger: newTagger(s), r: body})
}

func decode(plain io.Reader) ([]object.ImportedVersion, error) {
	r := &reader{plain: plain}
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return nil, err
	}
	if length > listBytesMax {
		return nil, errs.E(op, errs.InvalidRequest, "the key's list of versions has %d bytes; at most %d are allowed", length, listBytesMax)
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(length)))
	if err != nil {
		return nil, err
	}
	list := json.NewDecoder(bytes.NewReader(text))
	if first, _ := list.Token(); first != json.Delim('[') || !list.More() {
		return nil, errMalformed
	}
	var versions []object.ImportedVersion
	for end := r.position; list.More(); {
		v, err := decodeVersion(list)
		if err != nil || v.Row.Size > uint64(sizeMax-end) {
			return nil, errMalformed
		}
		start := end
		v.Open = func(offset, length int64) (io.ReadCloser, error) { return r.section(start+offset, length) }
		versions, end = append(versions, v), end+int64(v.Row.Size)
	}
	return versions, nil
}

const op = "keystream.Read"

var errMalformed = errs.E(op, errs.InvalidRequest, "the key's list of versions is malformed")

// decodeVersion keeps only the fields that describe a version, so that a row cannot refer to stored
// data.
func decodeVersion(list *json.Decoder) (v object.ImportedVersion, err error) {
	var sent version
	var row metapb.ObjectRow
	if list.Decode(&sent) != nil || len(sent.Row) == 0 || proto.Unmarshal(sent.Row, &row) != nil {
		return v, errMalformed
	}
	v = object.ImportedVersion{KMSKey: sent.KMSKey, ETagIsMD5: sent.ETagIsMD5, Row: &metapb.ObjectRow{
		Uuid: row.Uuid, NullVersion: row.NullVersion, DeleteMarker: row.DeleteMarker, Size: row.Size, Etag: row.Etag, EtagParts: row.EtagParts,
		Parts: row.Parts, ModifiedMs: row.ModifiedMs, Checksum: row.Checksum, Attributes: row.Attributes, Tags: row.Tags, Lock: row.Lock,
	}}
	if row.Seal != nil {
		v.Row.Seal = &metapb.Seal{Kind: row.Seal.Kind, Context: row.Seal.Context}
	}
	for _, text := range sent.Parts {
		var p metapb.PartRow
		if proto.Unmarshal(text, &p) != nil || p.Number == 0 {
			return v, errMalformed
		}
		v.Parts = append(v.Parts, &metapb.PartRow{Number: p.Number, Offset: p.Offset, Size: p.Size, Checksums: p.Checksums})
	}
	return v, nil
}

// reader reads the content of the frames. All lengths are known in advance, so its end is an error.
type reader struct {
	plain    io.Reader
	position int64
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.plain.Read(p)
	r.position += int64(n)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		err = errs.E(op, errs.InvalidRequest, "the body ends before the data of its last version")
	}
	return n, err
}

func (r *reader) section(start, length int64) (io.ReadCloser, error) {
	if start < r.position {
		return nil, errs.E(op, errs.Unavailable, "the data is needed a second time: repeat the request")
	}
	if _, err := io.CopyN(io.Discard, r, start-r.position); err != nil {
		return nil, err
	}
	return io.NopCloser(io.LimitReader(r, length)), nil
}
