package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// checkMove refuses streams, pipes and devices, which do not keep what they get or give.
func (c *Copy) checkMove() error {
	for _, p := range slices.Concat(c.Sources, []Path{c.Target}) {
		if !p.isLocal() {
			continue
		}
		if _, err := regularFileState(p.Key); p == Stream || errors.Is(err, errSpecialFile) {
			return usagef("%q is not a regular file or a directory; use minikv cp", p)
		}
	}
	return c.Filter.CheckDeletion()
}

// moveFiles moves symbolic links first, because their destinations may be among the other sources.
func (r *Run) moveFiles(ctx context.Context, c *Copy) error {
	others, err := r.collect(r.planCopies(ctx, c))
	if err != nil {
		return err
	}
	var links []Result
	others = slices.DeleteFunc(others, func(item Result) bool {
		if !item.isUsableLink() {
			return false
		}
		item.content.Key, item.Err = filepath.EvalSymlinks(item.Source.Key)
		links = append(links, item)
		return true
	})
	return r.each(ctx, r.copier(c), planOf(links), planOf(others))
}

func (item *Result) isUsableLink() bool {
	return item.Err == nil && item.Source.isLocal() && isLink(item.Source.Key)
}

func isLink(name string) bool {
	st, err := os.Lstat(name)
	return err == nil && st.Mode()&fs.ModeSymlink != 0
}

// finishMove deletes a source that was copied.
func (r *Run) finishMove(ctx context.Context, item *Result) error {
	if err := r.removeUnchanged(ctx, item); err != nil {
		return fmt.Errorf("copied, but not deleted: %w", err)
	}
	return nil
}
