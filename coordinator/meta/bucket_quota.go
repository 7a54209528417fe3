package meta

import (
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// checkQuota refuses a command that increases the usage of a bucket or account and leaves it above
// its quota. A command that does not increase the usage passes.
func (t *txn) checkQuota() error {
	for _, c := range t.usages {
		r, old := c.row, c.old
		if r == nil {
			continue
		}
		// Data is charged to a snapshot when its last live reference is dropped, possibly by another
		// account. That is no reason to refuse the command that drops the reference.
		snapshots := max(old.GetSnapshotBytes(), r.SnapshotBytes)
		used, before := r.Bytes+r.UploadBytes+r.SnapshotBytes, old.GetBytes()+old.GetUploadBytes()+snapshots+t.uncounted.bytes
		what := "bucket"
		if c.key[1] == 'a' {
			what = "account"
		}
		switch {
		case r.QuotaBytes > 0 && used > r.QuotaBytes && used > before:
			return refuse(errs.QuotaExceeded, "the %s would hold %d bytes; its quota is %d", what, used, r.QuotaBytes)
		case r.QuotaObjects > 0 && r.Objects > r.QuotaObjects && r.Objects > old.GetObjects()+t.uncounted.objects:
			return refuse(errs.QuotaExceeded, "the %s would hold %d objects; its quota is %d", what, r.Objects, r.QuotaObjects)
		}
	}
	return nil
}

// setQuota sets the quota of a bucket or an account. Existing data above the quota stays.
func (t *txn) setQuota(op *metapb.SetQuota, res *metapb.Result) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	if op.Bucket != nil {
		b, err := t.bucket(op.Bucket)
		if err != nil {
			return err
		}
		if op.Imposed {
			if err := t.imposeQuota(b, op); err != nil {
				return err
			}
		}
		u, err := t.changeQuota(b, op.Bytes, op.Objects)
		res.Value = &metapb.Result_Usage{Usage: u}
		return err
	}
	if op.Account == "" {
		return refuse(errs.Invalid, "a quota is that of a bucket or an account")
	}
	u, err := t.usage(accountUsageKey(op.Account), true)
	if err != nil {
		return err
	}
	u.QuotaBytes, u.QuotaObjects = op.Bytes, op.Objects
	res.Value = &metapb.Result_Usage{Usage: u}
	return nil
}

// changeQuota sets the quota of a bucket, and returns its UsageRow.
func (t *txn) changeQuota(b *metapb.BucketRow, bytes, objects uint64) (*metapb.UsageRow, error) {
	if err := t.refuseLifting(b, bytes, objects); err != nil {
		return nil, err
	}
	u, err := t.startCount(b)
	if err != nil {
		return nil, err
	}
	was := quotaSetting(u)
	u.QuotaBytes, u.QuotaObjects = bytes, objects
	return u, t.keepSetting(b, &metapb.PastSettingRow{Was: was}, quotaSetting(u))
}
