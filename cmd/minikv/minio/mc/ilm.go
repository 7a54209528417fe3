package mc

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/spf13/cobra"

	"minikv/internal/units"
)

// ilm returns the command that manages lifecycle rules. Its subcommands are available both under
// "ilm rule" and, as in older versions of MinIO's mc, directly under "ilm".
func (s *session) ilm() *cobra.Command {
	all := func() []*cobra.Command {
		return []*cobra.Command{
			s.addRule(),
			withAliases(s.listRules(), "list"),
			withAliases(s.removeRule(), "remove"),
			s.importRules(),
			s.exportRules(),
		}
	}
	rule := group("rule", "Rules by which objects expire", all()...)
	tier := unsupportedCommand("tier", "minikv keeps objects in one place")
	return group("ilm", "Rules by which objects expire", append(all(), rule, tier)...)
}

var errNoRules = errors.New("The lifecycle configuration does not exist")

func rules(ctx context.Context, p place) ([]types.LifecycleRule, error) {
	out, err := p.store.s3.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: &p.bucket})
	if errorCode(err) == "NoSuchLifecycleConfiguration" {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return out.Rules, nil
}

func putRules(ctx context.Context, p place, rules []types.LifecycleRule) error {
	if len(rules) == 0 {
		_, err := p.store.s3.DeleteBucketLifecycle(ctx, &s3.DeleteBucketLifecycleInput{Bucket: &p.bucket})
		return err
	}
	_, err := p.store.s3.PutBucketLifecycleConfiguration(ctx, &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &p.bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: rules}})
	return err
}

func (s *session) addRule() *cobra.Command {
	var (
		id, prefix, tags, larger, smaller string
		days, older, keep                 int32
		marker                            bool
	)
	var c *cobra.Command
	c = command("add ALIAS/BUCKET[/PREFIX]", "Add a rule", 1, 1, func(ctx context.Context, args []string) error {
		switch {
		case min(days, older, keep) < 0:
			return errors.New("days and numbers of versions cannot be negative")
		case days == 0 && (c.Flags().Changed("expire-days") || c.Flags().Changed("expiry-days")):
			return errors.New("--expire-days must be at least 1")
		case days > 0 && marker:
			return errors.New("one rule cannot have both --expire-days and --expire-delete-marker; add two rules")
		}
		return s.forEachArg(ctx, args, "add a rule to", func(ctx context.Context, p place) error {
			r := types.LifecycleRule{ID: &id, Status: types.ExpirationStatusEnabled}
			if id == "" {
				r.ID = aws.String(strings.ToLower(rand.Text()[:20]))
			}
			if days > 0 || marker {
				r.Expiration = &types.LifecycleExpiration{}
				if days > 0 {
					r.Expiration.Days = &days
				} else {
					r.Expiration.ExpiredObjectDeleteMarker = &marker
				}
			}
			if older > 0 || keep > 0 {
				r.NoncurrentVersionExpiration = &types.NoncurrentVersionExpiration{NoncurrentDays: aws.Int32(max(older, 1))}
				if keep > 0 {
					r.NoncurrentVersionExpiration.NewerNoncurrentVersions = &keep
				}
			}
			if r.Expiration == nil && r.NoncurrentVersionExpiration == nil {
				return errors.New("the rule does nothing: give --expire-days, --noncurrent-expire-days, --noncurrent-expire-newer or --expire-delete-marker")
			}
			var err error
			if r.Filter, err = filter(cmp.Or(prefix, p.key), tags, larger, smaller); err != nil {
				return err
			}
			// S3 only stores a bucket's rules as a whole. The new rule replaces one with the same ID.
			old, err := rules(ctx, p)
			if err != nil {
				return err
			}
			old = slices.DeleteFunc(old, func(o types.LifecycleRule) bool { return aws.ToString(o.ID) == *r.ID })
			if err := putRules(ctx, p, append(old, r)); err != nil {
				return err
			}
			s.printResult(fields{"id": *r.ID, "target": p.arg}, "Lifecycle configuration rule added with ID `%s` to %s.", *r.ID, p.arg)
			return nil
		})
	})
	f := c.Flags()
	f.StringVar(&id, "id", "", "name of the rule")
	f.StringVar(&prefix, "prefix", "", "only keys that begin so")
	f.StringVar(&tags, "tags", "", "only objects with these tags (a=b&c=d)")
	f.StringVar(&larger, "size-gt", "", "only larger objects")
	f.StringVar(&smaller, "size-lt", "", "only smaller objects")
	for _, name := range []string{"expire-days", "expiry-days"} {
		f.Int32Var(&days, name, days, "days until an object goes")
	}
	for _, name := range []string{"noncurrent-expire-days", "noncurrentversion-expiration-days"} {
		f.Int32Var(&older, name, older, "days until an older version goes")
	}
	f.Int32Var(&keep, "noncurrent-expire-newer", 0, "older versions that stay")
	f.BoolVar(&marker, "expire-delete-marker", false, "delete markers without versions go")
	return c
}

