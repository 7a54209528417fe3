package meta

import (
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The last uses of access keys have their own table, so that recording them changes no identity,
// and makes no gateway reload a caller.

func keyUseKey(accessKey string) []byte { return namedKey(tableKeyUses, nil, accessKey) }

// recordingBegan is the access key under which the start of recording is stored.
const recordingBegan = ""

var errTooManyKeyUses = refuse(errs.LimitExceeded, "at most %d uses of access keys are stored or read at once", object.KeyUsesMax)

// lastUse returns the recorded time of an access key, or 0.
func lastUse(r getter, c *metapb.ClusterRow, accessKey string) (int64, error) {
	row := new(metapb.KeyUseRow)
	if _, err := load(r, keyUseKey(accessKey), row); err != nil || row.Index < RestoredAt(c) {
		return 0, err
	}
	return row.TimeMs, nil
}

func (t *txn) recordKeyUses(op *metapb.RecordKeyUses) error {
	if len(op.Uses) > object.KeyUsesMax {
		return errTooManyKeyUses
	}
	began, err := lastUse(t, t.m.cluster, recordingBegan)
	if err != nil {
		return err
	}
	if began == 0 {
		if err := t.store(keyUseKey(recordingBegan), &metapb.KeyUseRow{TimeMs: t.c.TimeMs, Index: t.index}); err != nil {
			return err
		}
	}
	for _, use := range op.Uses {
		if err := t.recordKeyUse(use); err != nil {
			return err
		}
	}
	return nil
}

func (t *txn) recordKeyUse(use *metapb.KeyUse) error {
	_, stored, err := t.peek(accessKeyKey(use.AccessKey))
	exists := stored || (use.Configured && use.AccessKey != recordingBegan)
	if err != nil || !exists {
		return err
	}
	last, err := lastUse(t, t.m.cluster, use.AccessKey)
	timeMs := min(use.TimeMs, t.c.TimeMs) // A gateway's fast clock must not hide later uses.
	if err != nil || timeMs <= last {
		return err
	}
	return t.store(keyUseKey(use.AccessKey), &metapb.KeyUseRow{TimeMs: timeMs, Index: t.index})
}

func (t *txn) forgetKeyUse(accessKey string) error {
	_, found, err := t.peek(keyUseKey(accessKey))
	if found {
		t.remove(keyUseKey(accessKey))
	}
	return err
}

func (v *view) keyUses(q *metapb.KeyUsesQuery) (_ *metapb.KeyUsesAnswer, err error) {
	if len(q.AccessKeys) > object.KeyUsesMax {
		return nil, errTooManyKeyUses
	}
	c := new(metapb.ClusterRow)
	if _, err := load(v.s, clusterKey, c); err != nil {
		return nil, err
	}
	a := &metapb.KeyUsesAnswer{TimesMs: make([]int64, len(q.AccessKeys))}
	for i, key := range q.AccessKeys {
		if a.TimesMs[i], err = lastUse(v.s, c, key); err != nil {
			return nil, err
		}
	}
	a.SinceMs, err = lastUse(v.s, c, recordingBegan)
	return a, err
}
