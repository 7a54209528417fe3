package disks

import (
	"slices"

	"minikv/internal/vfs"
)

// CurrentDisk returns the disk from which to read the metadata of the stopped node that has a disk
// at the absolute path dir. That is dir itself, unless the records say that its copy is not current
// and name a readable disk whose copy is. It writes nothing.
func CurrentDisk(fs vfs.FS, dir string) string {
	own := peekRecord(fs, dir)
	if own == nil {
		return dir
	}
	// A disk that has failed does not record its own failure.
	newest := own
	readable := map[string]bool{}
	for _, e := range own.Disks {
		r := peekRecord(fs, e.Path)
		if r == nil || r.Store != own.Store {
			continue
		}
		readable[e.Path] = true
		if r.Generation.compare(newest.Generation) > 0 {
			newest = r
		}
	}
	outdated := slices.ContainsFunc(newest.Disks, func(e Entry) bool { return e.Path == dir && !e.Current })
	current := slices.IndexFunc(newest.Disks, func(e Entry) bool { return e.Current && readable[e.Path] })
	if outdated && current >= 0 {
		return newest.Disks[current].Path
	}
	return dir
}

// peekRecord returns the record on the disk at dir, or nil if it cannot be read.
func peekRecord(fs vfs.FS, dir string) *Record {
	file, err := vfs.ReadFile(fs, fs.PathJoin(dir, RecordName), 2*slotBytes)
	if err != nil {
		return nil
	}
	l, err := decodeLabel(file)
	if err != nil {
		return nil
	}
	return l.Record
}
