package command

import (
	"context"
	"io"
	"log"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/spf13/cobra"
	"golang.org/x/net/http/httpguts"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/progress"
	"minikv/internal/object"
)

func newCp(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "cp SOURCE... TARGET", Short: "Upload, download or copy objects",
		Long: "Copy files to objects, objects to files, or objects within the store. Only an argument that begins " +
			"with s3:// is remote, and - is standard input or output. Sources keep their names in a target that is " +
			"a bucket or a directory, or that ends with a slash. Existing objects and files are replaced, but " +
			"only by a complete copy.\n\n" +
			"--recursive copies the contents of one folder or directory. It follows symbolic links to files. It " +
			"skips links to directories, special files, and downloads whose keys are not plain paths inside the " +
			"target, such as a/../b.\n\n" + filterHelp + "\n\n" + partialHelp,
		Example: "  minikv cp cat.jpg dog.jpg s3://photos/2026/\n  minikv cp --recursive s3://photos/2026 pictures\n" +
			"  tar c . | minikv cp - s3://backups/home.tar",
	}
	job := new(objectcmd.Copy)
	addVersionFlag(c)
	c.Flags().BoolVarP(&job.Recursive, "recursive", "r", false, "copy everything in the folder or directory")
	runCopy(e, c, job, math.MaxInt, &bulkCommand{doing: "copying", done: "copied"})
	return c
}

// runCopy gives c the flags and arguments that cp, mv and sync share, and makes it run job.
func runCopy(e *env, c *cobra.Command, job *objectcmd.Copy, argsMax int, bulk *bulkCommand) {
	bulk.addFlags(c)
	bulk.addBandwidthFlag(c)
	addFilterFlags(c, &job.Filter)
	f := c.Flags()
	f.BoolVarP(&job.NoClobber, "no-clobber", "n", false, "never replace an existing object or file")
	contentType := f.String("content-type", "", "content type of the new objects (default: that of the source, or derived from the file name)")
	cacheControl := f.String("cache-control", "", "Cache-Control header of the new objects, such as max-age=3600")
	class := f.String("storage-class", "", "storage class of the new objects, such as STANDARD_IA")
	metadata := f.StringArray("metadata", nil, "user metadata to add to the new objects, as NAME=VALUE[,NAME=VALUE]; may be repeated")
	c.Args = func(c *cobra.Command, args []string) error {
		if err := argsOf(2, argsMax)(c, args); err != nil {
			return err
		}
		paths, err := parsePaths(args, copyPath)
		if err != nil {
			return err
		}
		job.Sources, job.Target = paths[:len(paths)-1], paths[len(paths)-1]
		if job.Target == objectcmd.Stream && e.json {
			return usagef("--json needs a file as the target, because the object's data is written to standard output")
		}
		job.Header, err = copyHeader(*contentType, *cacheControl, *class, *metadata)
		if err != nil {
			return usageError{err}
		}
		if err := applyVersion(c, job.Sources); err != nil {
			return usageError{err}
		}
		if job.Mode == objectcmd.Sync && bulk.deleteMax != nil && !job.Delete {
			return usagef("--max-delete needs --delete")
		}
		if err := job.Check(); err != nil {
			return usageError{err}
		}
		return nil
	}
	runStoreOn(e, c, &bulk.conn, func(ctx context.Context, store *objectcmd.Store) error {
		if job.Target == objectcmd.Stream && !bulk.dryRun {
			return catObject(ctx, e, store, job.Sources[0])
		}
		job.MayMeanDryRun = job.NoClobber && !e.spelledOut("--no-clobber")
		ctx, stop := cancelOnHangup(ctx)
		defer stop()
		if job.Sources[0] == objectcmd.Stream {
			job.In = objectcmd.ReadStream(ctx, e.in)
		}
		job.ReportReplaced = isTerminal(e.out) && !e.json && !bulk.quiet
		// The SDK's upload manager logs some of the errors that it also returns.
		defer log.SetOutput(log.Writer())
		log.SetOutput(io.Discard)
		return bulk.run(ctx, e, store, func(ctx context.Context, r *objectcmd.Run) error { return r.Copy(ctx, job) })
	})
}

