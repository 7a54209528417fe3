package consensus

import (
	"fmt"
	"path"

	"minikv/internal/storage/integrity"
)

// Combine is the integrity.Combiner of a coordinator's directory. It reassembles a segment of the
// Raft log from the intact batches of its damaged copies. A batch has the same offset in every
// copy.
func Combine(name string, copies []integrity.File, synced uint64) []byte {
	var base, id uint64
	if _, err := fmt.Sscanf(path.Base(name), segmentNameFormat, &base, &id); err != nil || path.Dir(name) != logDir {
		return nil
	}
	var scans []*segmentScan
	size := int64(0)
	for _, f := range copies {
		// A read error can be ignored, because an unreadable part is never in an intact batch.
		s, _ := readSegment(f.FS, f.Path, base)
		scans = append(scans, s)
		if info, err := f.FS.Stat(f.Path); err == nil {
			size = max(size, info.Size())
		}
	}
	content := make([]byte, size)
	end, next := 0, base // the offset and the first index of the batch to look for
	sealed := false
	for grown := true; grown && !sealed; {
		grown = false
		for _, s := range scans {
			if b, ok := s.batchAt(end); ok && b.entries[0].index == next && b.end <= len(content) {
				copy(content[end:], s.data[end:b.end])
				end = b.end
				next += uint64(len(b.entries))
				sealed = b.indexStart != 0
				grown = true
				break
			}
		}
	}
	lacksSynced := !sealed && next <= synced
	if end == 0 || lacksSynced {
		return nil
	}
	return content
}
