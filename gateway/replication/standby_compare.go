package replication

import (
	"context"
	"errors"
	"fmt"

	"minikv/gateway/events/feed"
	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/client/s3client"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func (s *standby) merge(ctx context.Context, r standbyrpc.Range, each func(standbyrpc.Version) (bool, error)) error {
	return standbyrpc.Merge(object.WithCaller(ctx, nil), s.local(), s.peer, r, each)
}

// differenceOf returns how a version differs between the listings of the two sites.
func differenceOf(v standbyrpc.Version) difference {
	id := object.VersionID(v.Row())
	switch {
	case v.There == nil:
		return difference{"missing", "the other site lacks version " + id}
	case v.Here == nil:
		return difference{"extra", "only the other site has version " + id}
	}
	switch what := pairing.Differs(v.Here, v.There); what {
	case "":
		return difference{}
	case pairing.OtherContent, "tags", "lock":
		return difference{what, "of version " + id}
	default:
		return difference{"metadata", fmt.Sprintf("%s of version %s", what, id)}
	}
}

// page merges the version listings of both sites. It ends after the key at which it has seen
// pageSize versions, so that no key is split across pages.
func (s *standby) page(ctx context.Context, after string, quick bool) (keyPage, error) {
	page := keyPage{last: after, done: true}
	versions := 0
	walk := s.turn != 0 // only a worker has a turn; a verification has none
	if err := s.checkSending(); walk && errors.Is(err, feed.Ignored) {
		return page, nil
	} else if walk && err != nil {
		return page, err
	}
	err := s.merge(ctx, standbyrpc.Range{After: after}, func(v standbyrpc.Version) (bool, error) {
		if v.Key != page.last {
			if page.done = versions < pageSize; !page.done {
				return false, nil
			}
			page.last = v.Key
			page.examined++
		}
		versions++
		name, err := s.unmatchedKey(ctx, v)
		if name != "" {
			page.otherKeys = append(page.otherKeys, name)
		}
		listed := len(page.keys) > 0 && page.keys[len(page.keys)-1] == v.Key
		compareAnyway := !quick || (walk && name != "")
		if !listed && (compareAnyway || differenceOf(v).kind != "") {
			page.keys = append(page.keys, v.Key)
		}
		return true, err
	})
	return page, err
}

// repair makes the standby's versions of a key equal to the local ones. It removes versions that
// only the standby has even if the walk's Delete is not set, because a rejoin has already saved the
// standby's own writes. It keeps versions that the standby could not have sent, because they may be
// the only copies of writes from its time as the primary.
func (s *standby) repair(ctx context.Context, lane int, key string, walk *metapb.ReplicationWalk) error {
	return s.repairVersions(ctx, lane, key, walk.Deep, 0)
}

// repairVersions implements repair. See transfer for importedAt.
func (s *standby) repairVersions(ctx context.Context, lane int, key string, deep bool, importedAt uint64) error {
	if err := s.checkSending(); err != nil {
		return err
	}
	return s.merge(ctx, standbyrpc.Range{Key: key}, func(v standbyrpc.Version) (bool, error) {
		row := v.Row()
		t := &transfer{standby: s, lane: lane, key: key, id: row, isNew: v.There == nil, keepLocked: true}
		if t.isNew {
			t.importedAt = importedAt
		}
		if err := t.repair(ctx, v, deep); !errors.Is(err, feed.Ignored) {
			return true, err
		}
		return true, nil
	})
}

func (t *transfer) repair(ctx context.Context, v standbyrpc.Version, deep bool) error {
	switch {
	case v.There == nil:
		return t.run(ctx)
	case v.Here == nil && listedAsUnsendable(v.There):
		return nil
	case v.Here == nil:
		return t.remove(ctx)
	}
	wrong, err := t.hasWrongData(ctx, v, deep)
	if err != nil {
		return err
	}
	if wrong {
		replaced, err := t.replace(ctx, v, true)
		if err == nil && !replaced {
			t.state.omit(t.key, "the standby has other or damaged data under the same version id, and object lock or its encryption keeps that")
		}
		return err
	}
	if replaced, err := t.repairKey(ctx, v); err != nil || replaced || differenceOf(v).kind == "" {
		return err
	}
	return t.run(ctx)
}

