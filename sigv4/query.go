package sigv4

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
)

// queryParamsMax is the maximum number of parameters in a query. S3 operations have at most about
// 30.
const queryParamsMax = 256

// Param is one query parameter, decoded. A parameter without '=' has HasValue false and an empty
// Value.
type Param struct {
	Name     string
	Value    string
	HasValue bool

	encName  string // strict encoding of Name
	encValue string // strict encoding of Value
}

// Query is a parsed query string. It keeps the parameters in the order in which they were sent,
// including duplicates.
type Query []Param

// ParseQuery parses the raw query of a request target, without the '?'. '+' means a space, and ';'
// is an ordinary character. It returns InvalidURI for an invalid escape, invalid UTF-8, or more
// than 256 parameters. Unlike url.URL.Query, it never silently drops a parameter.
func ParseQuery(raw string) (Query, error) {
	if raw == "" {
		return nil, nil
	}
	n := strings.Count(raw, "&") + 1
	if n > queryParamsMax {
		return nil, newError(CodeInvalidURI, "The query string has more than %d parameters.", queryParamsMax)
	}
	q := make(Query, 0, n)
	for pair := range strings.SplitSeq(raw, "&") {
		if pair == "" {
			continue
		}
		rawName, rawValue, hasValue := strings.Cut(pair, "=")
		p := Param{HasValue: hasValue}
		var okName, okValue bool
		p.Name, p.encName, okName = reencode(rawName, true)
		p.Value, p.encValue, okValue = reencode(rawValue, true)
		if !okName || !okValue {
			return nil, newError(CodeInvalidURI, "Couldn't parse the specified URI: bad escape in the query string.")
		}
		q = append(q, p)
	}
	return q, nil
}

// Get returns the first value of name, or "".
func (q Query) Get(name string) string {
	v, _ := q.Lookup(name)
	return v
}

// Has reports whether name is present, with or without a value.
func (q Query) Has(name string) bool {
	_, ok := q.Lookup(name)
	return ok
}

// Lookup returns the first value of name and whether it is present.
func (q Query) Lookup(name string) (string, bool) {
	for i := range q {
		if q[i].Name == name {
			return q[i].Value, true
		}
	}
	return "", false
}

// asHeader returns the value of the x-amz-* query parameter that substitutes for a signed header
// that was not sent. The AWS SDK for JavaScript v2 signs such a name as both a header and a
// parameter, and S3 lets the users of its URLs omit the header.
func (q Query) asHeader(lower string, one *[1]string) ([]string, bool) {
	if !strings.HasPrefix(lower, "x-amz-") {
		return nil, false
	}
	for i := range q {
		if strings.EqualFold(q[i].Name, lower) {
			one[0] = q[i].Value
			return one[:], true
		}
	}
	return nil, false
}

// Count returns how often name occurs.
func (q Query) Count(name string) int {
	n := 0
	for i := range q {
		if q[i].Name == name {
			n++
		}
	}
	return n
}

// Values returns the query as url.Values.
func (q Query) Values() url.Values {
	v := make(url.Values, len(q))
	for _, p := range q {
		v[p.Name] = append(v[p.Name], p.Value)
	}
	return v
}

// appendCanonical appends the canonical query string to dst. The parameters are strictly encoded,
// and sorted by encoded name and then by encoded value. The parameter named skip is omitted. order
// is scratch space, which is returned for reuse.
func (q Query) appendCanonical(dst []byte, skip string, order []int) ([]byte, []int) {
	return q.appendSorted(dst, skip, order, true)
}

// appendSorted implements appendCanonical. If byValue is false, the values of a repeated name keep
// their original order.
func (q Query) appendSorted(dst []byte, skip string, order []int, byValue bool) ([]byte, []int) {
	order = order[:0]
	for i := range q {
		if skip == "" || q[i].Name != skip {
			order = append(order, i)
		}
	}
	slices.SortFunc(order, func(a, b int) int {
		if !byValue {
			return cmp.Or(strings.Compare(q[a].encName, q[b].encName), a-b)
		}
		return cmp.Or(strings.Compare(q[a].encName, q[b].encName), strings.Compare(q[a].encValue, q[b].encValue))
	})
	for n, i := range order {
		if n > 0 {
			dst = append(dst, '&')
		}
		dst = append(dst, q[i].encName...)
		dst = append(dst, '=')
		dst = append(dst, q[i].encValue...)
	}
	return dst, order
}
