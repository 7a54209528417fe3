package kv

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"minikv/internal/errs"
)

// File is the result of checking one file of a store.
type File struct {
	Name string
	Err  error // nil if the file is intact
	// MaybeTorn is set if the store opens despite Err, in an earlier state. Pebble treats a bad record
	// as the end of its MANIFEST, which is correct only after a crash.
	MaybeTorn bool
}

// Table describes an sstable, a file that holds rows of the store.
type Table struct {
	Name    string
	Size    int64
	largest []byte // the largest key in the table
}

// Check verifies the OPTIONS and MANIFEST files of the store in dir, and changes nothing. If the
// store can be opened, Check calls use with a read-only DB, in which damage causes an error and is
// never fatal. The last element of the result is the MANIFEST, or "." if there is none.
func Check(fs vfs.FS, dir string, use func(*DB)) []File {
	desc, err := pebble.Peek(dir, fs)
	if err == nil && !desc.Exists {
		err = errs.E("", errs.Corrupt, "the database has no MANIFEST")
	}
	if err != nil {
		return []File{{Name: ".", Err: asDamage(err)}}
	}
	var files []File
	if desc.OptionsFilename != "" {
		options := File{Name: fs.PathBase(desc.OptionsFilename), Err: checkOptions(fs, desc.OptionsFilename)}
		files = append(files, options)
		if options.Err != nil {
			fs = withoutFile{fs, options.Name} // the rows can be read without the OPTIONS file
		}
	}
	manifest := File{Name: fs.PathBase(desc.ManifestFilename), Err: checkManifest(fs, desc.ManifestFilename)}
	db, err := openReadOnly(fs, dir)
	if err != nil {
		manifest.Err = errors.Join(manifest.Err, asDamage(err))
		return append(files, manifest)
	}
	defer db.Close() // read-only, so the error does not matter
	use(db)
	manifest.MaybeTorn = manifest.Err != nil
	return append(files, manifest)
}

// asDamage marks an error from Pebble as errs.Corrupt, unless it came from the file system or
// already has a kind.
func asDamage(err error) error {
	_, system := errors.AsType[syscall.Errno](err)
	_, path := errors.AsType[*os.PathError](err)
	fromFileSystem := system || path || errors.Is(err, os.ErrPermission)
	if err == nil || fromFileSystem || errs.KindOf(err) != errs.Other {
		return err
	}
	return errs.WrapKind("", errs.Corrupt, err)
}

// optionsBytesMax limits how much of an OPTIONS file is read. It is far above the 3 KiB that Pebble
// writes.
const optionsBytesMax = 1 << 20

// checkOptions returns an error if the OPTIONS file would keep Pebble from opening the store. The
// file has no checksum, so it is checked by parsing.
func checkOptions(fs vfs.FS, name string) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, optionsBytesMax))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(b, func(c byte) bool { return c < ' ' && c != '\n' && c != '\t' }) || !bytes.HasPrefix(b, []byte("[Version]")) {
		return errs.E("", errs.Corrupt, "it is not a text of options")
	}
	o := &pebble.Options{}
	o.EnsureDefaults()
	if o.CheckCompatibility(fs.PathDir(name), string(b)) != nil {
		return errs.E("", errs.Corrupt, "its options cannot be parsed")
	}
	return nil
}

func checkManifest(fs vfs.FS, name string) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	for records := record.NewReader(f, 0); ; {
		const damaged = "the record at byte %d is incomplete or does not match its checksum"
		at := records.Offset()
		r, err := records.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return describeDamage(err, damaged, at)
		}
		if _, err := io.Copy(io.Discard, r); err != nil {
			return describeDamage(err, damaged, at)
		}
	}
}

// describeDamage is like asDamage, but replaces the message of an error that means damage.
func describeDamage(err error, format string, args ...any) error {
	if errs.Is(asDamage(err), errs.Corrupt) {
		return errs.E("", errs.Corrupt, format, args...)
	}
	return err
}

// noLockFS keeps Pebble from creating its lock file.
type noLockFS struct{ vfs.FS }

