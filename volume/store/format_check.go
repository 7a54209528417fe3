package store

import (
	"os"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// fileMagics maps the names of a volume's fixed files to their magic numbers.
var fileMagics = map[string]string{
	volumeName: segment.MagicVolume, indexName: segment.MagicIndex, filterName: segment.MagicFilter,
	cleanName: segment.MagicClean, scrubName: segment.MagicScrub,
}

// checkFormats returns errs.Unsupported if a newer release wrote any of the volume's files. It runs
// before Open changes anything, so that the newer release can still continue where it stopped.
// Segments are checked when they are opened. All other errors are left to the code that uses the
// file.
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
