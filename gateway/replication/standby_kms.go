package replication

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/kms"
	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The two sites of a pair have separate KMS keys. This file matches the keys by name.

// keyName returns the name of the local KMS key with the ARN master. An empty master stands for the
// store's default key.
func (l *link) keyName(ctx context.Context, master string) (string, error) {
	if master == "" {
		return kms.DefaultAlias, nil
	}
	if name, ok := l.keyNames.Load(master); ok {
		return name.(string), nil
	}
	name, err := l.keys.NameOf(ctx, master)
	if err == nil {
		l.keyNames.Store(master, name)
	}
	return name, err
}

// AnswerList serves the other site's LIST request with a page of the bucket's versions.
func (s *Service) AnswerList(ctx context.Context, b *metapb.BucketRow, q *standbypb.Request) (*standbypb.Response, error) {
	a, err := (&standbyrpc.Local{Meta: s.meta, Row: b}).List(ctx, q)
	if err != nil {
		return nil, err
	}
	l := &link{Service: s, bucket: b}
	a.KmsKeys = make([]string, len(a.Entries))
	for i, e := range a.Entries {
		switch seal := e.Row.Seal; {
		// A version that cannot be sent is listed as SSE-C, because every release leaves such objects
		// alone. See listedAsUnsendable.
		case l.omitReason(e.Row, standbyRules[0]) != "":
			e.Row.Seal = &metapb.Seal{Kind: object.SealedByCustomer}
		case seal.GetKind() == object.SealedByMaster:
			if a.KmsKeys[i], err = l.keyName(ctx, seal.Master); err != nil {
				return nil, err
			}
			seal.Master = ""
		}
	}
	a.Position, err = standbyrpc.Position(ctx, s.meta)
	return a, err
}

// unmatchedKey returns the name of a version's KMS key at the site where the version was written,
// if the copy at the other site is encrypted with a key of a different name. Otherwise it returns
// "".
func (s *standby) unmatchedKey(ctx context.Context, v standbyrpc.Version) (string, error) {
	copied := v.There.GetSeal().GetMaster()
	if v.Here.GetSeal().GetKind() != object.SealedByMaster || copied == "" {
		return "", nil
	}
	original, err := s.keyName(ctx, v.Here.Seal.Master)
	if pairStatus(s.bucket, v.Here) == statusReplica {
		original, copied = copied, original
	}
	if err != nil || original == kms.DefaultAlias || strings.EqualFold(original, copied) {
		return "", err
	}
	return original, nil
}

// repairKey handles a version whose copy is encrypted with a different KMS key. If the version was
// written at this site and the standby has since gained a key with the right name, repairKey sends
// the version again. Otherwise it only counts the mismatch.
func (t *transfer) repairKey(ctx context.Context, v standbyrpc.Version) (replaced bool, err error) {
	name, err := t.unmatchedKey(ctx, v)
	if err != nil || name == "" {
		return false, err
	}
	if pairStatus(t.bucket, v.Here) != statusReplica {
		var a *standbypb.Response
		if a, err = t.compareWithPeer(ctx, []identity{{kindKMSKey, name}}); err == nil && len(a.Lacking) == 0 {
			replaced, err = t.replace(ctx, v, false)
		}
	}
	if err == nil && !replaced && t.recordsPositions() {
		t.state.countOtherKey(name)
	}
	return replaced, err
}

const otherKeyAdvice = "add that key at both sites, and run minikv replicate resync while the site that wrote them is the primary; " +
	"locked versions keep their key"

// otherKeyNotes returns notes for users about the versions whose KMS keys differ between the sites.
// counts is keyed by the name of the original key.
func otherKeyNotes(counts map[string]uint64) (notes []string) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		notes = append(notes, fmt.Sprintf("versions that one site has encrypted with another KMS key than %q: %d; %s", name, counts[name], otherKeyAdvice))
	}
	return notes
}