func (noLockFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// withoutFile hides a file from listings.
type withoutFile struct {
	vfs.FS
	name string
}

func (w withoutFile) List(dir string) ([]string, error) {
	names, err := w.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return name == w.name }), err
}

func openReadOnly(fs vfs.FS, dir string) (*DB, error) {
	const smallest = 256 << 10
	back := newBackoff(noLockFS{fs}, nil)
	o := Options{CacheBytes: smallest, MemTableBytes: smallest}.pebble(back)
	o.ReadOnly = true
	o.DisableTableStats, o.DisableConsistencyCheck = true, true
	o.EventListener.DataCorruption = func(pebble.DataCorruptionInfo) {} // not fatal; the failed read returns the error
	p, err := pebble.Open(dir, o)
	if err != nil {
		return nil, err
	}
	return &DB{p: p, backoff: back, readOnly: true}, nil
}

// Tables lists the tables that hold the store's rows.
func (d *DB) Tables() (all []Table, err error) {
	levels, err := d.p.SSTables()
	for _, t := range slices.Concat(levels...) {
		all = append(all, Table{t.BackingSSTNum.String() + ".sst", int64(t.Size), t.Largest.UserKey})
	}
	return all, errs.Wrap("kv.Tables", err)
}

func openTable(fs vfs.FS, name string) (*sstable.Reader, vfs.File, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, nil, err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	options := Options{}.pebble(newBackoff(fs, nil)).MakeReaderOptions()
	r, err := sstable.NewReader(context.Background(), readable, options)
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return r, f, nil
}

// CheckTable verifies the checksums of all blocks of a table.
func CheckTable(fs vfs.FS, name string) error {
	const damaged = "its index or footer does not match its checksum"
	r, f, err := openTable(fs, name)
	if err != nil {
		return describeDamage(err, damaged)
	}
	defer r.Close() // also closes f
	layout, err := r.Layout()
	if err != nil {
		return describeDamage(err, damaged)
	}
	var blocks []block.Handle
	for _, h := range layout.Data {
		blocks = append(blocks, h.Handle)
	}
	for _, h := range layout.Filter {
		blocks = append(blocks, h.Handle)
	}
	blocks = slices.Concat(blocks, layout.Index, layout.ValueBlock, []block.Handle{
		layout.TopIndex, layout.RangeDel, layout.RangeKey, layout.ValueIndex, layout.Properties, layout.MetaIndex, layout.BlobReferenceIndex,
	})
	blocks = slices.DeleteFunc(blocks, func(h block.Handle) bool { return h.Length == 0 })
	slices.SortFunc(blocks, func(a, b block.Handle) int { return cmp.Compare(a.Offset, b.Offset) })
	return checkBlocks(f, blocks)
}

// checkReadBytes is the size of the reads of checkBlocks. A block has about 4 KiB.
const checkReadBytes = 64 << 10

// checkBlocks verifies blocks that are in the order of their offsets.
func checkBlocks(f io.ReaderAt, blocks []block.Handle) error {
	r := bufio.NewReaderSize(io.NewSectionReader(f, 0, math.MaxInt64), checkReadBytes)
	var b []byte
	var at uint64
	for _, h := range blocks {
		if h.Offset < at {
			return errs.E("", errs.Corrupt, "the block at byte %d overlaps another", h.Offset)
		}
		if _, err := r.Discard(int(h.Offset - at)); err != nil {
			return err
		}
		b = slices.Grow(b[:0], int(h.Length+block.TrailerLen))[:h.Length+block.TrailerLen]
		if _, err := io.ReadFull(r, b); err != nil {
			return err
		}
		at = h.Offset + uint64(len(b))
		if block.ValidateChecksum(block.ChecksumTypeCRC32c, b, h) != nil {
			return errs.E("", errs.Corrupt, "the block at byte %d does not match its checksum", h.Offset)
		}
	}
	return nil
}

// OpenReadOnly opens the store in dir with a small cache, and changes none of its files. Damage
// causes an error and is never fatal.
func OpenReadOnly(fs vfs.FS, dir string) (*DB, error) {
	db, err := openReadOnly(fs, dir)
	return db, errs.Wrap("kv.OpenReadOnly", asDamage(err))
}
