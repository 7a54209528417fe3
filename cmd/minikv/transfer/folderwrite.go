package transfer

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Write stores an object as a file with a sidecar. The file gets its final name only when it is
// complete.
func (f *Folder) Write(ctx context.Context, bucket string, o *Object, old *Entry, read Reader) (string, error) {
	current, err := f.Stat(ctx, bucket, o.Key)
	switch {
	case errors.Is(err, errNotFound) && old == nil:
	case err != nil:
		return "", err
	case old == nil || current.ETag != old.ETag || !current.Modified.Equal(old.Modified):
		return "", errChanged
	}
	dir, err := f.makeDir(bucket, o.Key)
	if err != nil {
		return "", err
	}
	temp, err := createTemp(dir)
	if err != nil {
		return "", err
	}
	defer os.Remove(temp.Name()) // This fails harmlessly after the rename.
	etag, err := fillFile(ctx, temp, o, read)
	if err = errors.Join(err, temp.Close()); err != nil {
		return "", err
	}
	if !o.Odd && etag != o.ETag {
		return "", errLayout
	}
	d := sidecarOf(o)
	d.Modified = o.originalTime()
	d.ETag = etag
	d.Metadata = markedMetadata(o)
	// A sidecar has no size limit, so the mark is stored even if it exceeds metadataMax.
	d.Metadata[markName] = o.mark
	if st, err := os.Stat(temp.Name()); err == nil { // Record the time as the file system has rounded it.
		d.Modified = st.ModTime()
	}
	name, err := f.pathOf(bucket, o.Key)
	if err != nil {
		return "", err
	}
	// A directory may have taken the name concurrently. The second attempt then uses fileSuffix.
	for range 2 {
		if err = d.save(name); err != nil {
			return "", err
		}
		if err = os.Rename(temp.Name(), name); err == nil || !isDir(name) {
			break
		}
		_ = os.Remove(name + metaSuffix)
		name += fileSuffix
	}
	return etag, errors.Join(err, syncDir(dir))
}

// copyBody copies the data of an object to w, and returns the ETag that the data has when it is
// split into o.Parts.
func copyBody(ctx context.Context, w io.Writer, o *Object, read Reader) (string, error) {
	parts := o.Parts
	if len(parts) == 0 {
		parts = []int64{o.Size}
	}
	var etags []string
	from := int64(0)
	for _, length := range parts {
		h := md5.New()
		body := &resumingReader{ctx: ctx, open: read, from: from, left: length}
		_, err := io.Copy(io.MultiWriter(w, h), body)
		if err = errors.Join(err, body.Close()); err != nil {
			return "", err
		}
		etags = append(etags, hex.EncodeToString(h.Sum(nil)))
		from += length
	}
	if len(o.Parts) == 0 {
		return etags[0], nil
	}
	return multipartETag(etags), nil
}

// fillFile gives a new file the bytes and the time of an object, and syncs it. It returns the ETag
// of the bytes.
func fillFile(ctx context.Context, file *os.File, o *Object, read Reader) (string, error) {
	etag, err := copyBody(ctx, file, o, read)
	if err != nil {
		return "", err
	}
	if o.Odd { // The ETag cannot verify the bytes, so the checksums have to.
		if err := o.verifyChecksums(file); err != nil {
			return "", err
		}
	}
	if err := os.Chtimes(file.Name(), o.originalTime(), o.originalTime()); err != nil {
		return "", err
	}
	return etag, file.Sync()
}

// makeDir creates the parent directories of a key's file, and returns the innermost one.
func (f *Folder) makeDir(bucket, key string) (string, error) {
	path := f.dir(bucket)
	parts := strings.Split(key, "/")
	for i, part := range parts {
		names := escapeName(part)
		if i == len(parts)-1 {
			names = names[:len(names)-1]
		}
		for _, name := range names {
			path = filepath.Join(path, name)
			if isDir(path + dirSuffix) {
				path += dirSuffix
				continue
			}
			err := os.Mkdir(path, 0o700)
			if errors.Is(err, syscall.EEXIST) && !isDir(path) { // A file has taken the name.
				path += dirSuffix
				err = os.Mkdir(path, 0o700)
			}
			if errors.Is(err, syscall.EEXIST) {
				continue
			}
			if err != nil {
				return "", err
			}
			if err := syncDir(filepath.Dir(path)); err != nil {
				return "", err
			}
		}
	}
	return path, nil
}

// Remove deletes the file of a key and its sidecar.
func (f *Folder) Remove(_ context.Context, bucket string, old Entry) error {
	name, err := f.pathOf(bucket, old.Key)
	if err != nil {
		return err
	}
	if err := os.Remove(name); err != nil {
		return err
	}
	if err := os.Remove(name + metaSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syncDir(filepath.Dir(name))
}