// listedAsUnsendable reports whether the other site has listed a version as one that it cannot
// send. AnswerList marks all such versions as encrypted with SSE-C.
func listedAsUnsendable(there *metapb.ObjectRow) bool {
	return there.Seal.GetKind() == object.SealedByCustomer
}

// hasWrongData reports whether the standby has a different object under the id of a version. If
// deep is true, it also reports a copy whose bytes differ or cannot be read.
func (t *transfer) hasWrongData(ctx context.Context, v standbyrpc.Version, deep bool) (bool, error) {
	if other := pairing.Differs(v.Here, v.There) == pairing.OtherContent; other || !deep || v.Here.Size == 0 || listedAsUnsendable(v.There) {
		return other, nil
	}
	d, err := t.compareData(ctx, t.key, v.Here)
	if errors.As(err, new(damagedReplicaError)) {
		return true, nil
	}
	return d.kind != "", err
}

// replace sends a version again to overwrite the standby's copy, and reports whether it did. At a
// standby without timelines, the copy must first be removed. Then replace acts only if wrong is
// true, and only after it has read the whole local object successfully.
func (t *transfer) replace(ctx context.Context, v standbyrpc.Version, wrong bool) (bool, error) {
	atomic := t.state.peerTimeline.Load() != 0 && !v.Here.DeleteMarker
	if !atomic && !wrong {
		return false, nil
	}
	if isLocked(v.There.Lock) || listedAsUnsendable(v.There) || t.omitReason(v.Here, standbyRules[0]) != "" {
		return false, nil
	}
	t.isNew = true
	t.replaces = atomic
	err := t.sendAgain(ctx)
	if s3client.Code(err) == standbyrpc.CodeLocked {
		t.replaces = false
		return false, nil
	}
	return err == nil, err
}

// isLocked reports whether a retention or a legal hold protects a version from removal.
func isLocked(l *metapb.Lock) bool { return retentionActive(l) || l.GetHold() == object.HoldOn }

// sendAgain sends the version, after removing the standby's copy unless the request replaces it.
func (t *transfer) sendAgain(ctx context.Context) error {
	if !t.replaces {
		if err := t.removeIfSendable(ctx); err != nil {
			return err
		}
	}
	return t.run(ctx)
}

func (t *transfer) removeIfSendable(ctx context.Context) error {
	obj, err := t.version(ctx, t.key, t.id)
	if err != nil {
		return err
	}
	if obj != nil && !obj.Row.DeleteMarker {
		if err := t.checkTransport(obj.Row); err != nil {
			return err
		}
		// Reading the whole object shows that the standby's copy is not the last readable one.
		if _, err := t.digestOf(ctx, t.key, obj); err != nil {
			return err
		}
	}
	return t.removeVersion(ctx)
}

func (s *standby) compare(ctx context.Context, key string, deep bool) (found difference, err error) {
	err = s.merge(ctx, standbyrpc.Range{Key: key}, func(v standbyrpc.Version) (_ bool, err error) {
		if found = differenceOf(v); found.kind == "" && deep && v.Here.Size > 0 {
			found, err = s.compareData(ctx, key, v.Here)
		}
		return found.kind == "", err
	})
	return found, err
}

func (s *standby) compareData(ctx context.Context, key string, row *metapb.ObjectRow) (difference, error) {
	obj, err := s.version(ctx, key, row)
	if err != nil || obj == nil {
		return difference{}, err
	}
	id := object.VersionID(row)
	same, err := s.sameBytes(ctx, key, obj, id)
	if err != nil || same {
		return difference{}, err
	}
	return difference{"content", "the data of version " + id}, nil
}
