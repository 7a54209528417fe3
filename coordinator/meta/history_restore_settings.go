package meta

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A restore treats a bucket setting like a key: the setting can get back the value that it had
// before the unbroken streak of selected changes at the end of its history. The gateway decides
// which settings are restored.

// planSettings adds the settings of the bucket that the restore would change to the plan.
func (l *planner) planSettings(h *metapb.HistoryRow) error {
	return eachPastSetting(l.r, l.b.Id, l.spec.To, func(name string, it *kv.Iter, prefix []byte) error {
		var first, c *metapb.SettingChange // the first and the last streak of selected changes
		for ok := true; ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
			row, err := pastSettingAt(it)
			if err != nil {
				return err
			}
			at := bytes.Clone(it.Key()[len(prefix):])
			l.noteActor(at, row.By)
			selected := l.selects(at, row.By)
			if selected && (c == nil || c.Conflict) {
				c = &metapb.SettingChange{Was: row.Was, At: at, Buried: c != nil}
				first = cmp.Or(first, c)
			}
			if c != nil {
				c.By, c.TimeMs = row.By, row.TimeMs
				c.Conflict = !selected
			}
		}
		now, err := l.currentSetting(h, name)
		if err != nil || c == nil {
			return err
		}
		if name == object.SettingQuota {
			imposed, err := imposedQuota(l.r, l.b)
			if err != nil {
				return err
			}
			c.LiftsImposedQuota = lifts(imposed, c.Was.GetQuotaBytes(), c.Was.GetQuotaObjects())
		}
		if c.Same = proto.Equal(first.Was, now); !c.Same || name == ExpiresName {
			l.answer.Settings = append(l.answer.Settings, c)
		}
		return nil
	})
}

// currentSetting returns the current value of a setting of the bucket.
func (l *planner) currentSetting(h *metapb.HistoryRow, name string) (*metapb.Setting, error) {
	switch s := rowSetting(l.b, name); {
	case s != nil:
		return s, nil
	case name != object.SettingQuota:
		return storedDocument(l.r, l.b, name)
	case h.Deleted != nil:
		return quotaSetting(h.Quota), nil
	}
	u := new(metapb.UsageRow)
	_, err := load(l.r, []byte(bucketUsageKey(l.b.Id)), u)
	return quotaSetting(u), err
}

// putBackSetting restores a setting from the history, and returns the bucket's new row. Object lock
// cannot be turned off, so only its default retention is restored.
func (t *txn) putBackSetting(old *metapb.BucketRow, ref *metapb.PastSettingRef) (*metapb.BucketRow, error) {
	row := new(metapb.PastSettingRow)
	if found, err := t.load(pastSettingKey(old.Id, ref.Name, ref.At), row); err != nil || !found {
		return nil, cmp.Or(err, refuse(errs.Conflict, "the history of bucket %q was trimmed since the restore was planned", old.Name))
	}
	if _, twice, err := t.peek(pastSettingKey(old.Id, ref.Name, t.currentMoment().Stamp)); err != nil || twice {
		return nil, cmp.Or(err, refuse(errs.Invalid, "the restore names the setting %q twice", ref.Name))
	}
	switch was := row.Was; {
	case ref.Name == object.SettingVersioning:
		return t.changeVersioning(old, was.Versioning)
	case ref.Name == object.SettingObjectLock:
		b := proto.CloneOf(old)
		b.Lock, b.Revision = was.Lock, t.index
		return b, t.storeSetting(old, b, ref.Name)
	case ref.Name == object.SettingQuota:
		_, err := t.changeQuota(old, was.QuotaBytes, was.QuotaObjects)
		return old, err
	case rowSetting(old, ref.Name) != nil || hasSecrets(ref.Name) || ref.Name == object.ReplicationDocument:
		return nil, refuse(errs.Invalid, "a restore cannot bring back the setting %q", ref.Name)
	default:
		return t.changeDocument(old, &metapb.SetBucketConfig{
			Name: ref.Name, Document: was.Document, Bound: was.Bound, Expires: was.Expires, Workers: row.Workers,
		})
	}
}
