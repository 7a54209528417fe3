package disks

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// fileBytesMax bounds the files that are kept on every disk.
const fileBytesMax = 64 << 10

// ReadFile returns one of Options.Files, or nil if no disk has it.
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

// WriteFile creates one of Options.Files on every disk in use. A disk that is absent gets it when
// it comes back.
func (s *Set) WriteFile(name string, content []byte) error {
	if err := s.writePostponed(); err != nil {
		return err
	}
	s.joining.Lock()
	defer s.joining.Unlock()
	return s.writeToAll(name, content)
}

// distributeFiles gives each disk the files that it lacks. An unusable file is left to ReadFile to
// report. joining is held.
func (s *Set) distributeFiles() error {
	for _, name := range slices.Sorted(maps.Keys(s.opt.Files)) {
		if content, err := s.distribute(name); content != nil && err != nil {
			return err
		}
	}
	return nil
}

// distribute finds the content that most sound disks have, and puts it on the others. The disks
// that are not sound may have one that was never used. If no content has the most, nothing changes.
func (s *Set) distribute(name string) (content []byte, problem error) {
	votes, most := map[string]int{}, 0
	for _, d := range s.InUse() {
		b, err := vfs.ReadFile(d.FS, d.name(name), fileBytesMax)
		if err == nil {
			err = s.opt.Files[name](d.FS, d.Path)
		}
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

// writeToAll fails unless two disks, or the only one, have the content afterwards.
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

// put writes a file, and keeps a different one under another name: it may be a key.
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

// copyFilesTo gives a disk that joins all files. joining is held.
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

// AnyDisk returns a file system for files that may be lost. They are on the first disk that works.
func (s *Set) AnyDisk() vfs.FS {
	last := s.InUse()[0]
	return &Mirror{lag: lagMax, files: map[*mirrorFile]struct{}{}, soleDisk: func() *Disk { return append(s.InUse(), last)[0] }}
}
