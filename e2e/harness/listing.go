package harness

import (
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// Row is an entry of a listing: a key, or a common prefix in parentheses.
type Row string

// NaiveList is the reference implementation of an S3 listing. It first rolls keys up into common
// prefixes, and then keeps the rows that sort after the marker after. A common prefix is therefore
// skipped both if the marker equals it and if the marker lies inside it.
func NaiveList(keys []string, prefix, delimiter, after string) (out []Row) {
	sorted := slices.Clone(keys)
	slices.Sort(sorted)
	for _, k := range sorted {
		if !strings.HasPrefix(k, prefix) {
			continue
		}
		name, shown := k, Row(k)
		if i := strings.Index(k[len(prefix):], delimiter); delimiter != "" && i >= 0 {
			name = k[:len(prefix)+i+len(delimiter)]
			shown = Row("(" + name + ")")
		}
		if name > after && (len(out) == 0 || out[len(out)-1] != shown) {
			out = append(out, shown)
		}
	}
	return out
}

// RowsOf returns the keys and common prefixes of a listing page as rows, in sorted order.
func RowsOf(contents []types.Object, prefixes []types.CommonPrefix) (out []Row) {
	for _, o := range contents {
		out = append(out, Row(aws.ToString(o.Key)))
	}
	for _, p := range prefixes {
		out = append(out, Row("("+aws.ToString(p.Prefix)+")"))
	}
	slices.SortFunc(out, func(a, b Row) int {
		return strings.Compare(strings.Trim(string(a), "()"), strings.Trim(string(b), "()"))
	})
	return out
}
