package mc

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/client/s3client"
)

// removal holds the flags that select the objects that rm removes.
type removal struct {
	scope
	force   bool
	version string
	age     age
}

func (s *session) rm() *cobra.Command {
	var r removal
	var stdin bool
	var c *cobra.Command
	c = command("rm ALIAS/BUCKET/KEY ...", "Remove objects", 0, -1, func(ctx context.Context, args []string) error {
		switch {
		case len(args) == 0 && !stdin:
			return errors.New("mc rm takes: rm ALIAS/BUCKET/KEY ..., or --stdin")
		case c.Flags().Changed("version-id") && (r.recursive || r.versions):
			return errors.New("--version-id cannot be combined with --recursive or --versions")
		case (r.recursive || r.versions || stdin) && !r.force:
			return errors.New("Removal requires --force flag: --recursive, --versions and --stdin can remove many objects irreversibly")
		}
		remove := func(args ...string) error {
			return s.forEachArg(ctx, args, "remove", func(ctx context.Context, p place) error { return s.removePlace(ctx, p, &r) })
		}
		failed := remove(args...)
		if !stdin {
			return failed
		}
		lines := bufio.NewScanner(s.in)
		for ctx.Err() == nil && lines.Scan() {
			if lines.Text() != "" {
				failed = cmp.Or(remove(lines.Text()), failed)
			}
		}
		return cmp.Or(lines.Err(), ctx.Err(), failed)
	})
	f := c.Flags()
	f.BoolVarP(&r.recursive, "recursive", "r", false, "remove every key that starts with KEY")
	f.BoolVar(&r.force, "force", false, "confirm --recursive, --versions and --stdin; ignore missing objects")
	f.BoolVar(&r.versions, "versions", false, "remove all versions")
	f.StringVar(&r.version, "version-id", "", "remove only this version")
	f.Var(&r.age, "older-than", "remove only what is older than a duration (7d12h) or a date (2025.01.31)")
	f.BoolVar(&stdin, "stdin", false, "read names from standard input, one on each line")
	// In MinIO's mc, --dangerous allows removing from all buckets, which this mc refuses. The flag is
	// accepted and ignored.
	f.Bool("dangerous", false, "")
	_ = f.MarkHidden("dangerous") // The flag exists, so this cannot fail.
	return c
}

func (s *session) removePlace(ctx context.Context, p place, r *removal) error {
	if p.key == "" && !r.recursive {
		return errors.New("It is a bucket: `mc rb` removes it, and `mc rm --recursive --force` removes its objects")
	}
	if r.recursive || r.versions {
		return s.removeListed(ctx, p, r, s.printRemoved)
	}
	if r.version == "" || r.age.text != "" {
		out, err := p.head(ctx, r.version)
		if folder := p.asFolder(); r.force && errors.Is(err, errNoObject) && folder.key != p.key {
			// As in MinIO's mc, remove the folder marker of that name instead.
			return s.removePlace(ctx, p.at(folder.key), r)
		}
		if r.force && errors.Is(err, errNoObject) {
			return nil
		}
		if err != nil || !r.age.older(aws.ToTime(out.LastModified)) {
			return err
		}
	}
	_, err := p.store.s3.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &p.bucket, Key: &p.key, VersionId: objectcmd.Optional(r.version)})
	if err == nil {
		s.printRemoved(p, r.version)
	}
	return err
}

func (s *session) printRemoved(p place, version string) {
	if version == "" {
		s.printResult(fields{"key": p.arg}, "Removed `%s`.", p.arg)
	} else {
		s.printResult(fields{"key": p.arg, "versionID": version}, "Removed `%s` (versionId=%s).", p.arg, version)
	}
}

// removeListed removes the objects or versions below a prefix or, if r is not recursive, the
// versions of one key. It reports each deletion that the store refuses, such as that of a locked
// version, and continues.
func (s *session) removeListed(ctx context.Context, p place, r *removal, removed func(p place, version string)) error {
	bucket := &s3client.Bucket{Client: p.store.client, Name: p.bucket, Around: p.store.client.Retrying}
	var batch []s3client.Deletion
	var failed error
	flush := func() error {
		outcomes, err := bucket.DeleteMany(ctx, batch)
		if err != nil {
			return err
		}
		for i, d := range batch {
			if outcomes[i] == nil {
				removed(p.at(d.Key), d.Version)
				continue
			}
			s.printError(fmt.Errorf("Unable to remove `%s`. %s", p.at(d.Key).arg, errorText(outcomes[i])))
			failed = errReported
		}
		batch = batch[:0]
		return nil
	}
	err := p.walk(ctx, scope{recursive: true, versions: r.versions}, func(i item) error {
		if !r.recursive && i.key != p.key {
			return errStop // The key itself sorts first, so its versions are all done.
		}
		if !r.age.older(i.modified) {
			return nil
		}
		// Flush only when the next entry arrives, so that the marker for the next page is not deleted
		// before that page is requested.
		if len(batch) == s3client.DeleteManyMax {
			if err := flush(); err != nil {
				return err
			}
		}
		batch = append(batch, s3client.Deletion{Key: i.key, Version: i.version})
		return nil
	})
	if err != nil && !errors.Is(err, errStop) {
		return err
	}
	err = flush()
	return cmp.Or(err, failed)
}

func (p place) remove(ctx context.Context) error {
	if p.store == nil {
		return os.Remove(p.key)
	}
	_, err := p.store.s3.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &p.bucket, Key: &p.key})
	return err
}
