package meta

import (
	"bytes"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// A quota that the store's root imposes on a bucket of another account is also stored under the
// account and the bucket's name, where it outlives the bucket. The account may set a lower quota,
// but no higher one. Writes are checked only against the bucket's own UsageRow.

func imposedPrefix(account string) []byte { return appendEscaped([]byte{tableImposedQuotas}, account) }

func imposedKey(b *metapb.BucketRow) []byte { return append(imposedPrefix(b.Owner), b.Name...) }

// imposedQuota returns the limits that are imposed on a bucket, which are 0 if there are none.
func imposedQuota(r getter, b *metapb.BucketRow) (*metapb.UsageRow, error) {
	row := new(metapb.UsageRow)
	_, err := load(r, imposedKey(b), row)
	return row, err
}

// lowerLimit returns the stricter of two limits, of which 0 stands for none.
func lowerLimit(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// lifts reports whether a quota allows more than the imposed one.
func lifts(imposed *metapb.UsageRow, size, objects uint64) bool {
	return lowerLimit(imposed.QuotaBytes, size) != size || lowerLimit(imposed.QuotaObjects, objects) != objects
}

func (t *txn) imposeQuota(b *metapb.BucketRow, op *metapb.SetQuota) error {
	if op.Bytes == 0 && op.Objects == 0 {
		t.remove(imposedKey(b))
		return nil
	}
	return t.store(imposedKey(b), &metapb.UsageRow{QuotaBytes: op.Bytes, QuotaObjects: op.Objects})
}

// refuseLifting refuses a quota for b that allows more than the imposed one.
func (t *txn) refuseLifting(b *metapb.BucketRow, size, objects uint64) error {
	imposed, err := imposedQuota(t, b)
	if err != nil || !lifts(imposed, size, objects) {
		return err
	}
	return refuse(errs.AccessDenied, "the store's root has set the quota of bucket %q, and only root can raise or remove it", b.Name)
}

// applyImposedQuota lowers the quota of a new or restored bucket to the imposed one.
func (t *txn) applyImposedQuota(b *metapb.BucketRow, u *metapb.UsageRow) error {
	imposed, err := imposedQuota(t, b)
	u.QuotaBytes = lowerLimit(u.QuotaBytes, imposed.QuotaBytes)
	u.QuotaObjects = lowerLimit(u.QuotaObjects, imposed.QuotaObjects)
	return err
}

// dropImposedQuotas removes the imposed quotas of an account that is being removed.
func (t *txn) dropImposedQuotas(account string) error {
	return scanTable(t.b, imposedPrefix(account), func(k, _ []byte) (bool, error) {
		t.remove(bytes.Clone(k))
		return true, nil
	})
}
