package policy

import (
	"math/bits"
	"strings"
)

// head holds up to the first eight bytes of the literal prefix that all S3 resources of a statement
// share. Zero matches every resource. A policy stores its heads in one compact slice, so that a
// decision can skip most statements of a long policy without loading them.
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

// firstBytes packs up to the first eight bytes of s into an integer, big-endian and padded with
// zeros.
func firstBytes(s string) (first uint64) {
	for i := range min(len(s), 8) {
		first |= uint64(s[i]) << (56 - 8*i)
	}
	return first
}

// mayMatch reports whether the statement may cover a resource whose firstBytes are first. It is
// always true for an ARN.
func (h head) mayMatch(first uint64, arn bool) bool {
	rest := bits.TrailingZeros64(uint64(h)) &^ 7 // the number of padding bits, in whole bytes
	return arn || first>>rest == uint64(h)>>rest
}
