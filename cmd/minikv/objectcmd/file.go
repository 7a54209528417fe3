package objectcmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Resolve returns the absolute path of a name without symbolic links. The end of the path does not
// have to exist.
func Resolve(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(name)
	if !errors.Is(err, fs.ErrNotExist) {
		return resolved, err
	}
	// A concurrent download may have created a directory of this name by now.
	if st, err := os.Lstat(name); err == nil && st.Mode()&fs.ModeSymlink != 0 {
		return "", fmt.Errorf("`%s` is a broken symbolic link", name)
	}
	return ResolveParent(name)
}

// ResolveParent is like Resolve, but does not follow a symbolic link in the last element of the
// path.
func ResolveParent(name string) (string, error) {
	dir, err := Resolve(filepath.Dir(name))
	return filepath.Join(dir, filepath.Base(name)), err
}

// ConfinedPath is a path inside a directory. Writes go through os.Root, so that they stay inside
// the directory even if a symbolic link is added after the check.
type ConfinedPath struct{ folder, rel string }

// Confine checks that a file or directory can be written at name without leaving folder. Keys with
// ".." and symbolic links to directories can lead outside. A symbolic link at the file's own name
// cannot, because it is replaced and not followed.
func Confine(folder, name string, directory bool) (c ConfinedPath, err error) {
	if c.folder, err = Resolve(folder); err != nil {
		return c, err
	}
	locate := ResolveParent
	if directory {
		locate = Resolve
	}
	resolved, err := locate(name)
	if err != nil {
		return c, err
	}
	c.rel, err = filepath.Rel(c.folder, resolved)
	replacesFolder := c.rel == "." && !directory
	if err != nil || !filepath.IsLocal(c.rel) || replacesFolder {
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

func (c ConfinedPath) open() (*os.Root, error) {
	if err := os.MkdirAll(c.folder, 0o777); err != nil {
		return nil, err
	}
	return os.OpenRoot(c.folder)
}

// Mkdir creates the directory and its parents.
func (c ConfinedPath) Mkdir() error {
	root, err := c.open()
	if err != nil {
		return err
	}
	defer root.Close()
	return root.MkdirAll(c.rel, 0o777)
}

// Finisher sets the attributes of a complete file in root, before the file gets its final name.
type Finisher func(root *os.Root, name string) error

// Write replaces the file once the new content is complete. finish may be nil.
func (c ConfinedPath) Write(body io.Reader, finish Finisher) error {
	return c.write(body, func(root *os.Root, part string) error {
		if finish != nil {
			if err := finish(root, part); err != nil {
				return err
			}
		}
		return root.Rename(part, c.rel)
	})
}

// write stores body in a partial file, which publish must rename. A file that is replaced keeps its
// permissions, so that a private one is never readable by others, not even while it is written.
func (c ConfinedPath) write(body io.Reader, publish func(root *os.Root, part string) error) (err error) {
	root, err := c.open()
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.MkdirAll(filepath.Dir(c.rel), 0o777); err != nil {
		return err
	}
	perm := fs.FileMode(0o666)
	old, err := os.Stat(filepath.Join(c.folder, c.rel))
	replaces := err == nil && old.Mode().IsRegular()
	if replaces {
		perm = old.Mode().Perm()
	}
	part := filepath.Join(filepath.Dir(c.rel), newPartialName())
	f, err := root.OpenFile(part, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return err
	}
	defer lockPartial(f)()
	defer func() {
		if err != nil {
			_ = root.Remove(part) // Report the first error, not this one.
		}
	}()
	_, err = io.Copy(f, body)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if replaces { // The umask may have removed some permissions.
		if err := root.Chmod(part, perm); err != nil {
			return err
		}
	}
	return publish(root, part)
}

// WriteFile writes a file that the user named. It may be a device or a pipe, such as /dev/stdout.
func WriteFile(name string, body io.Reader, finish Finisher) error {
	if st, err := os.Stat(name); err == nil && !st.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = io.Copy(f, body)
		return errors.Join(err, f.Close())
	}
	return ConfinedPath{filepath.Dir(name), filepath.Base(name)}.Write(body, finish)
}
