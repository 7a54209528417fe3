package backuprepo

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
)

// State is the content of a repository at one moment.
type State struct {
	// Backups lists the backups of the highest head and those that are newer than it, oldest first.
	// Without a readable head, it lists all manifests.
	Backups []Backup
	// HeadErr explains why the highest head cannot be relied on. Only Adopt writes such a repository.
	HeadErr error

	head       head
	number     uint64           // of the highest head, readable or not
	files      map[string]int64 // the sizes of all files
	unreadable []File           // damaged manifests that would otherwise be among Backups
}

// State reads the highest head, and lists the repository's files.
func (r *Repository) State(ctx context.Context) (*State, error) { return r.state(ctx, false) }

// StateOfManifests is like State, but has every backup whose manifest exists, whatever the heads
// say. It finds the backups that object lock has protected from an intruder with the passphrase.
func (r *Repository) StateOfManifests(ctx context.Context) (*State, error) { return r.state(ctx, true) }

func (r *Repository) state(ctx context.Context, all bool) (*State, error) {
	for {
		top, err := r.highestHead(ctx)
		if err != nil {
			return nil, err
		}
		s, err := r.stateAt(ctx, top, all)
		if err != nil {
			return nil, err
		}
		// The listing is consistent only if no writer has pruned in the meantime.
		if now, err := r.highestHead(ctx); err != nil || now.Name == top.Name {
			return s, err
		}
	}
}

// highestHead returns a File without a name if there is no head.
func (r *Repository) highestHead(ctx context.Context) (top File, err error) {
	heads, err := r.target.List(ctx, headsFolder)
	for name, size := range heads {
		if isIn(headsFolder, name) && name > top.Name {
			top = File{Name: name, Size: size}
		}
	}
	return top, err
}

func (r *Repository) stateAt(ctx context.Context, top File, all bool) (_ *State, err error) {
	s := &State{number: numberOf(top.Name), HeadErr: errs.E("", errs.Corrupt, "all files in %s/ are missing", headsFolder)}
	if top.Name != "" {
		if s.HeadErr = r.readJSON(ctx, top, &s.head); s.HeadErr != nil && !errs.Is(s.HeadErr, errs.Corrupt) {
			return nil, s.HeadErr
		}
	}
	if s.head.Format > formatWithHolds && !all {
		return nil, errNewer(s.head.Format, formatWithHolds)
	}
	if s.files, err = r.target.List(ctx, ""); err != nil {
		return nil, err
	}
	above := uint64(0)
	if s.HeadErr == nil && !all {
		above, s.Backups = s.number, slices.Clone(s.head.Backups)
	}
	// A manifest above the head is a whole backup (R3). Its writer has crashed, or its head is lost.
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		if !isIn(manifestsFolder, name) || numberOf(name) <= above {
			continue
		}
		f := File{Name: name, Size: s.files[name]}
		switch m, err := r.Manifest(ctx, f); {
		case errs.Is(err, errs.Corrupt):
			s.unreadable = append(s.unreadable, f)
		case err != nil:
			return nil, err
		default:
			m.Damaged = s.lacksFilesOf(m)
			m.Held = slices.ContainsFunc(s.head.Backups, func(b Backup) bool { return b.Held && b.ID() == m.ID() })
			s.Backups = append(s.Backups, m.Backup)
		}
	}
	for i := range s.Backups {
		if err := r.confirmLock(ctx, &s.Backups[i]); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(s.Backups, func(a, b Backup) int {
		return cmp.Or(cmp.Compare(numberOf(a.Manifest.Name), numberOf(b.Manifest.Name)), cmp.Compare(a.Position.Index, b.Position.Index))
	})
	if n := len(s.Backups); n > 0 && numberOf(s.Backups[n-1].Manifest.Name) > s.number+1 {
		s.number = numberOf(s.Backups[n-1].Manifest.Name)
		s.HeadErr = cmp.Or(s.HeadErr, errs.E("", errs.Corrupt, "%s is missing", headName(s.number)))
	}
	return s, nil
}

