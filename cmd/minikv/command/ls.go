package command

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/client/s3client"
)

func newLs(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "ls [BUCKET[/PREFIX]]", Short: "List buckets, or the objects and folders in one",
		Long: "List your account's buckets, or the keys that begin with a prefix. End a folder's name with a slash " +
			"to list its contents. Each line has the time in UTC, the size in bytes and the name, separated by " +
			"tabs. With --json, each line is a JSON object with the whole key.\n\n" +
			"With --incomplete, list the multipart uploads that were begun and not completed, below the prefix or in all " +
			"your buckets. Their parts count toward quotas, and minikv rm --incomplete aborts them.\n\n" +
			"Exits with 3 if no key has the prefix. minikv buckets also shows the buckets that others share with you.",
		Example: "  minikv ls\n  minikv ls photos/2026/\n  minikv ls --recursive s3://photos\n  minikv ls --incomplete -H",
	}
	var in objectcmd.Scope
	c.Flags().BoolVarP(&in.Recursive, "recursive", "r", false, "list all objects below the prefix, with their whole keys")
	c.Flags().BoolVar(&in.Versions, "versions", false, "list all versions and delete markers, newest first, with their IDs")
	incomplete := c.Flags().Bool("incomplete", false, "list incomplete multipart uploads instead of objects")
	readable := addReadableFlag(c)
	paths := pathArgs(c, 0, 1)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		if *incomplete && in.Versions {
			return usagef("an incomplete upload has no versions; leave out --versions")
		}
		if *incomplete {
			return listUnfinished(ctx, e, store, *paths, *readable)
		}
		if len(*paths) > 0 {
			p := (*paths)[0]
			err := store.List(ctx, p, in, func(entry s3client.Entry) error { return printEntry(e, p, in, entry, *readable) })
			if s3client.Code(err) == "AccessDenied" && !strings.HasSuffix(p.Key, "/") {
				err = fmt.Errorf("%w; if you may list only a folder, name it with its final slash: see minikv buckets", err)
			}
			return about(p, err)
		}
		if in != (objectcmd.Scope{}) {
			return usagef("--recursive and --versions need a bucket")
		}
		buckets, err := store.Buckets(ctx)
		if s3client.Code(err) == "AccessDenied" {
			return fmt.Errorf("%w; minikv buckets lists what you can use", err)
		}
		if err != nil {
			return err
		}
		for _, b := range buckets {
			entry := map[string]any{"bucket": b.Key, "created": b.Modified}
			if err := printLine(e, entry, "%s\t-\t%s\n", timeText(b.Modified), b.Key); err != nil {
				return err
			}
		}
		return nil
	})
	return c
}

func listUnfinished(ctx context.Context, e *env, store *objectcmd.Store, paths []objectcmd.Path, readable bool) error {
	paths, err := orAllBuckets(ctx, store, paths)
	if err != nil {
		return err
	}
	for _, p := range paths {
		err := store.ListUnfinished(ctx, p, func(u objectcmd.Unfinished) error {
			return printLine(e, u, "%s\t%s\t%s\n", timeText(u.Began), listedSize(u.Size, readable), printable(u.Path().String()))
		})
		if err != nil {
			return about(p, err)
		}
	}
	return nil
}

func printEntry(e *env, p objectcmd.Path, in objectcmd.Scope, entry s3client.Entry, readable bool) error {
	name := entry.Key
	if !in.Recursive {
		name = cmp.Or(name[strings.LastIndex(p.Key, "/")+1:], "./")
	}
	fields := []string{timeText(entry.Modified), listedSize(entry.Size, readable), printable(name)}
	switch {
	case entry.Prefix:
		fields[0], fields[1] = fmt.Sprintf("%-*s", len(fields[0]), "-"), "folder"
	case entry.Marker:
		fields[1] = "deleted"
	}
	if in.Versions {
		fields = append(fields, orDash(entry.Version))
	}
	return printLine(e, objectcmd.InfoOf(p.Bucket, entry), "%s\n", strings.Join(fields, "\t"))
}

func newStat(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "stat BUCKET[/KEY]", Short: "Show the size, headers and metadata of an object",
		Long: "Show the size, time, ETag, headers and metadata of an object, or the versioning and object lock of a " +
			"bucket. Exits with 3 if it does not exist.",
		Example: "  minikv stat photos/cat.jpg\n  minikv stat s3://photos --json",
	}
	addVersionFlag(c)
	paths := pathArgs(c, 1, 1)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		p := (*paths)[0]
		if p.Key == "" {
			b, err := store.StatBucket(ctx, p.Bucket)
			if err != nil {
				return about(p, err)
			}
			return printLine(e, b, "name         %s\nversioning   %s\nobject lock  %s\n", p, b.Versioning, b.ObjectLock)
		}
		o, err := store.Stat(ctx, p)
		if err != nil {
			return about(p, err)
		}
		if e.json {
			return printJSON(e.out, o)
		}
		w := tabwriter.NewWriter(e.out, 0, 0, 2, ' ', 0)
		fmt.Fprintf(w, "name\t%s\nsize\t%s (%d bytes)\nmodified\t%s\netag\t%s\nversion\t%s\n",
			printable(p.String()), bytesText(uint64(o.Size)), o.Size, timeText(o.Modified), o.ETag, orDash(o.Version))
		for _, name := range slices.Sorted(maps.Keys(o.Headers)) {
			fmt.Fprintf(w, "%s\t%s\n", name, printable(o.Headers[name]))
		}
		return w.Flush()
	})
	return c
}
