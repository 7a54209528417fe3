package mc

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/object"
)

// checkSlashes refuses a move onto one of its own sources that a dropped leading slash hides. In a
// bucket that keeps leading slashes, the same move is an ordinary rename.
func (j job) checkSlashes(ctx context.Context, sourcePrefixes []string) error {
	if j.to.store == nil || j.from.bucket != j.to.bucket || j.from.key == j.to.key {
		return nil
	}
	to := j.to
	to.key = object.DropLeadingSlashes(to.key)
	amongSources := slices.ContainsFunc(sourcePrefixes, func(p string) bool { return strings.HasPrefix(to.id(), p) })
	if !amongSources && to.key != object.DropLeadingSlashes(j.from.key) {
		return nil
	}
	for _, p := range []place{j.from.place, j.to} {
		other, err := objectcmd.MeansOtherKey(ctx, p.store.s3, p.path())
		if err != nil {
			return unable(err, "check `%s`, so nothing was moved", p.arg)
		}
		if other {
			return fmt.Errorf("the bucket drops the leading slash of `%s`, so the move would overwrite a source; nothing was moved", p.arg)
		}
	}
	return nil
}