// checkSize returns errs.Corrupt if the listing lacks a file, or shows another size.
func (s *State) checkSize(f *File) error {
	switch size, exists := s.files[f.Name]; {
	case !exists:
		return errs.E("", errs.Corrupt, "%s is missing", f.Name)
	case size != f.Size:
		return errs.E("", errs.Corrupt, "%s has %d bytes instead of %d", f.Name, size, f.Size)
	}
	return nil
}

func (s *State) lacksFilesOf(m *Manifest) bool {
	for f := range m.files() {
		if s.checkSize(f) != nil && !slices.Contains(s.head.Replaced, f.Name) {
			return true
		}
	}
	return false
}

// CheckNewest returns the backups of s. It marks the newest ones as damaged if the listing lacks
// any of their files, up to a complete one that has all.
func (r *Repository) CheckNewest(ctx context.Context, s *State) ([]Backup, error) {
	backups := slices.Clone(s.Backups)
	for i := range slices.Backward(backups) {
		b := &backups[i]
		m, err := r.Manifest(ctx, b.Manifest)
		if err != nil && !errs.Is(err, errs.Corrupt) {
			return nil, err
		}
		b.Damaged = b.Damaged || err != nil || s.lacksFilesOf(m)
		if b.Complete() && !b.Damaged {
			break
		}
	}
	return backups, nil
}

// Owners returns the positions that must be in the past of a store that writes the next backup.
func (s *State) Owners() []Position {
	owners := []Position{s.head.Position}
	for _, b := range s.Backups {
		if numberOf(b.Manifest.Name) > s.number {
			owners = append(owners, b.Position)
		}
	}
	return owners
}

// Since returns when the repository was created or last adopted.
func (s *State) Since() time.Time { return s.head.Since }

// Bytes returns the total size of the repository's files.
func (s *State) Bytes() (total int64) {
	for _, size := range s.files {
		total += size
	}
	return total
}

// Find returns the manifest of the backup with an ID, or of the newest backup if id is empty. The
// number at the start of an ID is enough if it is unique. A backup that has expired is found for as
// long as its manifest exists.
func (s *State) Find(id string) (File, error) {
	if id == "" {
		return s.newest()
	}
	manifests := map[string]File{}
	add := func(f File) {
		if strings.HasPrefix(f.Name+"-", manifestsFolder+"/"+strings.ToLower(id)+"-") {
			manifests[f.Name] = f
		}
	}
	for name, size := range s.files {
		add(File{Name: name, Size: size})
	}
	for _, b := range s.Backups {
		add(b.Manifest)
	}
	found := slices.Collect(maps.Values(manifests))
	switch len(found) {
	case 0:
		return File{}, errs.E("", errs.NoSuchKey, "the repository has no backup %q: see minikv repo list", id)
	case 1:
		return found[0], nil
	}
	return File{}, errs.E("", errs.Invalid, "%d backups have the number %s: give the whole ID", len(found), id)
}

func (s *State) newest() (File, error) {
	var newest File
	if n := len(s.Backups); n > 0 {
		newest = s.Backups[n-1].Manifest
	}
	for _, f := range s.unreadable {
		if numberOf(f.Name) > numberOf(newest.Name) {
			return File{}, errs.E("", errs.Corrupt, "%s is damaged, and may be the newest backup: choose one from minikv repo list with --backup", f.Name)
		}
	}
	if newest.Name == "" {
		return File{}, errs.E("", errs.NoSuchKey, "the repository has no backup")
	}
	if s.HeadErr != nil {
		for name := range s.files {
			if !isIn(headsFolder, name) && numberOf(name) > numberOf(newest.Name) {
				return File{}, errs.E("", errs.Corrupt, "%s, and the newest backup may be lost: choose one from minikv repo list with --backup",
					errs.Message(s.HeadErr))
			}
		}
	}
	return newest, nil
}

// HasBackups reports whether there is any backup, including those with a damaged manifest.
func (s *State) HasBackups() bool { return len(s.Backups)+len(s.unreadable) > 0 }
