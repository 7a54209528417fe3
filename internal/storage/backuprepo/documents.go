package backuprepo

import (
	"iter"
	"path"
	"slices"
	"strings"
	"time"
)

// Format is the version of the repository format that this package writes.
const Format = 1

// formatWithHolds is that of a head with held backups, which release e603bd8 would delete.
const formatWithHolds = 2

// File refers to a file of the repository.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Hash is the SHA-256 of the plaintext, by which later backups reuse the file. Packs have none.
	Hash []byte `json:"hash,omitempty"`
	// First and Last are the lowest and the highest key in a pack or in a chunk of the catalog.
	First []byte `json:"first,omitempty"`
	Last  []byte `json:"last,omitempty"`
	// Live is the number of bytes of a pack that the catalog refers to.
	Live        int64 `json:"live,omitempty"`
	LockedUntil int64 `json:"locked_until,omitempty"` // Unix time at which its object lock ends
}

// Position identifies the state of a store, even after a rollback. See metapb.LogPosition.
type Position struct {
	Cluster  string `json:"cluster"`
	Timeline uint64 `json:"timeline,string"`
	Index    uint64 `json:"index,string"`
}

// Backup is the summary of a backup.
type Backup struct {
	Manifest File      `json:"manifest,omitzero"`
	Position Position  `json:"position"`
	Time     time.Time `json:"time"`    // when the store had this state, by the leader's clock
	Trusted  time.Time `json:"trusted"` // the same by the store's trusted time, for retention
	Buckets  uint64    `json:"buckets"`
	Objects  uint64    `json:"objects"`
	Bytes    uint64    `json:"bytes"`
	// Lacks describes what the store had but the backup does not. It is empty for a complete backup.
	Lacks       []string  `json:"lacks,omitempty"`
	LockedUntil time.Time `json:"locked_until,omitzero"`
	Held        bool      `json:"held,omitempty"`    // it is not deleted; only a head records this
	Damaged     bool      `json:"damaged,omitempty"` // one of its files is missing or damaged, and not replaced
}

// ID returns the name by which users select the backup.
func (b *Backup) ID() string { return path.Base(b.Manifest.Name) }

// Complete reports whether the backup has everything that the store had.
func (b *Backup) Complete() bool { return len(b.Lacks) == 0 }

// Manifest lists everything that belongs to one backup.
type Manifest struct {
	Backup
	Version     string         `json:"version"` // the release that wrote the backup
	Level       uint32         `json:"level"`
	StoreFormat uint64         `json:"store_format"`
	Catalog     Catalog        `json:"catalog"`
	Database    []DatabaseFile `json:"database"`

	RingKeys map[uint32][]byte `json:"ring_keys,omitempty"` // the unwrapped keys of the key ring
	Settings map[string]string `json:"settings,omitempty"`  // those that were set, without secrets
	Users    []string          `json:"users,omitempty"`     // names of the accounts in the configuration file

	// RingCreated tells keys with the same number apart, by their time in Unix milliseconds.
	RingCreated map[uint32]int64 `json:"ring_created,omitempty"`
}

// Catalog maps blobs to their places in packs.
type Catalog struct {
	Chunks []File `json:"chunks"` // in the order of their keys
	Packs  []File `json:"packs"`  // in the order of their names
	Bytes  int64  `json:"bytes"`  // total length of the blobs
	// Checked is the last pack that a backup has read back. The next backup continues after it.
	Checked string `json:"checked,omitempty"`
}

// pack returns the pack with a name, and reports whether the catalog lists it.
func (c *Catalog) pack(name string) (File, bool) {
	i, found := slices.BinarySearchFunc(c.Packs, name, func(p File, name string) int { return strings.Compare(p.Name, name) })
	if !found {
		return File{}, false
	}
	return c.Packs[i], true
}

// DatabaseFile is a file of the metadata database, cut into pieces.
type DatabaseFile struct {
	Name   string `json:"name"`
	Pieces []File `json:"pieces"`
}

// files yields the files that the manifest lists. A piece may appear more than once.
func (m *Manifest) files() iter.Seq[*File] {
	lists := [][]File{m.Catalog.Chunks, m.Catalog.Packs}
	for _, f := range m.Database {
		lists = append(lists, f.Pieces)
	}
	return func(yield func(*File) bool) {
		for _, list := range lists {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// head lists the retained backups. Only the highest head counts.
type head struct {
	Format   int       `json:"format"`
	Position Position  `json:"position"` // the state of the store that owns the repository
	Since    time.Time `json:"since"`    // when that store created or adopted it
	Backups  []Backup  `json:"backups"`  // oldest first
	// Progress is a manifest with the blobs that an unfinished backup has copied.
	Progress *File `json:"progress,omitempty"`
	// Damaged lists files of retained backups that have the right size, but the wrong content.
	Damaged []string `json:"damaged,omitempty"`
	// Substitutes are packs and pieces with copies of what retained backups have in damaged files.
	Substitutes []File `json:"substitutes,omitempty"`
	// Replaced lists the missing or damaged files of the backups that are whole in spite of them.
	Replaced []string `json:"replaced,omitempty"`
}