// spelledOut reports whether the command line has the long form of a flag, which pflag does not
// tell from its letter.
func (e *env) spelledOut(flag string) bool {
	return slices.ContainsFunc(e.args, func(arg string) bool { return arg == flag || strings.HasPrefix(arg, flag+"=") })
}

// copyPath parses an argument of cp, which is local unless it is an S3 URI.
func copyPath(arg string) (objectcmd.Path, error) {
	if _, remote := object.CutScheme(arg); remote {
		return remotePath(arg)
	}
	if arg == "/dev/stdout" { // it may be redirected to a file, which a download would replace
		return objectcmd.Stream, nil
	}
	return objectcmd.Path{Key: arg}, nil
}

func copyHeader(contentType, cacheControl, class string, metadata []string) (http.Header, error) {
	h := http.Header{}
	if contentType != "" {
		h.Set("Content-Type", contentType)
	}
	if cacheControl != "" {
		h.Set("Cache-Control", cacheControl)
	}
	if class != "" {
		h.Set("X-Amz-Storage-Class", strings.ToUpper(class))
	}
	var pairs []string
	for _, text := range metadata {
		pairs = append(pairs, metadataPairs(text)...)
	}
	for _, pair := range pairs {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || !httpguts.ValidHeaderFieldName(name) {
			return nil, usagef("--metadata is %q; allowed: NAME=VALUE, such as author=ann", pair)
		}
		h.Set(objectcmd.MetaPrefix+name, value)
	}
	for name := range h {
		if !httpguts.ValidHeaderFieldValue(h.Get(name)) {
			return nil, usagef("%s is %q; remove its control characters", name, h.Get(name))
		}
	}
	return h, nil
}

// metadataPairs splits a list such as a=1,b=2, in which a backslash protects a comma. Any other
// text, such as colors=red,green, is one pair.
func metadataPairs(text string) []string {
	var pairs []string
	for piece := range strings.SplitSeq(text, ",") {
		if last := len(pairs) - 1; last >= 0 && strings.HasSuffix(pairs[last], `\`) {
			pairs[last] = strings.TrimSuffix(pairs[last], `\`) + "," + piece
			continue
		}
		name, _, isPair := strings.Cut(piece, "=")
		cutsQuotes := strings.Count(piece, `"`)%2 == 1
		if !isPair || !httpguts.ValidHeaderFieldName(name) || cutsQuotes {
			return []string{text}
		}
		pairs = append(pairs, piece)
	}
	return pairs
}

func newCat(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "cat BUCKET/KEY...", Short: "Write objects to standard output",
		Long:    "Write the contents of objects to standard output, one after another. The command stops at the first failure.",
		Example: "  minikv cat photos/notes.txt\n  minikv cat s3://backups/home.tar | tar x",
	}
	addVersionFlag(c)
	paths := pathArgs(c, 1, math.MaxInt)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		if e.json {
			return usagef("cat prints the object's data, so it has no --json; minikv stat --json describes an object")
		}
		for _, p := range *paths {
			if err := catObject(ctx, e, store, p); err != nil {
				return err
			}
		}
		return nil
	})
	c.Flag("json").Hidden = true
	return c
}

func catObject(ctx context.Context, e *env, store *objectcmd.Store, p objectcmd.Path) error {
	out, err := store.Open(ctx, p)
	if err != nil {
		return about(p, err)
	}
	defer out.Body.Close()
	line := progress.On(e.err, isTerminal(e.out)) // progress would overwrite the data on the screen
	defer line.End()
	_, err = io.Copy(e.out, line.Reader(out.Body, p.Key, aws.ToInt64(out.ContentLength)))
	return about(p, err)
}
