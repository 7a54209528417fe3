package replication

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/internal/sites"
	"minikv/gateway/internal/sites/standbypb"
	"minikv/gateway/kms"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The two sites of a pair have different KMS keys, and match them by name.

// keyName returns the name of the KMS key that a seal of this store names.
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

// AnswerList answers a request of the operation LIST.
func (s *Service) AnswerList(ctx context.Context, b *metapb.BucketRow, q *standbypb.Request) (*standbypb.Response, error) {
	a, err := (&sites.Local{Meta: s.meta, Row: b}).List(ctx, q)
	if err != nil {
		return nil, err
	}
	l := &link{Service: s, bucket: b}
	a.KmsKeys = make([]string, len(a.Entries))
	for i, e := range a.Entries {
		switch seal := e.Row.Seal; {
		case l.omitReason(e.Row, standbyRules[0]) != "": // see listedAsUnsendable; every release leaves objects with SSE-C alone
			e.Row.Seal = &metapb.Seal{Kind: object.SealedByCustomer}
		case seal.GetKind() == object.SealedByMaster:
			if a.KmsKeys[i], err = l.keyName(ctx, seal.Master); err != nil {
				return nil, err
			}
			seal.Master = ""
		}
	}
	a.Position, err = sites.Position(ctx, s.meta)
	return a, err
}

// unmatchedKey returns the name of the KMS key that a version has at the site where it was written,
// if the other site has encrypted it with another one.
func (s *standby) unmatchedKey(ctx context.Context, v sites.Version) (string, error) {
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

// repairKey sends a version of this site again if the standby has got its KMS key since it stored
// it. Otherwise it counts a version whose keys differ.
func (t *transfer) repairKey(ctx context.Context, v sites.Version) (replaced bool, err error) {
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

// otherKeyNotes describes the versions whose keys differ, counted by the name of their original
// key.
func otherKeyNotes(counts map[string]uint64) (notes []string) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		notes = append(notes, fmt.Sprintf("versions that one site has encrypted with another KMS key than %q: %d; %s", name, counts[name], otherKeyAdvice))
	}
	return notes
}
