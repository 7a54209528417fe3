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

// The file DISKS has two slots that are overwritten in turn, so that it can be updated on a full
// disk, and a torn write leaves the previous content intact. A slot consists of the line
//
//	mkvdisks VERSION LENGTH CRC32C
//
// followed by LENGTH bytes of JSON that encode a label.
const (
	RecordName    = "DISKS"
	recordMagic   = "mkvdisks"
	recordVersion = 1
	slotBytes     = 64 << 10
)

// Limits that keep a record within its slot of the file DISKS.
const (
	DisksMax   = 100
	pathLenMax = 400 // in bytes, encoded as JSON
)

// Generation orders records. Each start of the process begins a new Epoch, and each later record
// increments Change.
type Generation struct {
	Epoch  uint64 `json:"epoch"`
	Change uint64 `json:"change"`
}

func (g Generation) compare(h Generation) int {
	return cmp.Or(cmp.Compare(g.Epoch, h.Epoch), cmp.Compare(g.Change, h.Change))
}

// Record describes all disks of a process. Every disk stores it in the file DISKS.
type Record struct {
	Store      string     `json:"store"`
	Generation Generation `json:"generation"`
	Forming    bool       `json:"forming,omitempty"`  // the first start has not formatted all disks yet
	Metadata   bool       `json:"metadata,omitempty"` // the current copies hold a coordinator's metadata
	Clean      bool       `json:"clean,omitempty"`    // a clean stop has left the current copies equal, byte for byte
	Stamp      Generation `json:"stamp,omitzero"`     // every current copy has this stamp or a later one; see stamp.go
	Disks      []Entry    `json:"disks"`
}

// Entry is one disk in a Record.
type Entry struct {
	ID      string `json:"id"`
	Path    string `json:"path"`              // where the disk was last seen
	Volume  string `json:"volume,omitempty"`  // the ID of the disk's volume, once that exists
	Sound   bool   `json:"sound,omitempty"`   // it is a voting disk, which counts in the quorums for records
	Current bool   `json:"current,omitempty"` // the disk's copy of the metadata is current
	Lost    bool   `json:"lost,omitempty"`    // an operator has started the store without this disk (disks.lost)
	// Mount is the number of path elements in the mount point that contained Path. It is 0 for the
	// root file system, or if the mount point is unknown.
	Mount  int        `json:"mount,omitempty"`
	Synced Generation `json:"synced"` // the disk has synced a record of this generation or a later one

	// Added is set from when an operator adds a disk until Set.Settle is called for it. During that
	// time, Replaces is the number of the volume that the disk replaces, or 0.
	Added    bool   `json:"added,omitempty"`
	Replaces uint32 `json:"replaces,omitempty"`
}

func (r *Record) clone() *Record {
	c := *r
	c.Disks = slices.Clone(r.Disks)
	return &c
}

// entry returns the entry of the disk with the given ID, or nil if there is none.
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

// label is the content of one slot of the file DISKS.
type label struct {
	Writes   uint64  `json:"writes"`   // counts the writes to the file; the slot with the higher count is newer
	Reserved uint64  `json:"reserved"` // the highest epoch that a start has reserved on this disk
	Record   *Record `json:"record"`
}

func (l label) offset() int64 { return int64(l.Writes%2) * slotBytes }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (l label) encode() []byte {
	body, _ := json.Marshal(l) // These plain values cannot fail to marshal.
	return fmt.Appendf(nil, "%s %d %d %08x\n%s\n", recordMagic, recordVersion, len(body), crc32.Checksum(body, castagnoli), body)
}

// decodeLabel returns the newer intact slot of a DISKS file. It returns errs.Corrupt if neither
// slot is intact, and errs.Unsupported if a newer release wrote the file.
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
