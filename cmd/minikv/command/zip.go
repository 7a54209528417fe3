package command

import (
	"strings"

	"github.com/spf13/cobra"

	"minikv/internal/object"
	"minikv/internal/ops/bulk"
)

func newZip(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "zip BUCKET[/KEY|/PREFIX/]... --output FILE", Short: "Download objects and folders as a zip archive",
		Long: "Download objects of one bucket as a zip archive. An argument that ends with a slash selects " +
			"all keys with that prefix. The command fails if you cannot read one of the objects, and " +
			"creates the file only after the whole archive has arrived.\n\n" +
			"Names that could leave the target directory, such as a/../b, get underscores instead. If " +
			"two names collide, one gets a number.",
		Example: "  minikv zip photos/2026/ --output 2026.zip\n  minikv zip docs/a/one.pdf docs/a/more/ --base a/ --output some.zip",
	}
	var (
		conn connection
		q    bulk.ZipRequest
	)
	conn.add(c, e)
	output := c.Flags().StringP("output", "o", "", "output file; - is standard output")
	typeFlags(c, "path", "output")
	c.Flags().StringVar(&q.Base, "base", "", "prefix to remove from the names in the archive")
	c.Args = func(cmd *cobra.Command, args []string) error {
		bothToStdout := e.json && *output == "-"
		if len(args) == 0 || *output == "" || bothToStdout {
			return usagef("%s takes a bucket, keys or prefixes, and --output, which must be a file with --json; see %[1]s --help", cmd.CommandPath())
		}
		return nil
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		q.Bucket, _ = object.SplitPath(args[0])
		for _, arg := range args {
			switch bucket, key := object.SplitPath(arg); {
			case bucket != q.Bucket:
				return usagef("%q is not in the bucket %s; an archive has the objects of one bucket", arg, q.Bucket)
			case key == "" || strings.HasSuffix(key, "/"):
				q.Prefixes = append(q.Prefixes, key)
			default:
				q.Keys = append(q.Keys, key)
			}
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		archive, err := cl.Download(cmd.Context(), "/admin/v1/objects/zip", q)
		if err != nil {
			return err
		}
		defer archive.Body.Close()
		n, err := saveObject(e, args[0], *output, archive)
		if err != nil || !e.json {
			return err
		}
		return printJSON(e.out, map[string]any{"output": *output, "size": n})
	}
	return c
}
