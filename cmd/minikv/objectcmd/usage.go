package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"minikv/internal/client/s3client"
	"minikv/internal/ops"
)

// Usage is the number and the total size of some objects.
type Usage struct {
	Path    string `json:"path"`
	Size    int64  `json:"size"`
	Objects int64  `json:"objects"`
}

// errPastKey ends a listing that has passed the only key of interest.
var errPastKey = errors.New("past the key")

// UsageOptions select what Usage counts and reports.
type UsageOptions struct {
	Filter   Filter
	Versions bool // count all versions
	Depth    int  // the number of levels of subfolders that get totals of their own
	// Progress is called with the number of keys that have been listed.
	Progress func(listed int64)
}

// Usage adds up the objects in a bucket or folder. If there is no such folder, p may name one
// object. The total of p is the last result, after those of its subfolders in sorted order.
func (s *Store) Usage(ctx context.Context, p Path, o UsageOptions) ([]Usage, error) {
	total, subfolders := Usage{Path: p.String()}, map[string]Usage{}
	isWholeBucket := p.Key == "" && !o.Filter.IsSet() && o.Depth == 0 && !o.Versions
	if isWholeBucket && s.readTotals(ctx, p.Bucket, &total) {
		return []Usage{total}, nil
	}
	var listed int64
	err := s.listFolderOrKey(ctx, p, o.Versions, func(e s3client.Entry, name string) {
		listed++
		o.Progress(listed)
		if e.Marker || o.Filter.excludes(name) {
			return
		}
		total.add(e)
		folder, names := p.folder(), strings.SplitAfter(name, "/")
		for _, below := range names[:min(o.Depth, len(names)-1)] {
			folder.Key += below
			u := subfolders[folder.Key]
			u.Path = folder.String()
			u.add(e)
			subfolders[folder.Key] = u
		}
	})
	all := slices.SortedFunc(maps.Values(subfolders), func(a, b Usage) int { return strings.Compare(a.Path, b.Path) })
	return append(all, total), err
}

// readTotals asks the store for its totals of a bucket. It reports false if the bucket must be
// listed instead. That listing also explains any error.
func (s *Store) readTotals(ctx context.Context, bucket string, u *Usage) bool {
	q := s3client.Request{Method: http.MethodHead, Bucket: bucket, Header: http.Header{ops.TotalsHeader: {"true"}}}
	resp, err := s.client.Send(ctx, q)
	if err != nil {
		return false
	}
	_ = resp.Body.Close() // it is empty
	var objects, size int64
	if _, err := fmt.Sscanf(resp.Header.Get(ops.TotalsHeader), ops.TotalsFormat, &objects, &size); err != nil {
		return false
	}
	u.Objects, u.Size = objects, size
	return true
}

func (u *Usage) add(e s3client.Entry) {
	u.Objects++
	u.Size += e.Size
}

// listFolderOrKey calls count with each entry in the folder p, or else of the key p, and with its
// name inside the folder.
func (s *Store) listFolderOrKey(ctx context.Context, p Path, versions bool, count func(e s3client.Entry, name string)) error {
	folder, in := p.folder(), Scope{Recursive: true, Versions: versions}
	missing := s.List(ctx, folder, in, func(e s3client.Entry) error {
		count(e, e.Key[len(folder.Key):])
		return nil
	})
	if !isEmptyListing(missing) {
		return missing
	}
	err := s.List(ctx, p, in, func(e s3client.Entry) error {
		if e.Key != p.Key {
			return errPastKey
		}
		missing = nil
		count(e, path.Base(e.Key))
		return nil
	})
	if errors.Is(err, errPastKey) {
		return missing
	}
	return err
}
