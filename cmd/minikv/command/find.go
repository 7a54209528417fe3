package command

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/object"
	"minikv/internal/ops/bulk"
	"minikv/internal/units"
)

func newFind(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "find BUCKET[/PREFIX]", Short: "Search a bucket by name, size or time", Args: oneArg("BUCKET[/PREFIX]"),
		Long: "Search the current objects below a prefix. The server filters the keys, and requires " +
			"s3:ListBucket for the prefix. Each line of the output has the time, the size in bytes and " +
			"the key, separated by tabs; with --json, each line is one JSON object.\n\n" + timeHelp,
		Example: "  minikv find photos --name '*.jpg' --after 7d\n  minikv find photos/2026/ --sort largest --limit 10\n  minikv find photos/2026/ --sum",
	}
	var (
		conn                            connection
		q                               bulk.FindRequest
		minSize, maxSize, after, before string
	)
	conn.add(c, e)
	f := c.Flags()
	f.StringVar(&q.Name, "name", "", "text that the key contains, in any case; with * or ?, a pattern for the file name")
	f.StringVar(&minSize, "min-size", "", "smallest size, such as 10MiB")
	f.StringVar(&maxSize, "max-size", "", "largest size")
	f.StringVar(&after, "after", "", "earliest modification time")
	f.StringVar(&before, "before", "", "time that the objects were modified before")
	f.StringVar(&q.Sort, "sort", "key", "order: key, largest, smallest, newest or oldest")
	limit := f.Int("limit", 0, "maximum number of objects (default: all, or 1000 in another order than key)")
	f.BoolVar(&q.Shallow, "shallow", false, "skip keys that have a slash after the prefix")
	f.BoolVar(&q.SumOnly, "sum", false, "print only the number and total size of the matching objects")
	typeFlags(c, "size", "min-size", "max-size")
	typeFlags(c, "time", "after", "before")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		q.Bucket, q.Prefix = object.SplitPath(args[0])
		least, err1 := sizeFlag("min-size", cmp.Or(minSize, "0"))
		most, err2 := sizeFlag("max-size", cmp.Or(maxSize, "0"))
		from, err3 := e.timeFlag("after", after)
		until, err4 := e.timeFlag("before", before)
		if err := cmp.Or(err1, err2, err3, err4); err != nil {
			return err
		}
		q.MinSize = least
		q.ModifiedAfter = from
		q.ModifiedBefore = until
		q.Limit = *limit
		if maxSize != "" {
			q.MaxSize = &most
		}
		if q.SumOnly && (*limit != 0 || q.Sort != "key") {
			return usagef("--sum cannot be combined with --limit or --sort")
		}
		if q.Sort == "key" {
			q.Limit = min(*limit, bulk.FindLimitMax)
		}
		if _, err := bulk.NewSearch(q); err != nil {
			return usageError{err}
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		return runFind(cmd.Context(), e, cl, q, *limit)
	}
	return c
}

func sizeFlag(name, text string) (uint64, error) {
	n, err := units.ParseSize(text)
	if err != nil {
		return 0, usagef("--%s: %w", name, err)
	}
	return uint64(n), nil
}

// runFind requests all pages of a search. If the results are sorted by key, it prints each page as
// it arrives. In any other order, it keeps the top results and prints them at the end.
func runFind(ctx context.Context, e *env, cl *client.Client, q bulk.FindRequest, limit int) error {
	var best []bulk.FoundObject
	var count, size uint64
	for left := limit; ; {
		var step bulk.FindResponse
		if err := callAdmin(ctx, cl, "objects/find", q, &step); err != nil {
			return err
		}
		count += step.Matched
		size += step.MatchedBytes
		q.Cursor = step.Cursor
		if q.Sort != "key" {
			best = bulk.Best(append(best, step.Objects...), q.Sort, cmp.Or(limit, bulk.FindLimitMax))
		} else if err := printFound(e, step.Objects); err != nil {
			return err
		} else if limit > 0 {
			left -= len(step.Objects)
			q.Limit = min(left, bulk.FindLimitMax)
			if left == 0 {
				return nil
			}
		}
		if step.Cursor == "" {
			break
		}
	}
	switch {
	case !q.SumOnly:
		return printFound(e, best)
	case e.json:
		return printJSON(e.out, map[string]uint64{"matched": count, "matched_bytes": size})
	}
	_, err := fmt.Fprintf(e.out, "objects  %d\nsize     %s (%d bytes)\n", count, bytesText(size), size)
	return err
}

func printFound(e *env, objects []bulk.FoundObject) (err error) {
	for i := 0; i < len(objects) && err == nil; i++ {
		o := objects[i]
		if e.json {
			err = printJSON(e.out, o)
		} else {
			_, err = fmt.Fprintf(e.out, "%s\t%d\t%s\n", o.Modified.Format(time.RFC3339), o.Size, printable(o.Key))
		}
	}
	return err
}
