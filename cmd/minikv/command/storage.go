package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/units"
)

func newStorage(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "storage", Short: "Choose erasure coding and compression for new objects",
		Long: "Choose how new objects are stored, for the whole store, a bucket or a storage class: as replicas or " +
			"erasure-coded, and compressed or not. Existing objects stay as they are; minikv convert changes their code.\n\n" +
			"See also minikv pool, which creates the erasure-coded pools.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	show := &cobra.Command{Use: "show [BUCKET]", Short: "Show how new objects are stored", Args: argsOf(0, 1)}
	runCall(e, show, func(ctx context.Context, cl *client.Client, args []string) (*ops.StorageAnswer, error) {
		return ops.Call(ctx, cl, ops.StorageShow, &ops.StorageShowRequest{Bucket: argAt(args, 0)}, nil)
	}, func(a *ops.StorageAnswer) error { return printStorage(e, a) })
	c.AddCommand(show, newStorageSet(e), newStorageUsage(e), newStorageStat(e))
	return c
}

func newStorageSet(e *env) *cobra.Command {
	var q ops.StorageSetRequest
	c := &cobra.Command{
		Use: "set [BUCKET]", Short: "Set the erasure code or compression of a bucket or the store", Args: argsOf(0, 1),
		Long: "Set how new objects of a bucket are stored, or without BUCKET those of the whole store. A rule for a " +
			"storage class goes before the rule for all classes, and a bucket's rules go before the store's. " +
			"The value default removes a rule.\n\n" +
			"With --compress on, encrypted objects are not compressed, because their stored size would " +
			"reveal something about their content. --compress encrypted compresses them too.",
		Example: "  minikv storage set logs --compress on\n  minikv storage set --class STANDARD_IA --code 4+2\n" +
			"  minikv storage set logs --code replicas --compress default",
	}
	c.Flags().StringVar(&q.Class, "class", "", "storage class that the rule is for, such as STANDARD_IA; all classes by default")
	c.Flags().StringVar(&q.Code, "code", "", "K+M of an existing pool, replicas, or default")
	c.Flags().StringVar(&q.Compress, "compress", "", "on, off, encrypted (on, also for encrypted objects), or default")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.StorageAnswer, error) {
		for _, name := range []string{"class", "code", "compress"} {
			if f := c.Flag(name); f.Changed && f.Value.String() == "" {
				return nil, usagef("--%s is empty; see minikv storage set --help", name)
			}
		}
		q.Bucket = argAt(args, 0)
		if q.Code == "" && q.Compress == "" {
			return nil, usagef("give --code, --compress, or both")
		}
		q.Code, q.Compress = strings.ToLower(q.Code), units.Choice(q.Compress)
		if err := checkStorageRule(&q); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.StorageSet, &q, nil)
	}, func(a *ops.StorageAnswer) error { return printStorage(e, a) })
	return c
}

// checkStorageRule returns a usage error for a value that no store accepts.
func checkStorageRule(q *ops.StorageSetRequest) error {
	if classes := s3.StorageClasses(); q.Class != "" && !slices.Contains(classes, strings.ToUpper(q.Class)) {
		return usagef("--class: %q is not a supported storage class: give one of %s", q.Class, strings.Join(classes, ", "))
	}
	if _, ok := object.ParseCompression(q.Compress); !ok && q.Compress != "" && q.Compress != "default" {
		return usagef("--compress: %q is not a compression setting: give on, off, encrypted or default", q.Compress)
	}
	if _, err := object.ParseCode(q.Code); err != nil && !slices.Contains([]string{"", "default", "replicas"}, q.Code) {
		return usagef("--code: %s; or give replicas or default", errs.Message(err))
	}
	return nil
}

func printStorage(e *env, a *ops.StorageAnswer) error {
	var rows [][]string
	for _, s := range a.Settings {
		code, compress := s.Code, s.Compress
		if s.RemovedCode != "" {
			code += " (the pool " + s.RemovedCode + " was removed)"
		} else if !s.OwnCode {
			code += " (default)"
		}
		if !s.OwnCompress {
			compress += " (default)"
		}
		rows = append(rows, []string{cmp.Or(s.Bucket, "(store)"), cmp.Or(s.Class, "(all)"), code, compress})
	}
	return table(e.out, "BUCKET CLASS CODE COMPRESSION", rows)
}

func newStorageUsage(e *env) *cobra.Command {
	var prefix string
	c := &cobra.Command{
		Use: "usage BUCKET", Short: "Show what compression saves, and how much space a bucket takes", Args: argsOf(1, 1),
		Long: "List all versions in a bucket and add up how they are stored. No object data is read. Data that copies " +
			"share counts for each copy. Unfinished uploads and what soft delete keeps are not included.",
	}
	c.Flags().StringVar(&prefix, "prefix", "", "only keys that begin with this prefix")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.StorageUsageAnswer, error) {
		return ops.Call(ctx, cl, ops.StorageUsage, &ops.StorageUsageRequest{Bucket: args[0], Prefix: prefix}, nil)
	}, func(a *ops.StorageUsageAnswer) error {
		fmt.Fprintf(e.out, "objects:      %d, of which %d are compressed\n", a.Objects, a.CompressedObjects)
		return printFootprint(e, a)
	})
	return c
}

func newStorageStat(e *env) *cobra.Command {
	var version string
	c := &cobra.Command{Use: "stat BUCKET KEY", Short: "Show how an object is stored", Args: argsOf(2, 2)}
	c.Flags().StringVar(&version, "version-id", "", "version of the object; the current one by default")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.StorageUsageAnswer, error) {
		return ops.Call(ctx, cl, ops.StorageStat, &ops.StorageStatRequest{Bucket: args[0], Key: args[1], Version: version}, nil)
	}, func(a *ops.StorageUsageAnswer) error { return printFootprint(e, a) })
	return c
}

func printFootprint(e *env, a *ops.StorageUsageAnswer) error {
	compression := "none"
	if from, to := a.UncompressedBytes, a.CompressedBytes; from > 0 {
		saved := from - min(from, to)
		compression = fmt.Sprintf("%s to %s, which saves %s (%.0f %% of the size)",
			bytesText(from), bytesText(to), bytesText(saved), 100*float64(saved)/float64(a.Bytes))
	}
	fmt.Fprintf(e.out, "size:         %s\ncompression:  %s\n", bytesText(a.Bytes), compression)
	if a.InlineBytes > 0 {
		fmt.Fprintf(e.out, "in metadata:  %s\n", bytesText(a.InlineBytes))
	}
	for _, p := range a.Pools {
		fmt.Fprintf(e.out, "%-14s%s, which takes %s\n", "as "+p.Code+":", bytesText(p.Bytes), bytesText(p.RawBytes))
	}
	_, err := fmt.Fprintf(e.out, "on volumes:   %s\n", bytesText(a.RawBytes))
	return err
}
