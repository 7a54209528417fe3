package identity

import (
	"encoding/base64"
	"slices"
	"strings"

	"minikv/proto/metapb"
)

// Paging is what a request for a list says of the page.
type Paging struct {
	Marker     string
	MaxItems   int
	PathPrefix string
}

// Page is what its answer says.
type Page struct {
	IsTruncated bool
	Marker      string `json:",omitempty"`
}

const (
	pageDefault = 100
	pageMax     = 1000
)

// bounds checks a page, and gives where it begins and how many it has.
func (q *Paging) bounds() (after string, n int, err error) {
	b, err := base64.RawURLEncoding.DecodeString(q.Marker)
	switch {
	case err != nil:
		return "", 0, fail(ValidationError, "Invalid Marker.")
	case q.MaxItems < 0 || q.MaxItems > pageMax:
		return "", 0, fail(ValidationError, "Value %d at 'maxItems' must be from 1 to %d.", q.MaxItems, pageMax)
	case q.MaxItems == 0:
		return string(b), pageDefault, nil
	}
	return string(b), q.MaxItems, nil
}

func marker(last string) string { return base64.RawURLEncoding.EncodeToString([]byte(last)) }

// list reads a page of identities of a kind below a path.
func (d *Draft) list(number uint32, q *Paging) (found []*metapb.IdentityRow, p Page, err error) {
	after, n, err := q.bounds()
	for err == nil {
		rows, more, readErr := d.Page(number, after, uint32(n)+1)
		if readErr != nil {
			return nil, p, readErr
		}
		for _, row := range rows {
			after = row.Name
			if !strings.HasPrefix(row.Path, q.PathPrefix) {
				continue
			}
			if len(found) == n {
				return found, Page{true, marker(found[n-1].Name)}, nil
			}
			found = append(found, row)
		}
		if !more {
			break
		}
	}
	return found, p, err
}

// paginate is a page of a list that is at hand, sorted by name: where a page ends, the next one
// begins even if that entry is gone by then.
func paginate[T any](all []T, name func(T) string, q *Paging) ([]T, Page, error) {
	after, n, err := q.bounds()
	if err != nil {
		return nil, Page{}, err
	}
	slices.SortStableFunc(all, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	all = slices.DeleteFunc(all, func(x T) bool { return name(x) <= after && after != "" })
	if len(all) > n {
		return all[:n], Page{true, marker(name(all[n-1]))}, nil
	}
	return all, Page{}, nil
}
