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
		case l.unsendable(e.Row, everything[0]) != "": // see onlyCopy; every release leaves objects with SSE-C alone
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

// unmatchedKey returns the name of the KMS key that a version has at the primary, if the standby
// has encrypted it with another one.
func (s *standby) unmatchedKey(ctx context.Context, v sites.Version) (string, error) {
	theirs := v.There.GetSeal().GetMaster()
	if v.Here.GetSeal().GetKind() != object.SealedByMaster || theirs == "" {
		return "", nil
	}
	ours, err := s.keyName(ctx, v.Here.Seal.Master)
	if s.sends() != nil {
		ours, theirs = theirs, ours
	}
	if err != nil || ours == kms.DefaultAlias || strings.EqualFold(ours, theirs) {
		return "", err
	}
	return ours, nil
}

// repairKey sends a version again if the standby has got its KMS key since it stored it. Otherwise
// it counts a version that has another key there.
func (t *transfer) repairKey(ctx context.Context, v sites.Version) (replaced bool, err error) {
	name, err := t.unmatchedKey(ctx, v)
	if err != nil || name == "" {
		return false, err
	}
	a, err := t.askPeer(ctx, []identity{{kindKMSKey, name}})
	if err == nil && len(a.Lacking) == 0 {
		replaced, err = t.replace(ctx, v)
	}
	if err == nil && !replaced && t.records() {
		t.state.otherKey(name)
	}
	return replaced, err
}

// otherKeyNotes describes the versions that have another key at the standby, counted by the name of
// their key at the primary.
func otherKeyNotes(counts map[string]uint64) (notes []string) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		notes = append(notes, fmt.Sprintf("versions that the standby has encrypted with another KMS key than %q: %d; "+
			"add that key there, and run minikv replicate resync at the primary", name, counts[name]))
	}
	return notes
}
