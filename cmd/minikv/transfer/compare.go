package transfer

import (
	"context"
	"errors"
	"time"
)

// compare says how the bytes of an object here differ from those of the one there. It also returns
// the object here, unless that is missing.
func (r *run) compare(ctx context.Context, p *pair, from Entry, to *Entry) (difference, *Object, error) {
	switch {
	case to == nil && r.verifying && !p.absent:
		to = &Entry{Key: from.Key} // a list that is out of order may have hidden it
	case to == nil:
		return missing, nil, nil
	}
	dst, err := r.statTarget(ctx, p, *to)
	if errors.Is(err, errNotFound) {
		return missing, nil, nil
	}
	if err != nil {
		return "", nil, err
	}
	m, sameSize := markOf(dst), dst.Size == from.Size
	switch {
	case from.sameContent(*to), from.sameContent(dst.Entry):
		return equal, dst, nil
	case r.readThrough && sameSize && sameSecond(dst.Modified, from.Modified):
		return equal, dst, nil
	case dst.Odd && dst.file == "" && m.text == "" && sameSize && dst.Modified.Equal(from.Modified.Truncate(time.Second)):
		return equal, dst, nil // read-through has copied it, with its time in whole seconds and a random ETag
	case sameSize && (from.ETag == "" || dst.ETag == "") && !from.Modified.After(dst.Modified):
		return equal, dst, nil // as aws s3 sync has it
	case sameSize && from.ETag == "" && dst.originalTime().Equal(from.Modified.Truncate(time.Millisecond)):
		return equal, dst, nil // a file that was copied in the second in which it was written
	case sameSize && from.ETag != "" && m.etag == from.ETag && (m.source() == "" || r.isIntactCopy(p, dst)):
		return equal, dst, nil // its ETag could not be kept
	case r.isReplaceableCopy(p, dst), from.Modified.After(dst.Modified):
		return outdated, dst, nil
	}
	return changedByClient, dst, nil
}

// settleTime is how much later than its source a copy must have been written for a quick pass to
// trust their times. It covers the duration of the copy and differences between clocks.
const settleTime = time.Minute

// unchangedListing reports that the listings give no hint of a change to a key since it was copied.
func unchangedListing(src, dst []Entry) bool {
	if len(dst) < len(src) {
		return false
	}
	for i, e := range src {
		copied := dst[i]
		if !(e.sameContent(copied) && !e.Modified.After(copied.Modified) || e.sameSize(copied) && copied.Modified.Sub(e.Modified) > settleTime) {
			return false
		}
	}
	return true
}

// difference of an object here from the one there.
type difference string

const (
	equal           difference = "equal"
	missing         difference = "missing"
	outdated        difference = "differs"      // the copy of an older one, or written before
	changedByClient difference = "changed here" // by a client, later
	updated         difference = "updated"      // it was just copied again
)
