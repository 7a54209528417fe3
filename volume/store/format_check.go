package store

import (
	"os"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// fileMagics are those of the files of a volume that there is one of.
var fileMagics = map[string]string{
	volumeName: segment.MagicVolume, indexName: segment.MagicIndex, filterName: segment.MagicFilter,
	cleanName: segment.MagicClean, scrubName: segment.MagicScrub,
}

// checkFormats refuses a volume with errs.Unsupported when a newer minikv wrote any of its files,
// before anything is changed: the newer one then goes on where it was. Segments tell by themselves
// when they are opened. Every other fault is left to whoever needs the file.
func checkFormats(fs vfs.FS, dir string, names []string) error {
	for _, name := range names {
		magic := fileMagics[name]
		if strings.HasSuffix(name, lostSuffix) {
			magic = segment.MagicLost
		}
		if magic == "" {
			continue
		}
		path := fs.PathJoin(dir, name)
		f, err := vfs.OpenFile(fs, path, os.O_RDONLY, 0)
		if err != nil {
			continue
		}
		b := make([]byte, segment.PreambleLen)
		n, _ := f.ReadAt(b, 0)
		f.Close()
		if err := segment.CheckPreamble(b[:n], magic, path); errs.Is(err, errs.Unsupported) {
			return err
		}
	}
	return nil
}
