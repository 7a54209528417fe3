package payload

import (
	"bytes"
	"testing"

	"minikv/internal/object"
)

// Run bases are unique across random prefixes and generators, ascend within one prefix, and spread
// evenly over the shards.
func TestRunBasesAreUniqueAndOrdered(t *testing.T) {
	const shards, each = 256, runsPerPrefix + 1000
	seen := make(map[object.RunBase]bool)
	var perShard [shards]int
	for range 2 {
		b, before := new(baseGenerator), object.RunBase{}
		for i := range each {
			base := b.next(poolNumber)
			if seen[base] {
				t.Fatal("a name came twice")
			}
			if base.Blob(0) != object.BlobID(base) || base[0] != 0 {
				t.Fatalf("%v is no base of pool 0", base)
			}
			if i%runsPerPrefix > 0 && bytes.Compare(before[:], base[:]) >= 0 {
				t.Fatalf("%v after %v", base, before)
			}
			seen[base], before = true, base
			perShard[base.Blob(0).Shard(shards)]++
		}
	}
	for s, n := range perShard {
		if mean := 2 * each / shards; n < mean/2 || n > 2*mean {
			t.Errorf("shard %d has %d of %d runs", s, n, 2*each)
		}
	}
}
