package objectcmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"unicode/utf8"

	"minikv/internal/client/s3client"
)

// entry is a file or an object, as it was when it was listed.
type entry struct {
	Path
	state
	name     string // relative to the folder that was listed
	excluded bool
	err      error // the reason why it cannot be copied
}

// These errors describe entries of a directory that have no contents to copy.
var (
	errDirectoryLink = errors.New("skipped: it is a symbolic link to a directory; copy it as a source of its own")
	errSpecialFile   = errors.New("skipped: it is not a regular file")
)

// walk calls do for the objects in a folder, or for the files below a directory.
func (s *Store) walk(ctx context.Context, top Path, filter Filter, do func(entry) error) error {
	if top.isLocal() {
		return walkDirectory(ctx, top, filter, do)
	}
	top = top.folder()
	return s.List(ctx, top, Scope{Recursive: true}, func(e s3client.Entry) error {
		name := e.Key[len(top.Key):]
		return do(entry{Path: Path{Bucket: top.Bucket, Key: e.Key}, state: objectState(e), name: name, excluded: filter.excludes(name)})
	})
}

// walkDirectory follows symbolic links to files. It does not follow links to directories, because
// they can form loops or lead to unrelated trees. A directory is an entry only if it is unreadable.
func walkDirectory(ctx context.Context, top Path, filter Filter, do func(entry) error) error {
	st, err := os.Stat(top.Key)
	if err != nil {
		return err
	}
	if !st.IsDir() {
		return usagef("%q is not a directory; leave out --recursive", top)
	}
	return fs.WalkDir(os.DirFS(top.Key), ".", func(name string, d fs.DirEntry, unreadable error) error {
		if unreadable == nil && d.IsDir() {
			if name == "." {
				return nil
			}
			if filter.excludesAllIn(name) {
				return fs.SkipDir
			}
			return ctx.Err()
		}
		e := entry{Path: Path{Key: top.folder().Key + name}, name: name, err: unreadable}
		if unreadable == nil {
			e.state, e.err = regularFileState(e.Key)
			e.excluded = filter.excludes(name) || (e.err != nil && filter.excludesAllIn(name))
		}
		if !utf8.ValidString(name) {
			e.err = errors.New("skipped: a key must be UTF-8; rename it")
		}
		return do(e)
	})
}

// lookUp describes a source that the user named. A stream, a pipe or a device has the size 0.
func (s *Store) lookUp(ctx context.Context, p Path) entry {
	e := entry{Path: p, name: path.Base(p.Key)}
	switch {
	case p == Stream:
	case p.isPartial():
		e.err = errPartial
	case p.isLocal():
		e.state, e.err = regularFileState(p.Key)
		if errors.Is(e.err, errDirectoryLink) {
			e.err = usagef("it is a directory; add --recursive")
		}
		if errors.Is(e.err, errSpecialFile) {
			e.err = nil
		}
	case p.isFolder():
		e.err = errFolder
	default:
		e.state, e.err = s.stateOf(ctx, p)
	}
	return e
}
