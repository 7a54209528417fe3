package miniofolder

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"uuid"

	"github.com/cespare/xxhash/v2"
	"github.com/tinylib/msgp/msgp"
)

const (
	metaName   = "xl.meta"
	legacyName = "xl.json"

	// headBytes is the size of the first read. It covers small objects with their data, and keeps a
	// listing from reading and holding the inline data of larger ones.
	headBytes = 8 << 10
	// A record has about 500 bytes, so these limits allow well over 100,000 versions of a key.
	metaBytesMax = 128 << 20
	versionsMax  = 1 << 18
)

// metaFile is the xl.meta of one key on one drive:
//
//	"XL2 " | major | minor | bin with the records | checksum | inline data
type metaFile struct {
	fsys     fs.FS
	dir      string
	info     fs.FileInfo
	whole    []byte // the content, if the file is small
	verified bool   // whether the format has a checksum
	inlineAt int64

	mu     sync.Mutex
	inline map[string]extent // by version id; read on first use
}

type extent struct{ offset, length int64 }

// readMeta returns the records of the xl.meta in dir.
func readMeta(fsys fs.FS, dir string) ([]*record, error) {
	f, info, err := openFile(fsys, dir+"/"+metaName)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text := make([]byte, min(info.Size(), headBytes))
	if err := readAt(f, text, 0); err != nil {
		return nil, err
	}
	if len(text) < 8 || string(text[:4]) != "XL2 " {
		return nil, errMalformed
	}
	major, minor := binary.LittleEndian.Uint16(text[4:]), binary.LittleEndian.Uint16(text[6:])
	if string(text[4:8]) == "1   " { // the same version as text
		major, minor = 1, 0
	}
	if major != 1 || minor > 3 {
		return nil, fmt.Errorf("%s has the unknown format %d.%d", metaName, major, minor)
	}
	start, end := int64(8), info.Size()
	if minor > 0 {
		length, rest, err := msgp.ReadBytesHeader(text[8:])
		if err != nil {
			return nil, errMalformed
		}
		start = int64(len(text) - len(rest))
		end = start + int64(length)
	}
	if end > info.Size() {
		return nil, errTruncated
	} else if end > metaBytesMax {
		return nil, fmt.Errorf("%s has more than %d bytes of metadata", metaName, metaBytesMax)
	}
	if needed := min(end+msgp.Uint32Size, info.Size()); needed > int64(len(text)) {
		text = make([]byte, needed)
		if err := readAt(f, text, 0); err != nil {
			return nil, err
		}
	}
	m := &metaFile{fsys: fsys, dir: dir, info: info, verified: minor >= 2, inlineAt: end}
	if info.Size() <= headBytes {
		m.whole = text
	}
	if m.verified {
		sum, rest, err := msgp.ReadUint32Bytes(text[end:])
		if err != nil || sum != uint32(xxhash.Sum64(text[start:end])) {
			return nil, errors.New(metaName + " has a wrong checksum")
		}
		m.inlineAt = int64(len(text) - len(rest))
	}
	records, err := parseRecords(text[start:end], minor)
	for _, r := range records {
		r.file = m
	}
	return records, err
}

func parseRecords(text []byte, minor uint16) (records []*record, err error) {
	d := &decoder{rest: text}
	if minor < 3 {
		found := false
		for name := range d.fields() {
			if string(name) == "Versions" {
				records, found = array(d, versionsMax, d.record), true
			} else {
				d.skip()
			}
		}
		d.require(found && len(d.rest) == 0)
		return records, d.err
	}
	// From minor version 3 on, a header is followed by a summary and a record for each version.
	summaryFormat := d.int()
	recordFormat := d.int()
	n := d.int()
	if summaryFormat > 3 || recordFormat > 3 {
		return nil, fmt.Errorf("%s has records of the unknown format %d.%d", metaName, summaryFormat, recordFormat)
	}
	d.require(n >= 0 && n <= versionsMax)
	for ; n > 0 && d.err == nil; n-- {
		d.skip()
		inner := &decoder{rest: d.bytes()}
		records = append(records, inner.record())
		d.require(inner.err == nil)
	}
	return records, d.err
}

// section is a range of a file.
type section struct {
	*io.SectionReader
	io.Closer
}

type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() error { return nil }

// openInline opens the inline data of a version.
func (m *metaFile) openInline(id [16]byte) (_ file, err error) {
	var f file = memoryFile{bytes.NewReader(m.whole)}
	if m.whole == nil {
		if f, err = reopenFile(m.fsys, m.dir+"/"+metaName, m.info); err != nil {
			return nil, err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	name := versionText(id)
	if _, ok := m.inline[name]; !ok {
		m.inline = m.indexInline(f)
	}
	e, ok := m.inline[name]
	if !ok {
		_ = f.Close()
		return nil, errors.New("the data is missing")
	}
	return section{io.NewSectionReader(f, e.offset, e.length), f}, nil
}

// indexInline locates the entries of the inline data, up to the first damaged one. The data is the
// byte 1 and a map from version ids to bins.
func (m *metaFile) indexInline(f file) map[string]extent {
	var buffer [64]byte // enough for an id and two headers
	var d decoder
	var end int64
	seek := func(offset int64) {
		n, _ := f.ReadAt(buffer[:], offset) // The decoder notices a short read.
		d.rest, end = buffer[:n], offset+int64(n)
	}
	seek(m.inlineAt)
	d.require(d.int() == 1)
	n := min(decode(&d, msgp.ReadMapHeaderBytes), versionsMax)
	index := map[string]extent{}
	for next := end - int64(len(d.rest)); n > 0; n-- {
		seek(next)
		name, length := string(d.bytes()), int64(decode(&d, msgp.ReadBytesHeader))
		if d.err != nil {
			break
		}
		e := extent{end - int64(len(d.rest)), length}
		index[name], next = e, e.offset+e.length
	}
	return index
}

func versionText(id [16]byte) string {
	if id == [16]byte{} {
		return "null"
	}
	return uuid.UUID(id).String()
}
