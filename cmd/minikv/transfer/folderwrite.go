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

// Write writes a file, which appears under its name when it is whole.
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
	defer os.Remove(temp.Name()) // fails after the rename, as it should
	etag, err := copyBody(ctx, temp, o, read)
	if err == nil && o.Odd { // the ETag does not vouch for the bytes
		err = o.verifyChecksums(temp)
	}
	if err == nil {
		err = os.Chtimes(temp.Name(), o.originalTime(), o.originalTime())
	}
	if err = errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return "", err
	}
	if !o.Odd && etag != o.ETag {
		return "", errLayout
	}
	d := sidecarOf(o)
	d.Modified, d.ETag, d.Metadata = o.originalTime(), etag, markedMetadata(o)
	d.Metadata[markName] = o.mark                    // a file has room for it, however much metadata there is
	if st, err := os.Stat(temp.Name()); err == nil { // file systems round times
		d.Modified = st.ModTime()
	}
	name, err := f.pathOf(bucket, o.Key)
	if err != nil {
		return "", err
	}
	for range 2 { // a folder may take the name meanwhile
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

// copyBody writes the bytes and gives the ETag that they have in these parts.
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

// makeDir makes the folders above a key's file.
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
			err := os.Mkdir(path, 0o777)
			if errors.Is(err, syscall.EEXIST) && !isDir(path) {
				path += dirSuffix
				err = os.Mkdir(path, 0o777)
			}
			if err == nil {
				err = syncDir(filepath.Dir(path))
			}
			if err != nil && !errors.Is(err, syscall.EEXIST) {
				return "", err
			}
		}
	}
	return path, nil
}

// Remove deletes a file and what is known of it.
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
