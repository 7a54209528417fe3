package object

import "minikv/proto/metapb"

// QuotaBytesUsed returns the bytes that count toward the size quota of a bucket or an account.
func QuotaBytesUsed(u *metapb.UsageRow) uint64 {
	return u.GetBytes() + u.GetUploadBytes() + u.GetSnapshotBytes()
}

// QuotaShare returns the used share of the fuller one of the two quotas, or 0 if there is none.
func QuotaShare(u *metapb.UsageRow) (share float64) {
	if quota := u.GetQuotaBytes(); quota > 0 {
		share = float64(QuotaBytesUsed(u)) / float64(quota)
	}
	if quota := u.GetQuotaObjects(); quota > 0 {
		share = max(share, float64(u.Objects)/float64(quota))
	}
	return share
}
