package tablecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
)

const markHeader = "X-Amz-Meta-" + iceberg.Mark

// file is a numbered metadata file. S3 rounds its time down to the second.
type file struct {
	key    string
	number int
	stored time.Time
}

// history holds the metadata files beside a table's current one, with the highest number first.
type history struct {
	Warehouse
	entry entry
	files []file
}

func (w Warehouse) historyOf(ctx context.Context, e entry) (*history, error) {
	h := &history{Warehouse: w, entry: e}
	for o, err := range w.Bucket.List(s3client.ListOptions{Prefix: e.directory(), Delimiter: "/"}).All(ctx) {
		if err != nil {
			return nil, fmt.Errorf("listing %s: %w", e.directory(), err)
		}
		if number, ok := iceberg.MetadataNumber(o.Key); ok {
			h.files = append(h.files, file{o.Key, number, o.Modified})
		}
	}
	slices.SortFunc(h.files, func(a, b file) int { return cmp.Or(b.number-a.number, b.stored.Compare(a.stored)) })
	return h, nil
}

// highest returns the highest-numbered of the chosen files that has the table's mark, or nil.
func (h *history) highest(ctx context.Context, chosen func(file) bool) (*file, error) {
	for _, f := range h.files {
		if !chosen(f) {
			continue
		}
		o, err := h.Bucket.Stat(ctx, f.key, "", 0)
		if err != nil {
			return nil, fmt.Errorf("reading %s: %w", f.key, err)
		}
		if o != nil && h.entry.History != "" && o.Header.Get(markHeader) == h.entry.History {
			return &f, nil
		}
	}
	return nil, nil
}

// at returns the file that was current at the beginning of a second.
func (h *history) at(ctx context.Context, to time.Time) (*file, error) {
	found, err := h.highest(ctx, func(f file) bool { return f.stored.Before(to) })
	if err != nil {
		return nil, err
	}
	if found == nil {
		return nil, errors.New("it has no metadata file from before that time: it was created, registered, moved or undeleted later, or the file was deleted")
	}
	// Numbers start again from a lower one if an old entry is restored.
	rival, err := h.highest(ctx, func(f file) bool { return f.stored.Before(to) && f.stored.After(found.stored) })
	if err != nil {
		return nil, err
	}
	if rival != nil {
		return nil, fmt.Errorf("either %s or %s was current at that time; drop the table without a purge, and register one of them", found.key, rival.key)
	}
	return found, nil
}

// checkGap returns an error if the files after target may have been deleted, so that one of them
// may have been the current one. A gap is harmless if the log of the latest file shows that it
// began later, as with files that have not reached a standby.
func (h *history) checkGap(ctx context.Context, target, latest *file, to time.Time) error {
	successor, err := h.highest(ctx, func(f file) bool { return f.number == target.number+1 })
	if err != nil || successor != nil || latest.number <= target.number {
		return err
	}
	m, err := h.readMetadata(ctx, h.entry.Entry, latest.key)
	if err != nil {
		return err
	}
	r, err := referencesOf(m)
	if err != nil {
		return err
	}
	for i, earlier := range r.Log {
		key, _ := h.keyOf(earlier.File)
		replacedLater := i+1 == len(r.Log) || r.Log[i+1].TimeMs >= to.UnixMilli()
		if key == target.key && replacedLater {
			return nil
		}
	}
	return fmt.Errorf("the files after %s are missing, so its state at that time is unknown; choose another time", target.key)
}

// nextKey returns a key whose number is above those of all files. There must be at least one.
func (h *history) nextKey() string {
	return iceberg.NewMetadataKey(h.entry.directory(), h.files[0].number+1)
}
