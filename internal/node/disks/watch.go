package disks

import (
	"errors"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// retryMax is the longest wait before a failed disk is opened again.
const retryMax = 6 * time.Hour

// Watch starts the background work, which runs until Close. It probes the disks, reopens those that
// come back, and replaces dropped copies of the metadata. If Mirror was called, the coordinator
// must have been opened first.
func (s *Set) Watch() error {
	if err := s.writePostponed(); err != nil {
		return err
	}
	if s.starting {
		if !s.Record().Metadata {
			// Every disk must record that the store has metadata before the first write. Otherwise a disk
			// could start as an empty store after the loss of the others.
			if err := s.commitTo(true, func(r *Record) { r.Metadata = true }); err != nil {
				return err
			}
		}
		for _, d := range s.InUse() {
			if err := d.finishReplacement(); err != nil {
				d.FS.Fail(err)
			}
		}
		stamp := s.stamp(s.mirror.Load())
		if err := s.commit(func(r *Record) { r.Stamp = stamp }); err != nil {
			return err
		}
		s.starting = false
		s.allowCopies()
		// All copies of the metadata are created before the first write is acknowledged.
		for s.improveCopies() {
		}
		s.wg.Go(s.maintainCopies)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watching = true
	for _, d := range s.open {
		s.wg.Go(func() { s.watchDisk(d) })
	}
	s.wg.Go(func() {
		for throttle.Sleep(s.ctx, throttle.Align(s.opt.probeEvery())) == nil {
			s.lookForDisks()
		}
	})
	return nil
}

// dropCopy stops using the copy of the metadata on a disk, if it has one.
func (s *Set) dropCopy(d *Disk, cause error) error {
	if m := s.mirror.Load(); m != nil {
		for _, r := range m.current() {
			if r.disk == d {
				return m.drop(r, cause)
			}
		}
	}
	return nil
}

// retire drops a failed disk's copy of the metadata, and records that the disk no longer votes. The
// wait before the disk is tried again doubles with each failure within a day. A disk that was only
// unmounted does not have to wait.
func (s *Set) retire(d *Disk) {
	cause := d.FS.err.Cause
	if cause == errClosed {
		return
	}
	s.opt.Logf("disk %s at %s is out of use: %v", d.ID, d.Path, cause)
	if err := s.dropCopy(d, d.FS.err); err != nil {
		s.opt.Fatal(errs.E("", errs.Unavailable, "no current copy of the metadata is left in use: %v", err))
		return
	}
	_ = s.update(d.ID, func(e *Entry) { e.Sound = false }) // If the record cannot be written, commit calls Options.Fatal.
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, d.ID)
	st := s.stateOf(d.ID)
	st.failures++
	st.cause = cause
	if cause != errUnmounted {
		st.recent = append(slices.DeleteFunc(st.recent, func(t time.Time) bool { return now.Sub(t) > 24*time.Hour }), now)
		st.retryAt = now.Add(throttle.Backoff{First: 2 * s.opt.Timeout, Max: retryMax}.After(len(st.recent)))
	}
}

// canInspect reports whether no disk is open at path, and no earlier call to that path still hangs.
func (s *Set) canInspect(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.visited[path]
	return d == nil || (s.open[d.ID] != d && d.FS.idle())
}

// lookForDisks reopens the absent disks that have come back, at any known path.
func (s *Set) lookForDisks() {
	var paths []string
	all := s.Status()
	for _, st := range all {
		s.mu.Lock()
		due := !time.Now().Before(s.stateOf(st.ID).retryAt)
		s.mu.Unlock()
		if !st.InUse && due && !slices.Contains(paths, st.Path) {
			paths = append(paths, st.Path)
		}
	}
	for _, path := range paths {
		s.joining.Lock()
		if s.ctx.Err() == nil && s.canInspect(path) {
			d := s.inspectAll([]string{path})[0]
			if err := s.rejoin(d, false); err != nil {
				s.reject(d, err)
			}
		}
		s.joining.Unlock()
	}
}

// rejoin takes a disk that is in the record into use again. If byOperator is true, it also accepts
// a disk that was declared lost or has failed recently. The caller must hold s.joining.
func (s *Set) rejoin(d *Disk, byOperator bool) error {
	r := s.Record()
	e := r.entry(d.ID)
	s.mu.Lock()
	busy, st := s.open[d.ID] != nil, s.stateOf(d.ID)
	// The path holds no disk of this store, so a disk that failed there counts as missing from here
	// on.
	if (d.ID == "" || e == nil) && d.readErr == nil {
		for _, gone := range r.Disks {
			if gone.Path == d.Path {
				s.stateOf(gone.ID).cause = nil
			}
		}
	}
	early := time.Now().Before(st.retryAt)
	for _, last := range s.visited { // The same disk may still have hung calls at another path.
		if last != d && last.ID == d.ID && !busy {
			busy = !last.FS.idle()
		}
	}
	s.mu.Unlock()
	switch {
	case d.readErr != nil || e == nil:
		return d.describe(r.Store)
	case busy:
		return errors.New("the same disk is in use at another path")
	case e.Lost && !byOperator:
		return d.errDeclaredLost()
	case early && !byOperator:
		return errors.New("it has failed recently")
	}
	if err := d.takeLock(); err != nil {
		return err
	}
	if e.Lost {
		if err := s.preserveCopy(d, "the store was started without this disk, which may have newer writes"); err != nil {
			return err
		}
	}
	if err := d.probe(); err != nil {
		return err
	}
	if err := d.write(r, 0); err != nil {
		return err
	}
	if err := d.writeMarker(&s.opt); err != nil {
		return err
	}
	s.opt.Logf("disk %s at %s is in use again", d.ID, d.Path)
	return s.use(d)
}

// use starts using a disk that is in the record. The caller must hold s.joining.
func (s *Set) use(d *Disk) error {
	if err := s.protectFiles(d); err != nil {
		return err
	}
	if err := s.copyFilesTo(d); err != nil {
		return err
	}
	s.mu.Lock()
	if s.ctx.Err() != nil {
		s.mu.Unlock()
		return errClosed
	}
	s.open[d.ID] = d
	delete(s.unused, d.Path)
	st := s.stateOf(d.ID)
	st.cause = nil
	st.renewAt, st.retryAt = time.Time{}, time.Time{}
	watching := s.watching
	if watching {
		s.wg.Add(1)
	}
	s.mu.Unlock()
	// Before Watch is called, the disk is only prepared for the next start, which makes it a voting
	// disk.
	err := s.commitTo(!watching, func(r *Record) {
		e := r.entry(d.ID)
		d.locate(e)
		e.Lost, e.Sound = false, watching
	})
	if watching {
		go func() {
			defer s.wg.Done()
			s.watchDisk(d)
		}()
	}
	s.logWarnings(d)
	s.wakeUp()
	return err
}

// Add formats an empty directory as a new disk and takes it into use, or immediately reopens a disk
// of the store. replaces is stored in the new disk's Entry.Replaces. Add returns the ID of the
// disk.
func (s *Set) Add(path string, replaces uint32) (string, error) {
	s.joining.Lock()
	defer s.joining.Unlock()
	for _, d := range s.InUse() {
		if d.Path == path {
			return "", errs.E("", errs.Conflict, "%s is already a disk of this store", path)
		}
	}
	if err := s.ctx.Err(); err != nil {
		return "", err
	}
	if err := checkPath(path); err != nil {
		return "", err
	}
	if !s.canInspect(path) {
		return "", errs.E("", errs.Unavailable, "an operation on %s has not returned yet: try again, or mount the new disk at another path", path)
	}
	d := s.inspectAll([]string{path})[0]
	var err error
	switch r := s.Record(); {
	case r.entry(d.ID) == nil:
		err = s.format(d, replaces)
	case replaces != 0:
		err = errs.E("", errs.Conflict, "%s is already a disk of this store, so it cannot replace one: mount an empty disk there", path)
	default:
		if err = s.rejoin(d, true); err != nil {
			err = errs.E("", errs.Conflict, "%s cannot be used: %v", path, err)
		}
	}
	if err != nil {
		d.close()
		return "", err
	}
	return d.ID, nil
}

// format makes the empty directory d a new disk of the store, and takes it into use.
func (s *Set) format(d *Disk, replaces uint32) error {
	r := s.Record()
	ofOtherStore := d.label.Record != nil && d.label.Record.Store != r.Store
	if !d.blank() || d.isSingleDiskStore() || ofOtherStore {
		return errs.E("", errs.Invalid, "%s cannot be added, and was not changed: %v. Mount an empty disk there, or name an empty subdirectory",
			d.Path, d.describe(r.Store))
	}
	if err := checkMounted(d.Path, d.location, r); err != nil {
		return err
	}
	if i := slices.IndexFunc(r.Disks, func(e Entry) bool { return e.Path == d.Path }); i >= 0 && replaces == 0 {
		return errs.E("", errs.Conflict, "%s is empty, but disk %s belongs there: mount that disk again. If this is its replacement, "+
			"add --replace with the old disk's number from minikv disk list, or run minikv disk remove %[2]s first", d.Path, r.Disks[i].ID)
	}
	if len(r.Disks) >= DisksMax {
		return errs.E("", errs.LimitExceeded, "this process has %d disks, which is the maximum: remove one first", DisksMax)
	}
	if err := s.checkSeparate(d, s.InUse()); err != nil {
		return err
	}
	if err := d.takeLock(); err != nil {
		return errs.E("", errs.Invalid, "%s cannot be added: %s", d.Path, errs.Plain(err))
	}
	// An adopted single-disk store keeps its format until its second disk has passed the checks.
	if s.adopting {
		s.mu.Lock()
		own := s.open[r.Disks[0].ID]
		s.mu.Unlock()
		if err := s.initialize(own, r.Disks[0].ID, r); err != nil {
			return err
		}
		s.adopting = false
	}
	if err := s.distributeFiles(); err != nil {
		return err
	}
	e := d.newEntry()
	e.Added, e.Replaces = true, replaces
	// The disk gets its ID first, so that the record never lists an unformatted directory.
	if err := s.initialize(d, e.ID, r); err != nil {
		return err
	}
	if err := s.commit(func(r *Record) { r.Disks = append(r.Disks, e) }); err != nil {
		return err
	}
	s.opt.Logf("disk %s at %s was added", d.ID, d.Path)
	return s.use(d)
}

// Remove permanently deletes a disk from the record. Of the files in the disk's directory, it
// deletes only Options.Secrets.
func (s *Set) Remove(id string) error {
	s.joining.Lock()
	defer s.joining.Unlock()
	e := s.Record().entry(id)
	if e == nil {
		return nil
	}
	s.mu.Lock()
	d := s.open[id]
	s.stateOf(id).renewAt = time.Now().Add(retryMax)
	s.mu.Unlock()
	if d != nil {
		if len(s.InUse()) == 1 && d.FS.Err() == nil {
			return errs.E("", errs.Conflict, "%s is the last disk of this process: add another one first", e.Path)
		}
		if err := s.dropCopy(d, errors.New("the disk is being removed")); err != nil {
			return errs.E("", errs.Conflict, "%s has the only current copy of the metadata: wait until minikv disk list shows another one", e.Path)
		}
	}
	err := s.commitTo(true, func(r *Record) { r.Disks = slices.DeleteFunc(r.Disks, func(e Entry) bool { return e.ID == id }) })
	if err == nil && d != nil {
		s.mu.Lock()
		delete(s.open, id)
		s.mu.Unlock()
		s.removeSecrets(d)
		s.reject(d, errRemoved(id))
	}
	return err
}
