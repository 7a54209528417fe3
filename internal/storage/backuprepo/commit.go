package backuprepo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo/target"
)

// requestsMax is the number of files that are locked or deleted at once.
const requestsMax = 16

// Committed is the result of a new head.
type Committed struct {
	Backups []Backup // the retained backups, oldest first
	Dropped []string // IDs of the backups that WriteOptions.DropDamaged has removed
	Expired []string // IDs of the backups that the retention has removed
	Bytes   int64    // total size of their files
	// Upkeep explains why expired files were not deleted, or a key file was not repaired.
	Upkeep error
}

// Commit completes m with the Writer's catalog and database, and makes it the newest backup. It
// then deletes the backups that have expired.
func (w *Writer) Commit(ctx context.Context, m *Manifest) (*Committed, error) {
	m.Database = w.database
	if err := w.writeManifest(ctx, manifestsFolder, m); err != nil {
		return nil, err
	}
	h := &head{Position: m.Position, Backups: append(w.state.Backups, m.Backup)}
	return w.commit(ctx, h, w.o.DropDamaged && m.Complete())
}

// CommitProgress records the Writer's catalog, so that the next Writer need not copy its blobs.
func (w *Writer) CommitProgress(ctx context.Context, owner Position) (*Committed, error) {
	m := new(Manifest)
	if err := w.writeManifest(ctx, progressFolder, m); err != nil {
		return nil, err
	}
	return w.commit(ctx, &head{Position: owner, Backups: w.state.Backups, Progress: &m.Manifest}, false)
}

// NeedsPruning reports whether a failed writer has left files, or keep retains fewer backups than
// there are. Their space may be needed for the next backup.
func (s *State) NeedsPruning(keep Retention) bool {
	for name := range s.files {
		if numberOf(name) == s.number+1 {
			return true
		}
	}
	return len(keep.apply(s.Backups)) < len(s.Backups)
}

// Prune commits a head without new data, and deletes what that does not reach.
func (w *Writer) Prune(ctx context.Context, owner Position) (*Committed, error) {
	if len(w.unexpired(w.state.Backups)) < len(w.state.Backups) {
		if err := w.checkSurvivor(ctx); err != nil {
			return nil, err
		}
	}
	h := &head{Position: owner, Backups: w.state.Backups}
	if len(h.Backups) == len(w.state.head.Backups) { // otherwise, the unfinished backup was finished
		h.Progress = w.state.head.Progress
	}
	return w.commit(ctx, h, false)
}

// checkSurvivor marks the newest backups as damaged until one is complete, with all its files and
// intact metadata. Damaged ones displace no others, and the backup after the pruning may fail.
func (w *Writer) checkSurvivor(ctx context.Context) error {
	healer := w.newHealer(w.state.Backups)
	for i := range slices.Backward(w.state.Backups) {
		b := &w.state.Backups[i]
		m, err := w.r.Manifest(ctx, b.Manifest)
		if errs.Is(err, errs.Corrupt) {
			b.Damaged = true
			continue
		}
		if err != nil {
			return err
		}
		for f := range m.files() {
			if isIn(packsFolder, f.Name) {
				continue
			}
			if err := w.check(ctx, *f); err != nil {
				return err
			}
		}
		whole, err := healer.heal(ctx, m)
		if err != nil || (whole && b.Complete()) {
			return err
		}
		b.Damaged = !whole
	}
	return nil
}

// Adopt gives the repository to another store, or replaces a damaged head. It deletes nothing.
func (r *Repository) Adopt(ctx context.Context, s *State, owner Position, now time.Time) error {
	if err := r.recoverSubstitutes(ctx, s); err != nil {
		return err
	}
	h := &head{Position: owner, Since: now, Backups: s.Backups, Progress: s.head.Progress, Damaged: s.head.Damaged}
	h.Substitutes, h.Replaced = s.head.Substitutes, s.head.Replaced
	for _, f := range s.unreadable { // retaining them keeps their files until an operator decides
		if numberOf(f.Name) <= s.number+1 {
			h.Backups = append(h.Backups, Backup{Manifest: f, Damaged: true})
		}
	}
	return r.writeHead(ctx, s.number+1, h)
}

