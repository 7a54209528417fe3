package mc

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// partSuffix is the suffix of a file that is still being downloaded.
const partSuffix = ".part.minio"

// resolve returns the absolute path of a name without symbolic links. The end of the path does not
// have to exist.
func resolve(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(name)
	if !errors.Is(err, fs.ErrNotExist) {
		return resolved, err
	}
	if _, err := os.Lstat(name); err == nil {
		return "", fmt.Errorf("`%s` is a broken symbolic link", name)
	}
	return resolveParent(name)
}

// resolveParent is like resolve, but does not follow a symbolic link in the last element of the
// path.
func resolveParent(name string) (string, error) {
	dir, err := resolve(filepath.Dir(name))
	return filepath.Join(dir, filepath.Base(name)), err
}

// confinedPath is a path inside a directory. Writes go through os.Root, so that they stay inside
// the directory even if a symbolic link is added after the check.
type confinedPath struct{ folder, rel string }

// confine checks that a file or directory can be written at name without leaving folder. Keys with
// ".." and symbolic links to directories can lead outside. A symbolic link at the file's own name
// cannot, because it is replaced and not followed.
func confine(folder, name string, directory bool) (c confinedPath, err error) {
	if c.folder, err = resolve(folder); err != nil {
		return c, err
	}
	locate := resolveParent
	if directory {
		locate = resolve
	}
	resolved, err := locate(name)
	if err != nil {
		return c, err
	}
	if c.rel, err = filepath.Rel(c.folder, resolved); err != nil || !filepath.IsLocal(c.rel) || c.rel == "." && !directory {
		return c, fmt.Errorf("it would be written to `%s`, which is not inside the target folder `%s`", resolved, folder)
	}
	st, err := os.Lstat(resolved)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return c, nil
	case err == nil && st.IsDir() != directory:
		err = fmt.Errorf("a file and a folder cannot both have the name `%s`; remove one of them", name)
	}
	return c, err
}

func (c confinedPath) open() (*os.Root, error) {
	if err := os.MkdirAll(c.folder, 0o777); err != nil {
		return nil, err
	}
	return os.OpenRoot(c.folder)
}

func (c confinedPath) mkdir() error {
	root, err := c.open()
	if err != nil {
		return err
	}
	defer root.Close()
	return root.MkdirAll(c.rel, 0o777)
}

// write replaces the file once the new content is complete. attrs may be nil.
func (c confinedPath) write(body io.Reader, attrs fileAttrs) error {
	root, err := c.open()
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.MkdirAll(filepath.Dir(c.rel), 0o777); err != nil {
		return err
	}
	part := filepath.Join(filepath.Dir(c.rel), rand.Text()+partSuffix)
	f, err := root.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, body)
	if err = errors.Join(err, f.Close()); err == nil {
		err = attrs.apply(root, part)
	}
	if err == nil {
		err = root.Rename(part, c.rel)
	}
	if err != nil {
		_ = root.Remove(part) // Report the first error, not this one.
	}
	return err
}

// writeFile writes a file that the user named. It may be a device or a pipe, such as /dev/stdout.
func writeFile(name string, body io.Reader, attrs fileAttrs) error {
	if st, err := os.Stat(name); err == nil && !st.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, body)
		return errors.Join(err, f.Close())
	}
	return confinedPath{filepath.Dir(name), filepath.Base(name)}.write(body, attrs)
}
