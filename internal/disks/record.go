package disks

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"

	"minikv/internal/errs"
)

// The file DISKS has two slots that are overwritten in turn, so that it can change on a full disk
// and a torn write leaves the previous content. A slot is a line
//
//	mkvdisks VERSION LENGTH CRC32C
//
// followed by LENGTH bytes of JSON, a label.
const (
	RecordName    = "DISKS"
	recordMagic   = "mkvdisks"
	recordVersion = 1
	slotBytes     = 64 << 10
)

// Limits that keep a record within its slot.
const (
	DisksMax   = 100
	pathLenMax = 400 // bytes, as JSON
)

// Generation orders records. Each start begins an epoch.
type Generation struct {
	Epoch  uint64 `json:"epoch"`
	Change uint64 `json:"change"`
}

func (g Generation) compare(h Generation) int {
	return cmp.Or(cmp.Compare(g.Epoch, h.Epoch), cmp.Compare(g.Change, h.Change))
}

// Record describes all disks of a process.
type Record struct {
	Store      string     `json:"store"`
	Generation Generation `json:"generation"`
	Forming    bool       `json:"forming,omitempty"`  // the first start has not formatted all disks yet
	Metadata   bool       `json:"metadata,omitempty"` // the current copies hold a coordinator
	Clean      bool       `json:"clean,omitempty"`    // the current copies are equal, byte for byte
	Stamp      Generation `json:"stamp,omitzero"`     // the current copies have this stamp or a later one
	Disks      []Entry    `json:"disks"`
}

// Entry is one disk in a Record.
type Entry struct {
	ID      string     `json:"id"`
	Path    string     `json:"path"`              // where it was last seen
	Volume  string     `json:"volume,omitempty"`  // id of its volume, once that exists
	Sound   bool       `json:"sound,omitempty"`   // it counts in the quorums
	Current bool       `json:"current,omitempty"` // its copy of the metadata is current
	Lost    bool       `json:"lost,omitempty"`    // an operator has started the store without it
	Mount   int        `json:"mount,omitempty"`   // how many names the mount point of that path had; 0: the root, or unknown
	Synced  Generation `json:"synced"`            // it has had this record or a later one

	// Added is set until the store has taken in a disk that an operator added. Replaces is then the
	// number of the volume whose place it takes, or 0.
	Added    bool   `json:"added,omitempty"`
	Replaces uint32 `json:"replaces,omitempty"`
}

func (r *Record) clone() *Record {
	c := *r
	c.Disks = slices.Clone(r.Disks)
	return &c
}

// entry returns nil if the record has no such disk.
func (r *Record) entry(id string) *Entry {
	if i := slices.IndexFunc(r.Disks, func(e Entry) bool { return e.ID == id }); i >= 0 {
		return &r.Disks[i]
	}
	return nil
}

func (r *Record) sound() (ids []string) {
	for _, e := range r.Disks {
		if e.Sound {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// label is the content of a slot.
type label struct {
	Writes   uint64  `json:"writes"`   // to this file; the slot with more is the newer one
	Reserved uint64  `json:"reserved"` // the highest epoch that a start has reserved here
	Record   *Record `json:"record"`
}

func (l label) offset() int64 { return int64(l.Writes%2) * slotBytes }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (l label) encode() []byte {
	body, _ := json.Marshal(l) // of plain values
	return fmt.Appendf(nil, "%s %d %d %08x\n%s\n", recordMagic, recordVersion, len(body), crc32.Checksum(body, castagnoli), body)
}

// decodeLabel returns the newer intact slot of the file. errs.Corrupt: neither is intact.
// errs.Unsupported: a newer program wrote it.
func decodeLabel(file []byte) (newest label, err error) {
	for slot := range slices.Chunk(file, slotBytes) {
		line, rest, _ := bytes.Cut(slot, []byte("\n"))
		var version, length int
		var sum uint32
		if _, err := fmt.Sscanf(string(line[:min(len(line), 64)]), recordMagic+" %d %d %x", &version, &length, &sum); err != nil ||
			length < 0 || length > len(rest) || crc32.Checksum(rest[:length], castagnoli) != sum {
			continue
		}
		if version > recordVersion {
			return label{}, errs.E("", errs.Unsupported, "%s has format %d; this minikv reads formats up to %d: use a newer minikv", RecordName, version, recordVersion)
		}
		var l label
		if json.Unmarshal(rest[:length], &l) == nil && l.Record != nil && (newest.Record == nil || l.Writes > newest.Writes) {
			newest = l
		}
	}
	if newest.Record == nil {
		return newest, errs.E("", errs.Corrupt, "%s is damaged", RecordName)
	}
	return newest, nil
}