// SetHold holds or releases a retained backup, and returns it. It deletes nothing.
func (r *Repository) SetHold(ctx context.Context, s *State, owner Position, id string, held bool) (*Backup, error) {
	manifest, err := s.Find(id)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(s.Backups, func(b Backup) bool { return b.Manifest.Name == manifest.Name })
	if i < 0 {
		return nil, errs.E("", errs.Conflict, "the backup %s has expired: restore it while its files exist", id)
	}
	s.Backups[i].Held = held
	return &s.Backups[i], r.Adopt(ctx, s, owner, s.Since())
}

func (w *Writer) writeManifest(ctx context.Context, folder string, m *Manifest) error {
	m.Catalog = w.catalog
	if err := w.checkIdentity(ctx); err != nil {
		return err
	}
	if err := w.lockFiles(ctx, m); err != nil {
		return err
	}
	plain, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if len(plain) > fileBytesMax {
		return errs.E("", errs.LimitExceeded, "the store is too large for one repository: its manifest has %d bytes", len(plain))
	}
	name := newName(folder, w.number)
	stored := w.r.encode(name, plain)
	m.Manifest = File{Name: name, Size: int64(len(stored))}
	w.note(m.Manifest)
	w.private = nil // even if the write seems to fail, another writer may find the manifest and retain it
	if err := w.r.target.Create(ctx, name, stored); err != nil {
		return err
	}
	return w.lock(ctx, name)
}

// commit applies the retention to h, writes it, and prunes the repository.
func (w *Writer) commit(ctx context.Context, h *head, dropDamaged bool) (*Committed, error) {
	all := h.Backups
	h.Since = w.state.head.Since
	reached, unreadable, err := w.retain(ctx, h, all, dropDamaged)
	var notDropped error
	if name := w.r.unreadable.Load(); err == nil && dropDamaged && name != nil { // a part of the target may be down
		notDropped = errs.E("", errs.Unavailable, "no damaged backup is deleted, because %s may become readable again: if it is lost, delete it", *name)
		dropDamaged = false
		reached, unreadable, err = w.retain(ctx, h, all, false)
	}
	if err != nil {
		return nil, err
	}
	w.reportDamaged(ctx, h.Backups)
	if err := w.checkIdentity(ctx); err != nil {
		return nil, err
	}
	done := &Committed{Upkeep: errors.Join(notDropped, w.r.repairKeyFiles(ctx, w.state.files))}
	for _, b := range all {
		if !slices.ContainsFunc(h.Backups, func(kept Backup) bool { return kept.ID() == b.ID() }) {
			done.Expired = append(done.Expired, b.ID())
		}
	}
	for _, b := range h.Backups {
		if b.Damaged && dropDamaged && w.mayDrop(b) {
			done.Dropped = append(done.Dropped, b.ID())
		} else {
			done.Backups = append(done.Backups, b)
		}
	}
	h.Backups = done.Backups
	for name := range reached {
		done.Bytes += w.state.files[name]
		if w.damaged[name] {
			h.Damaged = append(h.Damaged, name)
		}
	}
	if err := w.lock(ctx, keyNames[:]...); err != nil {
		return nil, err
	}
	if err := w.r.writeHead(ctx, w.number, h); err != nil {
		return nil, err
	}
	if err := w.lock(ctx, headName(w.number)); err != nil {
		return nil, err
	}
	if unreadable != "" {
		done.Upkeep = errs.E("", errs.Corrupt, "no expired file is deleted, because %s is missing or damaged", unreadable)
	} else if !w.o.KeepAll {
		done.Upkeep = cmp.Or(w.prune(ctx, reached), done.Upkeep)
	}
	w.keepSpare(ctx)
	return done, nil
}

// retain sets h.Backups to those of all that do not expire, and returns the results of reach.
func (w *Writer) retain(ctx context.Context, h *head, all []Backup, dropDamaged bool) (map[string]bool, string, error) {
	for {
		kept, err := w.r.withKeyHolders(ctx, w.unexpired(all), all)
		if err != nil {
			return nil, "", err
		}
		h.Backups = kept
		reached, unreadable, err := w.newHealer(all).reach(ctx, h, dropDamaged)
		if err != nil {
			return nil, "", err
		}
		// A backup that has turned out to be damaged must not displace another one.
		moreDamage := false
		for i, b := range all {
			if !b.Damaged && slices.ContainsFunc(kept, func(k Backup) bool { return k.Damaged && k.ID() == b.ID() }) {
				all[i].Damaged = true
				moreDamage = true
			}
		}
		if !moreDamage || len(kept) == len(all) {
			return reached, unreadable, nil
		}
	}
}

