package simulator

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"minikv/internal/vfs"
)

const sectorBytes = 512

// fileKinds classifies the files of a disk by the first of these substrings that their path
// contains. pickFile chooses the kind first, so that rare kinds of file are damaged as often as
// common ones.
var fileKinds = []string{".wal", "/log/", ".sst", "/snapshots/", "/coordinator/", ".seg", "/INDEX", "/volume-", "/"}

// pickFile chooses a file of the given kind on d, and often the newest. If the disk has no file of
// that kind, it chooses a random kind. It returns "" if the disk is empty.
func pickFile(rng *rand.Rand, d *disk, kind string) string {
	d.machine.site.disksDisturbed.Store(true)
	byKind := map[string][]string{}
	for _, name := range regularFiles(d.contents(), d.path) {
		kind := fileKinds[slices.IndexFunc(fileKinds, func(part string) bool { return strings.Contains(name, part) })]
		byKind[kind] = append(byKind[kind], name)
	}
	if len(byKind) == 0 {
		return ""
	}
	if byKind[kind] == nil {
		kind = pick(rng, keysOf(byKind))
	}
	names := slices.Sorted(slices.Values(byKind[kind]))
	// Files of these kinds have numbers as names, so the last one is the newest.
	if strings.HasPrefix(kind, ".") && rng.IntN(2) == 0 {
		return names[len(names)-1]
	}
	return pick(rng, names)
}

func (s *sim) deleteFile(rng *rand.Rand, d *disk) {
	// Remove fails if the node has deleted the file since pickFile listed it.
	if name := pickFile(rng, d, ""); name != "" && d.contents().Remove(name) == nil {
		s.logf("fault", "%s:%s is deleted", d.machine.name, name)
	}
}

// badSector records the damage that the simulator has done to one sector of a file.
type badSector struct {
	disk     *disk
	file     string
	at, size int // the offset of the sector and the size of the file
	// content holds the bytes of the sector after the damage.
	content []byte
}

func (s *sim) damage(rng *rand.Rand, d *disk) { s.damageFile(rng, d, pickFile(rng, d, "")) }

// damageFile chooses a sector of the file that is not all zeros, and zeroes it or flips one bit in
// it.
func (s *sim) damageFile(rng *rand.Rand, d *disk, name string) {
	bad := badSector{disk: d, file: name}
	d.damagedFiles.Store(name, true)
	how, err := bad.inflict(rng)
	if err == nil && bad.content != nil { // the node may have removed the file
		s.logf("fault", "%s:%s: %s", d.machine.name, bad.file, how)
		s.badSectors = append(s.badSectors, bad)
	}
}

func (b *badSector) inflict(rng *rand.Rand) (how string, err error) {
	fs := b.disk.contents()
	data, err := vfs.ReadFile(fs, b.file, diskBytesMax)
	if err != nil {
		return "", err
	}
	var used []int
	for at := 0; at < len(data); at += sectorBytes {
		if slices.ContainsFunc(data[at:min(len(data), at+sectorBytes)], func(b byte) bool { return b != 0 }) {
			used = append(used, at)
		}
	}
	if len(used) == 0 {
		return "it has only zeros", nil
	}
	// Half of the time, choose among the first three used sectors, which hold a header or the first
	// record.
	b.at, b.size = pick(rng, pick(rng, [][]int{used, used[:min(len(used), 3)]})), len(data)
	b.content = slices.Clone(data[b.at:min(len(data), b.at+sectorBytes)])
	how = "is zeroed"
	if rng.IntN(2) == 0 {
		clear(b.content)
	} else {
		how = "has a flipped bit"
		b.content[rng.IntN(len(b.content))] ^= 1 << rng.IntN(8)
	}
	f, err := vfs.OpenFile(fs, b.file, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if _, err = f.WriteAt(b.content, int64(b.at)); err == nil {
		err = f.Sync()
	}
	return fmt.Sprintf("the sector at %d of %d %s", b.at, used[len(used)-1], how), err
}

// auditDamage reads the disks directly to check that a successful verify --deep has left no damage
// in the Pebble tables of the metadata (I31). Other files are not checked, because they have parts
// that the store never reads again.
func (s *sim) auditDamage() {
	// Damage near the end of a table is ignored, because a part of the footer has no checksum.
	const footerMax = 64
	for _, b := range s.badSectors {
		current := slices.Contains(s.withMetadata, b.disk)
		inUse := strings.Contains(b.file, "/coordinator/") && !strings.Contains(b.file, ".bad/")
		if !current || !inUse || !strings.HasSuffix(b.file, ".sst") || b.at+sectorBytes > b.size-footerMax {
			continue
		}
		s.count("checked: repairs of tables")
		// The damaged table may be obsolete, in which case Pebble deletes it soon.
		s.eventually(10*time.Second, func() error {
			if data, _ := vfs.ReadFile(b.disk.contents(), b.file, diskBytesMax); len(data) == b.size && bytes.HasPrefix(data[b.at:], b.content) {
				return fmt.Errorf("verify --deep is sound, but %s:%s is still damaged at %d", b.disk.machine.name, b.file, b.at)
			}
			return nil
		})
	}
	s.badSectors = nil
}
