package replication

import (
	"context"
	"errors"
	"fmt"

	"minikv/gateway/internal/feed"
	"minikv/gateway/internal/sites"
	"minikv/internal/object"
	"minikv/internal/pairing"
	"minikv/proto/metapb"
)

func (s *standby) merge(ctx context.Context, r sites.Range, each func(sites.Version) (bool, error)) error {
	return sites.Merge(object.WithCaller(ctx, nil), s.local(), s.peer, r, each)
}

// differenceOf says how a version differs between the sites.
func differenceOf(v sites.Version) difference {
	id := object.VersionText(v.Row().Version, v.Row().NullVersion)
	switch {
	case v.There == nil:
		return difference{"missing", "the other site lacks version " + id}
	case v.Here == nil:
		return difference{"extra", "only the other site has version " + id}
	}
	switch what := pairing.Differs(v.Here, v.There); what {
	case "":
		return difference{}
	case "content", "tags", "lock":
		return difference{what, "of version " + id}
	default:
		return difference{"metadata", fmt.Sprintf("%s of version %s", what, id)}
	}
}

// page ends with the key at which it has seen pageSize versions. The listings show everything but
// the data, so a walk gets only the keys that differ.
func (s *standby) page(ctx context.Context, after string, quick bool) (keyPage, error) {
	page, versions, walk := keyPage{last: after, done: true}, 0, s.turn != 0
	if err := s.sends(); walk && errors.Is(err, feed.Ignored) {
		return page, nil
	} else if walk && err != nil {
		return page, err
	}
	err := s.merge(ctx, sites.Range{After: after}, func(v sites.Version) (bool, error) {
		if v.Key != page.last {
			if page.done = versions < pageSize; !page.done {
				return false, nil
			}
			page.last = v.Key
			page.examined++
		}
		versions++
		if n := len(page.keys); (n == 0 || page.keys[n-1] != v.Key) && (!walk && !quick || differenceOf(v).kind != "") {
			page.keys = append(page.keys, v.Key)
		}
		return true, nil
	})
	return page, err
}

// repair also removes what only the standby has, whatever the walk says: a rejoin has saved the
// standby's own writes. Objects with SSE-C stay, because they may be from when it was the primary.
func (s *standby) repair(ctx context.Context, lane int, key string, _ *metapb.ReplicationWalk) error {
	if err := s.sends(); err != nil {
		return err
	}
	return s.merge(ctx, sites.Range{Key: key}, func(v sites.Version) (bool, error) {
		row := v.Row()
		if differenceOf(v).kind == "" || v.Here == nil && s.unsendable(row, everything[0]) != "" {
			return true, nil
		}
		t := &transfer{standby: s, lane: lane, key: key, id: row.Version, null: row.NullVersion, isNew: v.There == nil, keepLocked: true}
		if err := t.run(ctx); !errors.Is(err, feed.Ignored) {
			return true, err
		}
		return true, nil
	})
}

func (s *standby) compare(ctx context.Context, key string, deep bool) (found difference, err error) {
	err = s.merge(ctx, sites.Range{Key: key}, func(v sites.Version) (_ bool, err error) {
		if found = differenceOf(v); found.kind == "" && deep && v.Here.Size > 0 {
			found, err = s.compareData(ctx, key, v.Here)
		}
		return found.kind == "", err
	})
	return found, err
}

func (s *standby) compareData(ctx context.Context, key string, row *metapb.ObjectRow) (difference, error) {
	obj, err := s.version(ctx, key, row.Version, row.NullVersion)
	if err != nil || obj == nil {
		return difference{}, err
	}
	id := object.VersionText(row.Version, row.NullVersion)
	same, err := s.sameBytes(ctx, key, obj, id)
	if err != nil || same {
		return difference{}, err
	}
	return difference{"content", "the data of version " + id}, nil
}
