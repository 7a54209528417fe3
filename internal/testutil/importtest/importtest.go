// Package importtest builds the imported versions of tests that need no folder. Begin with
// [Object].
package importtest

import (
	"crypto/md5"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"testing/iotest"
	"time"

	"minikv/internal/digest"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Time returns the modification time of the version with the number n.
func Time(n int) time.Time { return time.Date(1999, time.January, 1, 0, 0, n, 0, time.UTC) }

// ID returns the ID of the version with the number n: a UUID, or "null" for 0.
func ID(n int) string { return object.VersionID(Marker(n).Row) }

// Marker returns a delete marker with the ID and time of the number n.
func Marker(n int) object.ImportedVersion {
	row := &metapb.ObjectRow{NullVersion: n == 0, DeleteMarker: true, ModifiedMs: Time(n).UnixMilli()}
	if n != 0 {
		uuid := md5.Sum(binary.BigEndian.AppendUint64(nil, uint64(n)))
		row.Uuid = uuid[:]
	}
	return object.ImportedVersion{Row: row}
}

// Object returns a version with the ID and time of the number n. With several parts, it is a
// multipart object with the part numbers 1, 3, 5 and so on, and a composite CRC32.
func Object(n int, parts ...string) object.ImportedVersion {
	v, data := Marker(n), strings.Join(parts, "")
	etag := digest.ETag{Sum: md5.Sum([]byte(data))}
	if len(parts) > 1 {
		var etags digest.ETagJoiner
		var crcs []byte
		for i, p := range parts {
			crc := digest.Of(digest.CRC32, []byte(p))
			etags.Add(md5.Sum([]byte(p)))
			v.Parts = append(v.Parts, &metapb.PartRow{Number: uint32(2*i + 1), Offset: v.Row.Size, Size: uint64(len(p))})
			crcs = append(crcs, crc.Bytes()...)
			v.Row.Size += uint64(len(p))
		}
		etag = etags.ETag()
		crc := digest.Of(digest.CRC32, crcs)
		v.Row.Checksum = &metapb.Checksum{Algorithm: uint32(digest.CRC32), Type: uint32(digest.Composite), Value: crc.Bytes(), Parts: etag.Parts}
	}
	v.Row.DeleteMarker = false
	v.Row.Size = uint64(len(data))
	v.Row.Parts = etag.Parts
	v.Row.Etag, v.Row.EtagParts = etag.Sum[:], etag.Parts
	v.ETagIsMD5 = true
	v.Open = func(offset, length int64) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader(data[offset : offset+length])), nil
	}
	return v
}

// Opaque returns a version like Object, but its ETag is zero instead of an MD5.
func Opaque(n int, data string) object.ImportedVersion {
	v := Object(n, data)
	v.Row.Etag, v.ETagIsMD5 = make([]byte, md5.Size), false
	return v
}

// ErrUnreadable is the error of reading an Unreadable version.
var ErrUnreadable = errors.New("the version cannot be read")

// Unreadable returns the same version, but its data cannot be read.
func Unreadable(v object.ImportedVersion) object.ImportedVersion {
	v.Open = func(_, _ int64) (io.ReadCloser, error) { return io.NopCloser(iotest.ErrReader(ErrUnreadable)), nil }
	return v
}
