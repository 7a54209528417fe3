package disks

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// fileBytesMax is the maximum size of the files that are kept on every disk (Options.Files).
const fileBytesMax = 64 << 10

// ReadFile returns the content of one of Options.Files, or nil if no disk has it.
func (s *Set) ReadFile(name string) ([]byte, error) {
	s.mu.Lock()
	content := s.files[name]
	s.mu.Unlock()
	if content != nil {
		return content, nil
	}
	s.joining.Lock()
	defer s.joining.Unlock()
	return s.distribute(name)
}

// WriteFile creates one of Options.Files on every disk in use. An absent disk gets the file when it
// comes back.
func (s *Set) WriteFile(name string, content []byte) error {
	if err := s.writePostponed(); err != nil {
		return err
	}
	s.joining.Lock()
	defer s.joining.Unlock()
	return s.writeToAll(name, content)
}

// ForgetFile calls remove, which deletes one of Options.Files from the disks, and keeps the Set
// from copying it to them again.
func (s *Set) ForgetFile(name string, remove func() error) error {
	s.joining.Lock()
	defer s.joining.Unlock()
	s.mu.Lock()
	delete(s.files, name)
	s.mu.Unlock()
	return remove()
}

// protectFiles calls Options.ProtectFiles for disks. It ignores a disk that fails meanwhile, which
// is taken out of use.
func (s *Set) protectFiles(disks ...*Disk) error {
	if s.opt.ProtectFiles == nil {
		return nil
	}
	var refusals []error
	for _, d := range disks {
		if err := s.opt.ProtectFiles(d.FS, d.Path); err != nil && d.FS.Err() == nil {
			refusals = append(refusals, err)
		}
	}
	return errors.Join(refusals...)
}

// distributeFiles copies each of Options.Files to the disks that lack it. It ignores unusable
// files, which ReadFile reports later. The caller must hold s.joining.
func (s *Set) distributeFiles() error {
	for _, name := range slices.Sorted(maps.Keys(s.opt.Files)) {
		if content, err := s.distribute(name); content != nil && err != nil {
			return err
		}
	}
	return nil
}

// distribute finds the version of a file that most voting disks have, and writes it to the other
// disks. Non-voting disks only break ties, because they may have a version that was never used. If
// a tie remains, distribute changes nothing and returns an error.
func (s *Set) distribute(name string) (content []byte, problem error) {
	votes, most := map[string]int{}, 0
	for _, d := range s.InUse() {
		b, err := s.readChecked(d, name)
		if err != nil {
			if !vfs.IsNotExist(err) && d.FS.Err() == nil {
				problem = cmp.Or(problem, err)
			}
			continue
		}
		votes[string(b)]++
		if s.Record().entry(d.ID).Sound {
			votes[string(b)] += DisksMax
		}
		if votes[string(b)] > most {
			content, most = b, votes[string(b)]
		}
	}
	if content == nil {
		return nil, problem
	}
	for other, n := range votes {
		if n == most && other != string(content) {
			return nil, errs.E("", errs.Conflict, "%s differs between the disks, and no version is on most of them: copy the right one to every disk", name)
		}
	}
	return content, s.writeToAll(name, content)
}

// readChecked reads one of Options.Files from a disk, and runs the check of that file.
func (s *Set) readChecked(d *Disk, name string) ([]byte, error) {
	b, err := vfs.ReadFile(d.FS, d.name(name), fileBytesMax)
	if err != nil {
		return nil, err
	}
	return b, s.opt.Files[name](d.FS, d.Path)
}

// writeToAll writes a file to all disks in use. It returns an error unless at least two disks, or
// the only one, have the file afterward.
func (s *Set) writeToAll(name string, content []byte) error {
	disks := s.InUse()
	var failures []error
	for _, d := range disks {
		if err := s.put(d, name, content); err != nil {
			s.opt.Logf("cannot write %s: %v", d.name(name), err)
			failures = append(failures, err)
		}
	}
	if have := len(disks) - len(failures); have == 0 || have < min(2, len(s.InUse())) {
		return errs.E("", errs.Unavailable, "%s is on %d of %d disks: %v", name, have, len(disks), errors.Join(failures...))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[name] = content
	return nil
}

// put writes a file to one disk. An existing file with different content is kept under another
// name, because it may hold a key.
func (s *Set) put(d *Disk, name string, content []byte) error {
	old, err := vfs.ReadFile(d.FS, d.name(name), fileBytesMax)
	if err == nil && bytes.Equal(old, content) {
		return nil
	}
	if !vfs.IsNotExist(err) {
		aside := d.name(name + ".other-" + newID(2))
		if err := d.FS.Rename(d.name(name), aside); err != nil {
			return err
		}
		s.opt.Logf("%s differed from the file on the other disks, and was moved to %s", d.name(name), aside)
	}
	return vfs.AtomicWriteFile(d.FS, d.name(name), content, 0o600)
}

// copyFilesTo writes all of Options.Files to a disk that joins the Set. The caller must hold
// s.joining.
func (s *Set) copyFilesTo(d *Disk) error {
	s.mu.Lock()
	files := maps.Clone(s.files)
	s.mu.Unlock()
	for name, content := range files {
		if err := s.put(d, name, content); err != nil {
			return err
		}
	}
	return nil
}

// AnyDisk returns a file system for files that may be lost. It stores them on the first working
// disk only.
func (s *Set) AnyDisk() vfs.FS {
	last := s.InUse()[0]
	return &Mirror{lag: lagMax, files: map[*mirrorFile]struct{}{}, soleDisk: func() *Disk { return append(s.InUse(), last)[0] }}
}

// removeSecrets deletes Options.Secrets, with their temporary and damaged copies, from a disk that
// leaves. A failed disk keeps them.
func (s *Set) removeSecrets(d *Disk) {
	names, err := d.FS.List(d.Path)
	for _, name := range names {
		if slices.ContainsFunc(s.opt.Secrets, func(secret string) bool { return strings.HasPrefix(name, secret) }) {
			err = errors.Join(err, d.FS.Remove(d.name(name)))
		}
	}
	if err = errors.Join(err, vfs.SyncDir(d.FS, d.Path)); err != nil {
		s.opt.Logf("the removed disk at %s may still have the store's keys, so erase it: %v", d.Path, err)
	}
}
