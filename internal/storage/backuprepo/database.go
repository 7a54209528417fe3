package backuprepo

import (
	"cmp"
	"context"
	"io"
	"os"
	"strings"

	"golang.org/x/sync/errgroup"

	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

// pieceBytes is the size of the pieces of a database file. A piece is processed in memory.
const pieceBytes = 4 << 20

// AddFile adds a file of the metadata database to the backup.
func (w *Writer) AddFile(ctx context.Context, name string, size int64, content io.ReaderAt) error {
	f := DatabaseFile{Name: name}
	buffer := make([]byte, min(size, pieceBytes))
	for offset := int64(0); offset < size; offset += pieceBytes {
		plain := buffer[:min(size-offset, pieceBytes)]
		if n, err := content.ReadAt(plain, offset); n < len(plain) {
			return err
		}
		piece, err := w.share(ctx, metadataFolder, plain)
		if err != nil {
			return err
		}
		f.Pieces = append(f.Pieces, piece)
	}
	w.database = append(w.database, f)
	return nil
}

// ExtractDatabase writes the metadata database of a backup to the new directory dir, without
// syncing it. It returns errs.Corrupt if a piece is missing or damaged, and errs.StorageFull if
// the database does not fit.
func (r *Repository) ExtractDatabase(ctx context.Context, m *Manifest, fs vfs.FS, dir string) error {
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := r.checkRoom(ctx, m, fs, dir); err != nil {
		return err
	}
	files, ctx := errgroup.WithContext(ctx)
	files.SetLimit(workers)
	for _, f := range m.Database {
		files.Go(func() error {
			if f.Name == "" || f.Name[0] == '.' || strings.ContainsAny(f.Name, `/\`) {
				return errDamaged(m.Manifest.Name)
			}
			out, err := vfs.OpenFile(fs, fs.PathJoin(dir, f.Name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}
			return cmp.Or(r.copyPieces(ctx, io.NewOffsetWriter(out, 0), f.Pieces), out.Close())
		})
	}
	return files.Wait()
}

// checkRoom returns an error unless the database of a backup fits into dir.
func (r *Repository) checkRoom(ctx context.Context, m *Manifest, fs vfs.FS, dir string) error {
	size := int64(0)
	for _, f := range m.Database {
		size += int64(len(f.Pieces)) * pieceBytes
	}
	if space.CheckCopy(fs, dir, size) == nil {
		return nil
	}
	size, err := r.DatabaseSize(ctx, m)
	if err != nil {
		return err
	}
	return space.CheckCopy(fs, dir, size)
}

// DatabaseSize returns the size of a backup's database. A manifest has only the compressed sizes,
// so it reads the last piece of each file.
func (r *Repository) DatabaseSize(ctx context.Context, m *Manifest) (size int64, err error) {
	for _, f := range m.Database {
		if len(f.Pieces) == 0 {
			continue
		}
		last, err := r.readAnyPiece(ctx, f.Pieces[len(f.Pieces)-1])
		if err != nil {
			return 0, err
		}
		size += int64(len(f.Pieces)-1)*pieceBytes + int64(len(last))
	}
	return size, nil
}

// CheckDatabase is like ExtractDatabase, but writes nothing.
func (r *Repository) CheckDatabase(ctx context.Context, m *Manifest) error {
	files, ctx := errgroup.WithContext(ctx)
	files.SetLimit(workers)
	for _, f := range m.Database {
		files.Go(func() error { return r.copyPieces(ctx, io.Discard, f.Pieces) })
	}
	return files.Wait()
}

func (r *Repository) copyPieces(ctx context.Context, to io.Writer, pieces []File) error {
	for _, piece := range pieces {
		plain, err := r.readAnyPiece(ctx, piece)
		if err != nil {
			return err
		}
		if _, err := to.Write(plain); err != nil {
			return err
		}
	}
	return nil
}
