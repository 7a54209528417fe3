package origin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Loss is a property that the origin has, or may have, and that the bucket here lacks.
type Loss struct {
	Property string `json:"property"`
	Reason   string `json:"reason"` // names the first key that it affects, if any
	// Accepted is true if the operator has accepted the loss when it was recorded.
	Accepted bool `json:"accepted,omitempty"`
}

// The properties of objects that can be lost.
const (
	LostTags      = "tags"
	LostRetention = "retention"
	LostLegalHold = "legal-hold"
	LostACL       = "acl"
	LostMetadata  = "metadata"
	LostVersions  = "versions"
	LostChanges   = "changes" // an object was replaced at the origin after it was copied
)

func lossOf(property, key, reason string) Loss {
	return Loss{Property: property, Reason: fmt.Sprintf("%s (%q, and perhaps other keys)", reason, key)}
}

// lossDocument is the document in which a bucket keeps the losses of its copies, one for each
// property. Any gateway may copy an object, and another one may end the origin much later. It is
// separate from the origin's document, since a change of that one cancels the running copies.
const lossDocument = "origin-losses"

// recordedLosses reads the losses that a bucket has recorded.
func (s *Store) recordedLosses(ctx context.Context, bucket string) (lost []Loss, b *metapb.BucketRow, err error) {
	b, err = s.readDocument(ctx, bucket, lossDocument, &lost)
	return lost, b, err
}

// Record notes losses of a bucket until its origin ends, and keeps the first of each property.
// Before that it removes the losses of the repaired properties.
func (s *Store) Record(ctx context.Context, bucket string, lost []Loss, repaired ...string) error {
	if len(lost)+len(repaired) == 0 {
		return nil
	}
	return retryIfStale(func() error {
		known, b, err := s.recordedLosses(ctx, bucket)
		all := slices.DeleteFunc(slices.Clone(known), func(l Loss) bool { return slices.Contains(repaired, l.Property) })
		if all = mergeLosses(all, lost); err != nil || slices.Equal(all, known) {
			return err
		}
		cmd := &metapb.SetBucketConfig{Name: lossDocument}
		if len(all) > 0 {
			if cmd.Document, err = json.Marshal(all); err != nil {
				return errs.Wrap("origin.Record", err)
			}
		}
		return s.setDocument(ctx, b, cmd)
	})
}

// mergeLosses appends the losses of properties that the list does not have yet.
func mergeLosses(all, more []Loss) []Loss {
	for _, l := range more {
		if !slices.ContainsFunc(all, func(known Loss) bool { return known.Property == l.Property }) {
			all = append(all, l)
		}
	}
	return all
}

// allLosses returns all losses of a bucket: those that a walk has seen, those that its copies have
// recorded, and older versions.
func (s *Store) allLosses(ctx context.Context, b *metapb.BucketRow, try retryFunc, seen []Loss) ([]Loss, error) {
	var versions []Loss
	err := try(func() error {
		src, err := s.source(ctx, b)
		if err == nil {
			versions, err = src.olderVersions(ctx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	known, _, err := s.recordedLosses(ctx, b.Name)
	return mergeLosses(mergeLosses(known, seen), versions), err
}
