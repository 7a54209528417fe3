package identity

import (
	"encoding/base64"
	"slices"
	"strings"

	"minikv/proto/metapb"
)

// Paging holds the pagination parameters of a list request.
type Paging struct {
	Marker     string
	MaxItems   int
	PathPrefix string
}

// Page holds the pagination fields of a list response.
type Page struct {
	IsTruncated bool
	Marker      string `json:",omitempty"`
}

const (
	pageDefault = 100
	pageMax     = 1000
)

// bounds validates the parameters, and returns the name after which the page starts and the page
// size.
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

// list reads one page of the identities of a kind whose path begins with q.PathPrefix.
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

// paginate sorts an in-memory list by name and returns the requested page. The marker is the last
// name of the previous page, so paging continues correctly even if that entry has been deleted.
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
