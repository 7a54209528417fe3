package consensus

import (
	"fmt"
	"path"

	"minikv/internal/integrity"
)

// Combine is the integrity.Combiner of a coordinator's directory. It puts a segment of the Raft log
// together from the intact batches of its copies, in which they are at the same offsets.
func Combine(name string, copies []integrity.File, synced uint64) []byte {
	var base, id uint64
	if _, err := fmt.Sscanf(path.Base(name), segmentNameFormat, &base, &id); err != nil || path.Dir(name) != logDir {
		return nil
	}
	var scans []*segmentScan
	size := int64(0)
	for _, f := range copies {
		s, _ := readSegment(f.FS, f.Path, base) // what cannot be read is in no intact batch
		scans = append(scans, s)
		if info, err := f.FS.Stat(f.Path); err == nil {
			size = max(size, info.Size())
		}
	}
	content, end, next, sealed := make([]byte, size), 0, base, false
	for grown := true; grown && !sealed; {
		grown = false
		for _, s := range scans {
			if b, ok := s.batchAt(end); ok && b.entries[0].index == next && b.end <= len(content) {
				copy(content[end:], s.data[end:b.end])
				end, next, sealed, grown = b.end, next+uint64(len(b.entries)), b.indexStart != 0, true
				break
			}
		}
	}
	if end == 0 || !sealed && next <= synced {
		return nil
	}
	return content
}
