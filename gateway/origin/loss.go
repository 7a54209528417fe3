package origin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Loss describes a property, such as tags or ACLs, that the origin has or may have, and that was
// not copied to the local bucket.
type Loss struct {
	Property string `json:"property"`
	Reason   string `json:"reason"` // names the first affected key, if any
	// Accepted is true if the operator had already accepted the loss when it was recorded.
	Accepted bool `json:"accepted,omitempty"`
}

// These are the values of Loss.Property for the properties of objects.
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

// lossDocument names the bucket document that stores the losses, one for each property. They must
// be stored because any gateway may copy an object, and another may end the origin much later. They
// are not part of the origin's document, because changing that one cancels the running copies.
const lossDocument = "origin-losses"

// recordedLosses reads the losses that are stored for a bucket.
func (s *Store) recordedLosses(ctx context.Context, bucket string) (lost []Loss, b *metapb.BucketRow, err error) {
	b, err = s.readDocument(ctx, bucket, lossDocument, &lost)
	return lost, b, err
}

// Record stores losses of a bucket until its origin ends. It keeps only the first loss of each
// property. Before adding them, it removes the stored losses of the repaired properties.
func (s *Store) Record(ctx context.Context, bucket string, lost []Loss, repaired ...string) error {
	if len(lost)+len(repaired) == 0 {
		return nil
	}
	return errs.RetryIfStale(func() error {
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

// mergeLosses appends to all those losses in more whose property it does not have yet.
func mergeLosses(all, more []Loss) []Loss {
	for _, l := range more {
		if !slices.ContainsFunc(all, func(known Loss) bool { return known.Property == l.Property }) {
			all = append(all, l)
		}
	}
	return all
}

// allLosses returns all losses of a bucket: the recorded ones, those in seen, and the loss of older
// versions if the origin has any.
func (s *Store) allLosses(ctx context.Context, b *metapb.BucketRow, try retryFunc, seen []Loss) ([]Loss, error) {
	var versions []Loss
	err := try(func() error {
		src, err := s.server(ctx, b)
		if err != nil {
			return err
		}
		versions, err = src.olderVersions(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	known, _, err := s.recordedLosses(ctx, b.Name)
	return mergeLosses(mergeLosses(known, seen), versions), err
}
