package tablecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
)

// Step is the rollback of one table or view. From and To are keys of metadata files.
type Step struct {
	Name   string    `json:"name"`
	From   string    `json:"from"`
	To     string    `json:"to"`
	Stored time.Time `json:"stored"` // the time of To

	entry   entry
	copyKey string
}

// Plan returns the steps that give the tables and views in a scope the metadata that they had at a
// time, which must be a whole second. It changes nothing.
func (w Warehouse) Plan(ctx context.Context, scope Scope, to time.Time) (steps []Step, _ Findings, _ error) {
	s, err := w.scan(ctx, scope)
	if err != nil {
		return nil, Findings{}, err
	}
	for _, e := range s.selected() {
		step, err := s.planTable(ctx, e, to)
		s.report(nameOf(e.id), err)
		if step != nil {
			steps = append(steps, *step)
		}
	}
	for _, n := range s.namespaces {
		// Only versions show drops. The empty entry that a rename leaves is a current object.
		entries := s3client.ListOptions{Prefix: n.EntriesPrefix()}
		err := s.reportRemoved(ctx, w.Bucket.Versions(entries), to)
		if s3client.Status(err) == http.StatusForbidden {
			err = s.reportRemoved(ctx, w.Bucket.List(entries), to)
		}
		s.report(n.Prefix(), err)
	}
	return steps, Findings{s.problems, s.notes()}, ctx.Err()
}

// planTable returns nil if the table needs no change.
func (s *scan) planTable(ctx context.Context, e entry, to time.Time) (*Step, error) {
	h, err := s.historyOf(ctx, e)
	if err != nil {
		return nil, err
	}
	// A later file counts even if its entry has not reached a standby. Unless a step supersedes it,
	// the next rollback would take it for a commit.
	later, err := h.highest(ctx, func(f file) bool { return !f.stored.Before(to) })
	if err != nil {
		return nil, err
	}
	if later == nil && e.modified.Before(to) {
		return nil, nil
	}
	if err := s.checkOneName(e); err != nil {
		return nil, err
	}
	target, err := h.at(ctx, to)
	if err != nil {
		return nil, err
	}
	if later == nil && target.key == e.Metadata {
		return nil, errors.New("it was renamed or restored after that time, which is not reverted")
	}
	return h.planReturn(ctx, target, cmp.Or(later, target), to)
}

// planReturn verifies the target. It returns nil if the latest file is current, and is the target
// or a copy of it.
func (h *history) planReturn(ctx context.Context, target, latest *file, to time.Time) (*Step, error) {
	e := h.entry
	m, err := h.readMetadata(ctx, e.Entry, target.key)
	if err != nil {
		return nil, err
	}
	if latest.key == e.Metadata {
		current, _, err := h.read(ctx, e.Metadata, metadataBytesMax)
		if err != nil || bytes.Equal(current, m.JSON()) {
			return nil, err
		}
	}
	if err := h.checkGap(ctx, target, latest, to); err != nil {
		return nil, err
	}
	if err := h.checkManifestList(ctx, m); err != nil {
		return nil, fmt.Errorf("its snapshot of that time cannot be read: %w", err)
	}
	return &Step{Name: nameOf(e.id), From: e.Metadata, To: target.key, Stored: target.stored, entry: e, copyKey: h.nextKey()}, nil
}

// reportRemoved reports the names that were given up since a time.
func (s *scan) reportRemoved(ctx context.Context, entries *s3client.Listing, since time.Time) error {
	for o, err := range entries.All(ctx) {
		if err != nil {
			return err
		}
		id, ok := iceberg.ParseEntryKey(o.Key)
		switch {
		case !ok || !o.Latest || o.Modified.Before(since):
		case o.Marker:
			s.report(nameOf(id), errors.New("it was dropped after that time, which is not reverted; see minikv undelete"))
		case o.Size == 0:
			s.report(nameOf(id), errors.New("it was renamed after that time, which is not reverted"))
		}
	}
	return nil
}
