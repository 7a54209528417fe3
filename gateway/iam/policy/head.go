package policy

import (
	"math/bits"
	"strings"
)

// head is how the buckets and objects of a statement begin. Heads stand side by side, and most
// statements of a long policy are passed over by them alone: else each request would go
// through all the policy.
type head uint64

func headOf(s *statement) head {
	if s.notResource || len(s.resources) == 0 || len(s.wildcardARNs)+len(s.minio.patterns) > 0 {
		return 0
	}
	common := ""
	for i, p := range s.resources {
		if len(p) == 0 || p[0].kind != literal {
			return 0
		}
		if i == 0 {
			common = p[0].text
		}
		for !strings.HasPrefix(p[0].text, common) {
			common = common[:len(common)-1]
		}
	}
	return head(firstBytes(common))
}

// firstBytes are up to eight.
func firstBytes(s string) (first uint64) {
	for i := range min(len(s), 8) {
		first |= uint64(s[i]) << (56 - 8*i)
	}
	return first
}

// mayMatch is false only for statements that do not cover the resource.
func (h head) mayMatch(first uint64, arn bool) bool {
	rest := bits.TrailingZeros64(uint64(h)) &^ 7 // of eight bytes, those that the head does not have
	return arn || first>>rest == uint64(h)>>rest
}
