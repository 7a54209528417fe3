package consensus

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

// A database's directory is sent as a tar stream. It has the files in sorted order, followed by a
// file "CRC32C" with 8 hexadecimal digits, the checksum of the names and contents of the other
// files. Pebble's directories have no subdirectories. The stream's length follows from the file
// sizes alone, since every header is one plain USTAR block.
const (
	tarBlock     = 512
	tarSumName   = "CRC32C"
	tarSumLen    = 8
	tarNameMax   = 100
	tarFilesMax  = 1 << 20
	tarFileMax   = 8<<30 - 1 // the largest file size that a USTAR header can hold
	tarCopyBytes = 256 << 10
)

// dirFiles returns the sorted names of the files in dir.
func dirFiles(fs vfs.FS, dir string) ([]string, error) {
	names, err := vfs.ListOwn(fs, dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

func tarSize(fs vfs.FS, dir string) (int64, error) {
	names, err := dirFiles(fs, dir)
	if err != nil {
		return 0, err
	}
	pad := func(n int64) int64 { return tarBlock + (n+tarBlock-1)/tarBlock*tarBlock }
	total := pad(tarSumLen) + 2*tarBlock
	for _, name := range names {
		st, err := fs.Stat(fs.PathJoin(dir, name))
		if err != nil {
			return 0, err
		}
		if len(name) > tarNameMax || st.Size() > tarFileMax || st.IsDir() {
			return 0, errs.E("consensus.tarSize", errs.LimitExceeded, "%s cannot be included in a snapshot", name)
		}
		total += pad(st.Size())
	}
	return total, nil
}

// tarDir returns dir as a tar stream. Closing the reader ends the goroutine that reads the files.
// If consume is set, each file is removed once it is in the stream, which makes room for its copy.
func tarDir(fs vfs.FS, dir string, consume bool) (io.ReadCloser, error) {
	names, err := dirFiles(fs, dir)
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.CloseWithError(writeTar(fs, dir, names, consume, w))
	}()
	return &tarReader{r, done}, nil
}

type tarReader struct {
	*io.PipeReader
	done chan struct{}
}

func (r *tarReader) Close() error {
	err := r.PipeReader.Close()
	<-r.done
	return err
}

func writeTar(fs vfs.FS, dir string, names []string, consume bool, w io.Writer) error {
	t := tar.NewWriter(w)
	sum := crc32c.New()
	buf := make([]byte, tarCopyBytes)
	for _, name := range names {
		if err := tarFile(fs, dir, name, t, sum, buf); err != nil {
			return err
		}
		if consume {
			_ = fs.Remove(fs.PathJoin(dir, name)) // the caller removes the whole directory later
		}
	}
	if err := t.WriteHeader(tarHeader(tarSumName, tarSumLen)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(t, "%08x", sum.Sum32()); err != nil {
		return err
	}
	return t.Close()
}

func tarHeader(name string, size int64) *tar.Header {
	return &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o600, Format: tar.FormatUSTAR}
}

func tarFile(fs vfs.FS, dir, name string, t *tar.Writer, sum io.Writer, buf []byte) error {
	f, err := fs.Open(fs.PathJoin(dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	if err := t.WriteHeader(tarHeader(name, st.Size())); err != nil {
		return err
	}
	io.WriteString(sum, name)
	_, err = io.CopyBuffer(struct{ io.Writer }{io.MultiWriter(t, sum)}, io.NewSectionReader(f, 0, st.Size()), buf)
	return err
}

// untar extracts the tar stream that is written to it into a new directory. The files are synced
// when Close returns nil.
type untar struct {
	w    *io.PipeWriter
	done chan struct{}
	err  error // valid once done is closed
}

func newUntar(fs vfs.FS, dir string) *untar {
	r, w := io.Pipe()
	u := &untar{w: w, done: make(chan struct{})}
	go func() {
		defer close(u.done)
		u.err = readTar(fs, dir, r)
		r.CloseWithError(u.err) // so that Write returns the error
	}()
	return u
}

func (u *untar) Write(p []byte) (int, error) { return u.w.Write(p) }

// Close ends the stream, and returns an error if it was incomplete or could not be extracted.
func (u *untar) Close() error {
	u.w.Close()
	<-u.done
	return u.err
}

// Abort ends the extraction, whether or not the stream is complete.
func (u *untar) Abort() {
	u.w.CloseWithError(errs.E("consensus.untar", errs.Canceled, "the snapshot was aborted"))
	<-u.done
}

// readTar extracts a tar stream into dir, which must not exist, and reads the stream to its end. It
// syncs the directory and its files. The caller must sync the parent directory.
//
// It returns errs.StorageFull instead of filling the disk. If r has a method Size that knows its
// length, that happens before anything is written.
func readTar(fs vfs.FS, dir string, r io.Reader) error {
	const op = "consensus.readTar"
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if sized, ok := r.(interface{ Size() int64 }); ok && sized.Size() > 0 {
		if err := space.CheckCopy(fs, dir, sized.Size()); err != nil {
			return err
		}
	}
	written := int64(0)
	sum := crc32c.New()
	t := tar.NewReader(r)
	buf := make([]byte, tarCopyBytes)
	for range tarFilesMax {
		h, err := t.Next()
		if err == io.EOF || err == io.ErrUnexpectedEOF || err == tar.ErrHeader {
			return errs.WrapKind(op, errs.Corrupt, notEOF(err))
		}
		// An I/O error of the source, which may be a local file, does not mean that the snapshot is
		// corrupt.
		if err != nil {
			return errs.Wrap(op, err)
		}
		if h.Name == tarSumName {
			if err := checkTarSum(t, sum.Sum32()); err != nil {
				return err
			}
			if _, err := io.Copy(io.Discard, r); err != nil {
				return err
			}
			return vfs.SyncDir(fs, dir)
		}
		if h.Typeflag != tar.TypeReg || h.Name == "" || strings.ContainsAny(h.Name, `/\`) || h.Name[0] == '.' {
			return errs.E(op, errs.Corrupt, "a snapshot holds %q", h.Name)
		}
		if cause, full := errors.AsType[space.NoRoom](space.CheckCopy(fs, dir, h.Size)); full {
			// The message is about the whole copy, and the disk as it is once the caller has removed dir.
			rest, _ := io.Copy(io.Discard, r) // after an error, the amount is a lower bound
			cause.Needed += written + max(0, rest-h.Size)
			cause.Free += written
			return errs.WrapKind(op, errs.StorageFull, cause)
		}
		written += h.Size
		io.WriteString(sum, h.Name)
		if err := untarFile(fs, fs.PathJoin(dir, h.Name), io.TeeReader(t, sum), buf); err != nil {
			return err
		}
	}
	return errs.E(op, errs.Corrupt, "a snapshot holds more than %d files", tarFilesMax)
}

func notEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

func checkTarSum(t io.Reader, sum uint32) error {
	b, err := io.ReadAll(io.LimitReader(t, tarSumLen+1))
	if err != nil {
		return err
	}
	if want := fmt.Sprintf("%08x", sum); string(b) != want {
		return errs.E("consensus.readTar", errs.Corrupt, "a snapshot has CRC32C %s, not %q", want, b)
	}
	return nil
}

func untarFile(fs vfs.FS, name string, r io.Reader, buf []byte) error {
	f, err := vfs.OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{io.NewOffsetWriter(f, 0)}, struct{ io.Reader }{r}, buf)
	if err != nil {
		return cmp.Or(err, f.Close())
	}
	return cmp.Or(f.Sync(), f.Close())
}
