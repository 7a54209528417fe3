package transfer

// This file implements propertyStore for Folder. The properties of an object are in its sidecar
// file, and the settings of a bucket are in its manifest.

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

func (f *Folder) inspect(ctx context.Context, bucket string, e Entry) (*Object, error) {
	return f.Stat(ctx, bucket, e.Key)
}

func (f *Folder) update(_ context.Context, _ string, prop *property, dst, src *Object) error {
	prop.object.assign(dst, src)
	return sidecarOf(dst).save(dst.file)
}

func (f *Folder) setting(_ context.Context, bucket string, prop *property) (string, error) {
	a, err := f.readManifest(f.dir(bucket))
	if a == nil {
		return "", err
	}
	return a.Settings[prop.name], nil
}

func (f *Folder) configure(_ context.Context, bucket string, prop *property, text string) error {
	return f.updateManifest(bucket, func(a *manifest) {
		if a.Settings == nil {
			a.Settings = map[string]string{}
		}
		a.Settings[prop.name] = text
		if text == "" {
			delete(a.Settings, prop.name)
		}
	})
}

func (f *Folder) loadRecord(_ context.Context, bucket string) ([]byte, error) {
	a, err := f.readManifest(f.dir(bucket))
	if a == nil {
		return nil, err
	}
	return a.Record, nil
}

func (f *Folder) saveRecord(_ context.Context, bucket string, text []byte) error {
	return f.updateManifest(bucket, func(a *manifest) { a.Record = text })
}

func (f *Folder) updateManifest(bucket string, change func(*manifest)) error {
	a, err := f.readManifest(f.dir(bucket))
	if err != nil {
		return err
	}
	if a == nil {
		a = &manifest{Format: exportFormat, Bucket: bucket}
	}
	change(a)
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(f.dir(bucket), manifestName), append(text, '\n'))
}

// absolutePath returns the absolute path of a bucket's directory, with symbolic links resolved, so
// that different spellings give the same path.
func (f *Folder) absolutePath(bucket string) string {
	path, err := filepath.Abs(f.dir(bucket))
	if err != nil {
		return f.dir(bucket)
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return path
}

// replaceFile writes a file atomically and durably.
func replaceFile(name string, text []byte) error {
	temp, err := createTemp(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name()) // This fails harmlessly after the rename.
	_, err = temp.Write(text)
	if err != nil {
		return errors.Join(err, temp.Close())
	}
	if err := errors.Join(temp.Sync(), temp.Close()); err != nil {
		return err
	}
	if err := os.Rename(temp.Name(), name); err != nil {
		return err
	}
	return syncDir(filepath.Dir(name))
}

func createTemp(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, tempPrefix+rand.Text()), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	if err = dir.Sync(); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil // Some network file systems cannot sync directories.
	}
	return errors.Join(err, dir.Close())
}

// checkFile returns an error if o is a damaged exported file. It reads the file's data only if
// Options.Verify is set.
func (r *run) checkFile(o *Object) error {
	if o.damage != nil || !r.Verify {
		return o.damage
	}
	return verifyFile(o)
}

// verifyFile compares an exported file with the ETag that export computed from its bytes.
func verifyFile(o *Object) error {
	if o.file == "" || o.ETag == "" {
		return nil
	}
	file, err := os.Open(o.file)
	if err != nil {
		return err
	}
	defer file.Close()
	etag, err := copyBody(context.Background(), io.Discard, o, func(from, length int64) (io.ReadCloser, error) {
		return io.NopCloser(io.NewSectionReader(file, from, length)), nil
	})
	if err == nil && etag != o.ETag {
		err = damagedFileError(o.file, fmt.Sprintf("its bytes have the ETag %s, and export wrote %s", etag, o.ETag))
	}
	return err
}

func damagedFileError(file, how string) error {
	return fmt.Errorf("the file %s is damaged: %s; delete it and export it again", file, how)
}
