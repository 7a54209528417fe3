package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/bucketcmd"
	"minikv/cmd/minikv/objectcmd"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
)

const bucketHelp = "Show the settings of a bucket, after changing those that a flag names. Other lifecycle rules and policy " +
	"statements stay. If one of them, or the bucket's ACL, defeats the change, the command names it and exits with 8. " +
	"For a whole bucket, --public off also makes it ignore the public ACLs of its objects.\n\n" +
	"The command asks before it allows public uploads or deletions, and before a new or shorter expiry applies to existing objects. " +
	"Without a terminal, these changes need --yes.\n\n" +
	"With --leading-slashes drop, the key /a in a request means a, as on MinIO. With keep, they are two keys, " +
	"as on AWS. A bucket cannot begin to drop them while it has a key, version, upload, history entry or " +
	"policy with such a name. This flag and --defaults need root's credentials and the REST API."

// bucketSettingsCommand holds the flags of minikv bucket, except those that bucketChange reads.
type bucketSettingsCommand struct {
	e       *env
	conn    connection
	slashes ops.BucketSetRequest
}

func newBucket(e *env) *cobra.Command {
	b := &bucketSettingsCommand{e: e}
	c := &cobra.Command{
		Use: "bucket [BUCKET]", Short: "Show or set a bucket's versioning, expiry and public access", Args: argsOf(0, 1),
		Long: bucketHelp, RunE: b.run,
		Example: "  minikv bucket photos\n  minikv bucket photos --versioning on --expire-noncurrent 30d\n" +
			"  minikv bucket photos --folder tmp --expire 7d\n  minikv bucket photos --public download\n" +
			"  minikv bucket --defaults --leading-slashes keep",
	}
	f := c.Flags()
	addBucketChangeFlags(f)
	e.addYesFlag(c, "allowing public uploads or deletions, or expiring existing objects")
	f.StringVar(&b.slashes.LeadingSlashes, object.SettingSlashes, "", "keep or drop the slashes at the start of a key")
	f.BoolVar(&b.slashes.Defaults, "defaults", false, "show or change --leading-slashes for new buckets, instead of a bucket")
	b.conn.add(c, e)
	return c
}

func (b *bucketSettingsCommand) run(c *cobra.Command, args []string) error {
	name := argAt(args, 0)
	b.slashes.Bucket = name
	if err := b.slashes.BucketShowRequest.Check(); err != nil {
		return usagef("give either a bucket or --defaults; minikv buckets lists the buckets")
	}
	change, err := bucketChange(c.Flags())
	if err != nil {
		return err
	}
	if b.slashes.Defaults || c.Flags().Changed(object.SettingSlashes) {
		if !change.IsEmpty() {
			return usagef("--defaults and --leading-slashes do not go with the other settings; run two commands")
		}
		return b.runSlashes(c)
	}
	store, err := b.conn.openStore(c.Context())
	if err != nil {
		return objectError{err}
	}
	settings, err := b.apply(c.Context(), store.Bucket(name), change)
	if err != nil {
		return objectError{about(objectcmd.Path{Bucket: name}, err)}
	}
	if err := b.print(settings); err != nil {
		return err
	}
	if unmet := change.Unmet(c.Context(), store.Bucket(name), settings); len(unmet) > 0 {
		return unmetError(unmet)
	}
	return nil
}

// apply makes a change, and returns the settings after it.
func (b *bucketSettingsCommand) apply(ctx context.Context, bucket *s3client.Bucket, change *bucketcmd.Change) (*bucketcmd.Settings, error) {
	now, err := bucketcmd.Read(ctx, bucket)
	if err != nil || change.IsEmpty() {
		return now, err
	}
	if err := change.Check(now); err != nil {
		return nil, err
	}
	err = b.e.consent(ctx, func() (loss, error) {
		consequences, err := change.Consequences(ctx, bucket, now)
		return loss{count: uint64(len(consequences)), text: strings.Join(consequences, " ")}, err
	})
	if err != nil {
		return nil, err
	}
	if err := change.Apply(ctx, bucket, now); err != nil {
		return nil, err
	}
	return bucketcmd.Read(ctx, bucket)
}

func (b *bucketSettingsCommand) print(s *bucketcmd.Settings) error {
	if b.e.json {
		return printJSON(b.e.out, s)
	}
	rows := [][]string{{"versioning", s.Versioning}}
	rows = append(rows, bucketRows("expiry", s.Expiry, s.KnowsExpiry())...)
	rows = append(rows, bucketRows("public", s.Public, s.KnowsPublic())...)
	rows = append(rows, []string{object.SettingSlashes, s.LeadingSlashes})
	for _, note := range s.Notes {
		rows = append(rows, []string{"note", note})
	}
	if len(s.Unreadable) > 0 {
		rows = append(rows, []string{"note", "you may not read: " + strings.Join(s.Unreadable, ", ")})
	}
	return table(b.e.out, "SETTING VALUE", rows)
}

// bucketRows returns a row for each value of a setting. complete says that it has no others.
func bucketRows[T fmt.Stringer](setting string, values []T, complete bool) (rows [][]string) {
	for _, v := range values {
		rows = append(rows, []string{setting, printable(v.String())})
	}
	switch {
	case !complete:
		return append(rows, []string{setting, bucketcmd.Unknown})
	case len(rows) == 0:
		return [][]string{{setting, "off"}}
	}
	return rows
}

// unmetError lists what defeats a change of a bucket's settings.
type unmetError []string

func (e unmetError) Error() string {
	return "the change was made, but this still applies: " + printable(strings.Join(e, "; ")) +
		"; change it with another --folder, in the console or with an S3 client"
}

func (unmetError) ExitCode() (int, exitRank) { return ExitDegraded, rankResult }

func (b *bucketSettingsCommand) runSlashes(c *cobra.Command) error {
	a, err := b.callSlashes(c)
	if err != nil {
		return err
	}
	if b.e.json {
		return printJSON(b.e.out, a)
	}
	return table(b.e.out, "SETTING VALUE", [][]string{{object.SettingSlashes, a.LeadingSlashes}})
}

func (b *bucketSettingsCommand) callSlashes(c *cobra.Command) (*ops.BucketSettings, error) {
	cl, err := b.conn.open()
	if err != nil {
		return nil, err
	}
	q := &b.slashes
	if !c.Flags().Changed(object.SettingSlashes) {
		return ops.Call(c.Context(), cl, ops.BucketShow, &q.BucketShowRequest, nil)
	}
	q.LeadingSlashes = strings.ToLower(q.LeadingSlashes)
	if err := q.Check(); err != nil {
		return nil, usagef("%s", errs.Message(err))
	}
	return ops.Call(c.Context(), cl, ops.BucketSet, q, nil)
}
