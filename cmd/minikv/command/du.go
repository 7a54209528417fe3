package command

import (
	"context"
	"math"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/progress"
)

func newDu(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "du [BUCKET[/FOLDER]...]", Short: "Add up the sizes of the objects in a folder",
		Long: "Print the total size, the number of objects and the name of each folder, separated by tabs. Without an " +
			"argument, do so for each of your account's buckets. On a terminal, sizes have units.\n\n" +
			"For a whole bucket that has never had versioning, the store knows the totals. Otherwise, the command lists " +
			"every object.\n\n" + filterHelp,
		Example: "  minikv du\n  minikv du photos --depth 1\n  minikv du photos/2026 --exclude '*' --include '*.jpg'",
	}
	var o objectcmd.UsageOptions
	addFilterFlags(c, &o.Filter)
	readable := addReadableFlag(c)
	c.Flags().BoolVar(&o.Versions, "versions", false, "count all versions, not only the current ones")
	depth := c.Flags().Uint8P("depth", "d", 0, "also print the subfolders, down to this `number` of levels")
	paths := pathArgs(c, 0, math.MaxInt)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		if !c.Flag("human-readable").Changed {
			*readable = isTerminal(e.out)
		}
		folders, err := orAllBuckets(ctx, store, *paths)
		if err != nil {
			return err
		}
		for _, p := range folders {
			line := e.progress()
			o.Depth, o.Progress = int(*depth), func(listed int64) {
				line.Show(progress.State{What: "listing " + p.String(), Done: listed, Unit: "objects"})
			}
			o.Progress(0)
			all, err := store.Usage(ctx, p, o)
			line.End()
			if err != nil {
				return about(p, err)
			}
			for _, u := range all {
				if err := printLine(e, u, "%s\t%d\t%s\n", listedSize(u.Size, *readable), u.Objects, printable(u.Path)); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return c
}

func orAllBuckets(ctx context.Context, store *objectcmd.Store, paths []objectcmd.Path) ([]objectcmd.Path, error) {
	if len(paths) > 0 {
		return paths, nil
	}
	buckets, err := store.Buckets(ctx)
	for _, b := range buckets {
		paths = append(paths, objectcmd.Path{Bucket: b.Key})
	}
	return paths, err
}
