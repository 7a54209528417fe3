package replication

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Every object for which the new rules send or delete more than the old rules must be in a part
// that widenedExports returns.
func TestWidenedExportsCoverEveryNewlyAffectedObject(t *testing.T) {
	allTags := []s3.Tag{{Key: "a", Value: "1"}, {Key: "b", Value: "1"}}
	onOff := rapid.SampledFrom([]bucketconfig.Switch{bucketconfig.Enabled, bucketconfig.Disabled})
	rules := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) *bucketconfig.ReplicationRule {
		return &bucketconfig.ReplicationRule{
			Prefix:        rapid.SampledFrom([]string{"", "x", "xy", "z"}).Draw(t, "prefix"),
			Tags:          rapid.SliceOfDistinct(rapid.SampledFrom(allTags), rapid.ID).Draw(t, "tags"),
			DeleteMarkers: onOff.Draw(t, "markers"), DeleteVersions: onOff.Draw(t, "versions"), Existing: onOff.Draw(t, "existing"), KMS: onOff.Draw(t, "kms"),
		}
	}), 0, 4)
	rapid.Check(t, func(t *rapid.T) {
		before, after := ruleSet(rules.Draw(t, "before")), ruleSet(rules.Draw(t, "after"))
		if wider := after.widenedExports(after); len(wider) > 0 {
			t.Fatalf("unchanged rules widen %v", wider)
		}
		wider := after.widenedExports(before)
		for _, key := range []string{"k", "x", "xy", "xyz", "z"} {
			for bits := range 8 {
				row := new(metapb.ObjectRow)
				for i, tag := range allTags {
					if bits>>i&1 == 1 {
						row.Tags = append(row.Tags, &metapb.Pair{Name: tag.Key, Value: tag.Value})
					}
				}
				if bits >= 4 {
					row.Seal = &metapb.Seal{Kind: object.SealedByMaster}
				}
				now, was := after.match(key, row), before.match(key, row)
				more := now != nil && (was == nil || now.Deletes() && !was.Deletes() || deletesVersions(now) && !deletesVersions(was) ||
					now.Existing == bucketconfig.Enabled && was.Existing != bucketconfig.Enabled)
				if more && !slices.ContainsFunc(wider, func(e export) bool { return strings.HasPrefix(key, e.prefix) && (e.kms || row.Seal == nil) }) {
					t.Fatalf("%q with %v gets more, but only %v is wider", key, row, wider)
				}
			}
		}
	})
}