func filter(prefix, tags, larger, smaller string) (*types.LifecycleRuleFilter, error) {
	var set []types.Tag
	// MinIO's mc does not URL-decode the tags of a lifecycle rule, unlike other tags.
	for pair := range strings.SplitSeq(tags, "&") {
		key, value, _ := strings.Cut(pair, "=")
		if pair != "" {
			set = append(set, types.Tag{Key: &key, Value: &value})
		}
	}
	and := &types.LifecycleRuleAndOperator{Tags: set}
	conditions := len(set)
	if prefix != "" {
		and.Prefix = &prefix
		conditions++
	}
	for _, x := range []struct {
		text string
		into **int64
	}{{larger, &and.ObjectSizeGreaterThan}, {smaller, &and.ObjectSizeLessThan}} {
		if x.text == "" {
			continue
		}
		n, err := units.ParseSize(x.text)
		if err != nil {
			return nil, err
		}
		*x.into = &n
		conditions++
	}
	if conditions > 1 {
		return &types.LifecycleRuleFilter{And: and}, nil
	}
	f := &types.LifecycleRuleFilter{
		Prefix:                and.Prefix,
		ObjectSizeGreaterThan: and.ObjectSizeGreaterThan,
		ObjectSizeLessThan:    and.ObjectSizeLessThan,
	}
	if len(set) == 1 {
		f.Tag = &set[0]
	} else if conditions == 0 {
		f.Prefix = aws.String("")
	}
	return f, nil
}

func (s *session) listRules() *cobra.Command {
	var expiry, transition bool
	c := command("ls ALIAS/BUCKET", "List the rules", 1, 1, func(ctx context.Context, args []string) error {
		if expiry && transition {
			return errors.New("give only one of --expiry and --transition")
		}
		return s.forEachArg(ctx, args, "list the rules of", func(ctx context.Context, p place) error {
			all, err := rules(ctx, p)
			if err != nil {
				return err
			}
			if len(all) == 0 {
				return errNoRules
			}
			all = slices.DeleteFunc(all, func(r types.LifecycleRule) bool {
				expires := r.Expiration != nil || r.NoncurrentVersionExpiration != nil
				changesClass := len(r.Transitions)+len(r.NoncurrentVersionTransitions) > 0
				return (expiry && !expires) || (transition && !changesClass)
			})
			if s.json {
				s.printResult(fields{"target": p.arg, "config": fields{"Rules": formatRules(all)}}, "")
				return nil
			}
			for _, r := range all {
				fmt.Fprintf(s.out, "%s\t%s\t%s\n", aws.ToString(r.ID), r.Status, formatRule(r))
			}
			return nil
		})
	})
	c.Flags().BoolVar(&expiry, "expiry", false, "only rules that expire objects")
	c.Flags().BoolVar(&transition, "transition", false, "only rules that change the storage class")
	return c
}

func (s *session) removeRule() *cobra.Command {
	var id string
	var all, force bool
	c := command("rm ALIAS/BUCKET", "Remove rules", 1, 1, func(ctx context.Context, args []string) error {
		oneRule := id != "" && !all
		allRules := id == "" && all && force
		if !oneRule && !allRules {
			return errors.New("give --id ID, or --all --force")
		}
		return s.forEachArg(ctx, args, "remove rules of", func(ctx context.Context, p place) error {
			old, err := rules(ctx, p)
			if err != nil {
				return err
			}
			left := slices.DeleteFunc(slices.Clone(old), func(r types.LifecycleRule) bool { return all || aws.ToString(r.ID) == id })
			if !all && len(left) == len(old) {
				return fmt.Errorf("Rule ID `%s` not found", id) //nolint:staticcheck // MinIO's mc has the same message
			}
			if err := putRules(ctx, p, left); err != nil {
				return err
			}
			if all {
				s.printResult(fields{"target": p.arg, "all": true}, "Rules for `%s` removed.", p.arg)
			} else {
				s.printResult(fields{"target": p.arg, "id": id}, "Rule ID `%s` from target %s removed.", id, p.arg)
			}
			return nil
		})
	})
	c.Flags().StringVar(&id, "id", "", "name of the rule")
	c.Flags().BoolVar(&all, "all", false, "all rules")
	c.Flags().BoolVar(&force, "force", false, "really")
	return c
}

func (s *session) importRules() *cobra.Command {
	run := func(ctx context.Context, args []string) error {
		return s.forEachArg(ctx, args, "import rules to", func(ctx context.Context, p place) error {
			all, err := parseRules(s.in)
			if err != nil {
				return err
			}
			if err := putRules(ctx, p, all); err != nil {
				return err
			}
			s.printResult(fields{"target": p.arg}, "Lifecycle configuration imported successfully to `%s`.", p.arg)
			return nil
		})
	}
	return command("import ALIAS/BUCKET", "Set the rules to those of standard input (JSON)", 1, 1, run)
}

func (s *session) exportRules() *cobra.Command {
	return command("export ALIAS/BUCKET", "Print the rules as JSON", 1, 1, func(ctx context.Context, args []string) error {
		return s.forEachArg(ctx, args, "export the rules of", func(ctx context.Context, p place) error {
			all, err := rules(ctx, p)
			if err != nil || len(all) == 0 {
				return cmp.Or(err, errNoRules)
			}
			s.printJSON(fields{"Rules": formatRules(all)})
			return nil
		})
	})
}
