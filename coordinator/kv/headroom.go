package kv

import (
	"os"
	"syscall"

	"minikv/internal/vfs"
)

// compactionHeadroom is the free space in bytes that compactions leave to the Raft log and to
// flushes. A compaction that lacks space is repeated, but a failed write of the log ends the
// process.
const compactionHeadroom = 3 << 20

// compactionCategory is how Pebble labels the tables that compactions write.
const compactionCategory vfs.Category = "pebble-compaction"

// withHeadroom returns a new table that reports a full disk before it uses compactionHeadroom.
func withHeadroom(fs vfs.FS, name string, table vfs.File) vfs.File {
	u, err := fs.GetDiskUsage(fs.PathDir(name))
	if err != nil {
		return table
	}
	const smallTable = 256 << 10 // the result of compacting mostly deleted rows, which frees space
	return &limitedFile{File: table, name: name, left: max(int64(u.AvailBytes)-compactionHeadroom, smallTable)}
}

type limitedFile struct {
	vfs.File
	name string
	left int64
}

func (f *limitedFile) Write(p []byte) (int, error) {
	f.left -= int64(len(p))
	if f.left < 0 {
		return 0, &os.PathError{Op: "write", Path: f.name, Err: syscall.ENOSPC}
	}
	return f.File.Write(p)
}
