package objectcmd

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"minikv/internal/client/s3client"
)

// state has the attributes that reveal a change of a file or an object.
type state struct {
	size     int64
	modified time.Time
	etag     string // only of an object

	// The other fields describe only files.
	id         fileID
	changed    time.Time // the ctime, which a program cannot set back
	hardLinked bool
}

type fileID struct{ device, inode uint64 }

var errChanged = statusError{http.StatusPreconditionFailed, "it changed while the command was running"}

func objectState(e s3client.Entry) state {
	return state{size: e.Size, modified: e.Modified.Truncate(time.Second), etag: e.ETag}
}

// regularFileState follows symbolic links, and fails unless they lead to a regular file.
func regularFileState(name string) (state, error) {
	var st unix.Stat_t
	err := unix.Stat(name, &st)
	for errors.Is(err, unix.EINTR) {
		err = unix.Stat(name, &st)
	}
	switch {
	case err != nil:
		return state{}, &fs.PathError{Op: "stat", Path: name, Err: err}
	case st.Mode&unix.S_IFMT == unix.S_IFDIR:
		return state{}, errDirectoryLink
	case st.Mode&unix.S_IFMT != unix.S_IFREG:
		return state{}, errSpecialFile
	}
	return fileState(&st), nil
}

func openFileState(f *os.File) (state, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return state{}, &fs.PathError{Op: "stat", Path: f.Name(), Err: err}
	}
	return fileState(&st), nil
}

func fileState(st *unix.Stat_t) state {
	return state{
		size:       st.Size,
		modified:   time.Unix(st.Mtim.Unix()),
		id:         fileID{uint64(st.Dev), st.Ino},
		changed:    time.Unix(st.Ctim.Unix()),
		hardLinked: st.Nlink > 1,
	}
}

// isSettled reports whether a write from now on is certain to change the state. File systems take
// their times from a coarse clock, and some keep only even seconds.
func (s state) isSettled() bool {
	tick := 100 * time.Millisecond
	if s.changed.Nanosecond() == 0 {
		tick = 2 * time.Second
	}
	return time.Since(s.changed) > tick
}

func (s *Store) stateOf(ctx context.Context, p Path) (state, error) {
	if p.isLocal() {
		return regularFileState(p.Key)
	}
	o, err := s.head(ctx, p)
	if err != nil {
		return state{}, err
	}
	return objectState(o.Entry), nil
}

// unchangedIn reports whether a later state shows no change.
func (s state) unchangedIn(later state) bool {
	// Deleting another name of a file changes its ctime too.
	if !s.hardLinked && !s.changed.Equal(later.changed) {
		return false
	}
	return s.id == later.id && s.etag == later.etag && s.size == later.size && s.modified.Equal(later.modified)
}
