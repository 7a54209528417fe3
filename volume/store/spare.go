package store

import (
	"time"

	"minikv/internal/errs"
	"minikv/volume/segment"
)

// nextSegment returns the spare segment if it has room for group bytes, and otherwise creates a new
// segment.
func (l *log) nextSegment(group int64) (*segment.File, error) {
	f := l.takeSpare()
	if f != nil && f.Room() >= group+sealSpace {
		return f, nil
	}
	if f != nil {
		l.st.discard(f)
	}
	return l.makeSegment(group)
}

// takeSpare removes and returns the spare segment, or nil if there is none. If a spare is being
// created, takeSpare stops its zero filling and waits for it, which is no slower than creating
// another segment.
func (l *log) takeSpare() *segment.File {
	l.mu.Lock()
	making := l.spareDone
	l.mu.Unlock()
	if making != nil {
		l.spareNeeded.Store(true)
		<-making
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.spare
	l.spare = nil
	return f
}

func (l *log) putSpare(f *segment.File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.spare == nil {
		l.spare = f
		return
	}
	l.st.discard(f)
}

// A spare segment is created when half of the active segment is used. For small blobs, it is
// created earlier if spareUsed bytes are used and the rest would fill within spareSoon. A sync of
// zero-filled space takes half as long as one of merely reserved space, and an early start finishes
// the zeros before they are needed.
const (
	spareSoon = 2 * time.Second
	spareUsed = 4 * mib
)

// spareIsDue reports whether it is time to create a spare segment.
func (l *log) spareIsDue() bool {
	a := l.active
	if l.st.o.noSpares || a == nil {
		return false
	}
	if a.Room() <= a.Capacity/2 {
		return true
	}
	used, took := a.Pos(), l.lastWrite.Sub(l.began)
	return l.kind == segment.Small && used >= spareUsed && took.Seconds()*float64(a.Room()) < spareSoon.Seconds()*float64(used)
}

// maybeMakeSpare starts creating the next segment in the background if one is due.
func (l *log) maybeMakeSpare() {
	if !l.spareIsDue() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.spareDone != nil || l.spare != nil || l.closing {
		return
	}
	made := make(chan struct{})
	l.spareDone = made
	l.spareNeeded.Store(false)
	l.st.background.Go(func() {
		defer close(made)
		f, err := l.makeSpare()
		if err != nil && !errs.Is(err, errs.StorageFull) && !errs.Is(err, errs.Unavailable) {
			l.st.o.Logf("preallocating a segment: %v", err)
		}
		if err == nil {
			l.putSpare(f)
		}
		l.mu.Lock()
		l.spareDone = nil
		l.mu.Unlock()
	})
}

// stopFilling is the stop function for the zero filling of a spare segment. It aborts the creation
// if the store is closing, and ends only the filling if a write is waiting for the segment.
func (l *log) stopFilling() error {
	switch {
	case l.st.closing.Load():
		return errClosed
	case l.spareNeeded.Load():
		return segment.ErrEnough
	}
	return nil
}
