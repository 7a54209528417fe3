package objectcmd

import (
	"crypto/rand"
	"errors"
	"os"
	"path"
	"regexp"

	"golang.org/x/sys/unix"
)

// PartSuffix is the suffix of a file that is still being downloaded.
const PartSuffix = ".part.minio"

// partialName matches only the names of newPartialName, so that a user's files are not mistaken.
var partialName = regexp.MustCompile(`^[A-Z2-7]{26}` + regexp.QuoteMeta(PartSuffix) + `$`)

var errPartial = errors.New("skipped: it is an unfinished download; to copy it anyway, rename it")

func newPartialName() string { return rand.Text()[:26] + PartSuffix }

func (p Path) isPartial() bool { return p.isLocal() && partialName.MatchString(path.Base(p.Key)) }

// lockPartial marks a partial file as in use until release is called, even if f is closed earlier.
// It ignores errors: on a file system without locks, no partial file counts as abandoned.
func lockPartial(f *os.File) (release func()) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return func() {}
	}
	_ = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
	return func() { _ = unix.Close(fd) }
}

// removeAbandoned removes the partial file of a download that was killed. It reports false if a
// download is still writing it, or if that cannot be told.
func removeAbandoned(e entry) (bool, error) {
	f, err := os.OpenFile(e.Key, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if locked := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil; !locked {
		return false, nil
	}
	// Earlier releases take no lock.
	err = removeUnchangedFile(&Result{Source: e.Path, content: e.Path, seen: e.state})
	return err == nil, err
}