func (w *Writer) unexpired(all []Backup) []Backup {
	if w.o.KeepAll {
		return slices.Clone(all)
	}
	return w.o.Keep.apply(all)
}

func (w *Writer) mayDrop(b Backup) bool {
	return !b.Held && (len(w.o.DropOnly) == 0 || slices.Contains(w.o.DropOnly, b.ID()))
}

func (w *Writer) reportDamaged(ctx context.Context, backups []Backup) {
	addsBackup := len(w.database) > 0
	if w.o.OnDamaged == nil || !addsBackup {
		return
	}
	var damaged, others []Backup
	for _, b := range backups {
		if b.Damaged && !b.Held {
			damaged = append(damaged, b)
		} else {
			others = append(others, b)
		}
	}
	w.o.OnDamaged(ctx, damaged, others)
}

// checkIdentity returns an error unless the target still has the key and the head that the Writer
// builds on, and its first new file. Another disk may have been mounted in the same place.
func (w *Writer) checkIdentity(ctx context.Context) error {
	swapped := errs.E("", errs.Conflict, "%s is not the repository in which this backup began: check which disk is mounted there", w.r)
	sameKey := false
	for _, name := range keyNames {
		k, err := readKeyFile(ctx, w.r.target, name, w.state.files)
		if err != nil && !errs.Is(err, errs.Corrupt) {
			return err
		}
		if sameKey = slices.Equal(k, w.r.keyFile); sameKey {
			break
		}
	}
	if !sameKey {
		return swapped
	}
	top, err := w.r.highestHead(ctx)
	if err != nil {
		return err
	}
	if top.Name != headName(w.state.number) || w.state.checkSize(&top) != nil {
		return w.r.errOtherWriter()
	}
	if len(w.private) == 0 {
		return nil
	}
	if _, err = w.r.readStored(ctx, w.private[0], 0, 1); errs.Is(err, errs.Corrupt) {
		return swapped
	}
	return err
}

// writeHead creates a head, and returns nil only if it counts (R4).
func (r *Repository) writeHead(ctx context.Context, number uint64, h *head) error {
	h.Format = Format
	if slices.ContainsFunc(h.Backups, func(b Backup) bool { return b.Held }) {
		h.Format = formatWithHolds
	}
	plain, err := json.Marshal(h)
	if err != nil {
		return err
	}
	name := headName(number)
	stored := r.encode(name, plain)
	// The file that exists may be this one, if a response was lost and the request was repeated.
	if err := r.createHead(ctx, name, stored); err != nil && !errors.Is(err, target.ErrExists) {
		return err
	}
	top, err := r.highestHead(ctx)
	if err != nil {
		return err
	}
	if top.Name == name && top.Size == int64(len(stored)) {
		if found, err := r.readStored(ctx, name, 0, top.Size); err != nil || bytes.Equal(found, stored) {
			return err
		}
	}
	return r.errOtherWriter()
}

func (r *Repository) errOtherWriter() error {
	return errs.E("", errs.Conflict, "another writer has changed the repository %s in the meantime", r)
}

// prune deletes the files that the Writer's head does not reach (R5). Heads and manifests go first,
// so that an interruption leaves none that refers to deleted files.
func (w *Writer) prune(ctx context.Context, reached map[string]bool) error {
	var heads, manifests, others []string
	for name := range w.state.files {
		switch number := numberOf(name); {
		case number == 0 || number > w.number || reached[name]:
		case isIn(headsFolder, name):
			heads = append(heads, name)
		case isIn(manifestsFolder, name):
			manifests = append(manifests, name)
		default:
			others = append(others, name)
		}
	}
	for _, names := range [][]string{heads, manifests, others} {
		if err := w.r.deleteAll(ctx, names); err != nil {
			return err
		}
	}
	return nil
}

// deleteAll deletes files, and leaves those that are locked to a later backup.
func (r *Repository) deleteAll(ctx context.Context, names []string) error {
	return forEach(ctx, names, func(ctx context.Context, name string) error {
		if err := r.target.Delete(ctx, name); !errors.Is(err, target.ErrLocked) {
			return err
		}
		return nil
	})
}

// forEach calls f concurrently for all names, and returns the first error.
func forEach(ctx context.Context, names []string, f func(ctx context.Context, name string) error) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(requestsMax)
	for _, name := range names {
		calls.Go(func() error { return f(ctx, name) })
	}
	return calls.Wait()
}
