package mc

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/spf13/cobra"

	"minikv/gateway/auth/publicaccess"
	"minikv/internal/textenc"
)

const accessWords = "none, download, upload or public"

// anonymous returns the command that manages anonymous access. Older versions of MinIO's mc call it
// "policy".
func (s *session) anonymous() *cobra.Command {
	set := func(ctx context.Context, args []string) error {
		if _, ok := publicaccess.MinIOModes[args[0]]; !ok {
			return fmt.Errorf("unknown permission `%s`; allowed: %s", args[0], accessWords)
		}
		return s.forEachArg(ctx, args[1:], "set anonymous access of", func(ctx context.Context, p place) error {
			if err := p.setAnonymousAccess(ctx, args[0]); err != nil {
				return err
			}
			result := fields{"operation": "set", "bucket": p.arg, "permission": args[0]}
			s.printResult(result, "Access permission for `%s` is set to `%s`", p.arg, args[0])
			return nil
		})
	}
	c := withAliases(group("anonymous", "What everybody may do in a bucket",
		command("set PERMISSION ALIAS/BUCKET[/PREFIX]", "Let everybody download, upload, both (public) or neither (none)", 2, 2, set),
		command("get ALIAS/BUCKET[/PREFIX]", "Tell what everybody may do", 1, 1, func(ctx context.Context, args []string) error {
			return s.forEachArg(ctx, args, "get anonymous access of", func(ctx context.Context, p place) error {
				g, err := p.grants(ctx)
				if err == nil {
					word := g.Permission()
					s.printResult(fields{"operation": "get", "bucket": p.arg, "permission": word}, "Access permission for `%s` is `%s`", p.arg, word)
				}
				return err
			})
		}),
		command("set-json FILE ALIAS/BUCKET", "Set the policy of a bucket", 2, 2, func(ctx context.Context, args []string) error {
			return s.forEachArg(ctx, args[1:], "set the policy of", func(ctx context.Context, p place) error {
				b, err := textenc.ReadFile(args[0])
				if err != nil {
					return err
				}
				text := string(b)
				if _, err := p.store.s3.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: &p.bucket, Policy: &text}); err != nil {
					return err
				}
				s.printResult(fields{"operation": "set-json", "bucket": p.arg}, "Access permission for `%s` is set from `%s`", p.arg, args[0])
				s.warnAboutPolicy(ctx, p)
				return nil
			})
		}),
		withAliases(command("list ALIAS/BUCKET[/PREFIX]", "List the prefixes that are open to everybody", 1, 1, s.listAnonymous), "ls"),
		command("get-json ALIAS/BUCKET", "Print the policy of a bucket", 1, 1, func(ctx context.Context, args []string) error {
			return s.forEachArg(ctx, args, "get the policy of", func(ctx context.Context, p place) error {
				text, err := p.policy(ctx)
				if err == nil {
					fmt.Fprintln(s.out, cmp.Or(text, "{}"))
				}
				return err
			})
		})), "policy")
	help := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error { // Also accept the old form, "mc policy download x/b".
		if _, ok := publicaccess.MinIOModes[firstArg(args)]; ok && len(args) == 2 {
			return set(c.Context(), args)
		}
		return help(c, args)
	}
	return c
}

func (s *session) listAnonymous(ctx context.Context, args []string) error {
	return s.forEachArg(ctx, args, "list the anonymous access of", func(ctx context.Context, p place) error {
		g, err := p.grants(ctx)
		if err != nil {
			return err
		}
		for _, rule := range g.Rules() {
			if s.json {
				s.printJSON(rule)
			} else {
				fmt.Fprintln(s.out, rule.Resource, "=>", rule.Allows)
			}
		}
		return nil
	})
}

// warnAboutPolicy names the effects of a bucket's stored policy that its author may not expect.
func (s *session) warnAboutPolicy(ctx context.Context, p place) {
	g, err := p.grants(ctx)
	if err != nil {
		s.warn("Cannot read the policy back to check it: %s", strings.TrimSuffix(errorText(err), "."))
		return
	}
	if g.DeniesUsers() {
		s.warn("On minikv, a Deny for `*` also binds users and root. To deny only visitors, as MinIO does, " +
			`add "Condition": {"StringEquals": {"aws:PrincipalType": "Anonymous"}}`)
	}
	if g.LetsAnyoneAdminister() {
		s.warn("The policy lets anyone delete or configure the bucket `%s`", p.bucket)
	}
}

func firstArg(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

func (p *place) policy(ctx context.Context) (text string, err error) {
	out, err := p.store.s3.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: &p.bucket})
	if errorCode(err) == "NoSuchBucketPolicy" {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return *out.Policy, nil
}

func (p *place) grants(ctx context.Context) (*publicaccess.Grants, error) {
	text, err := p.policy(ctx)
	if err != nil {
		return nil, err
	}
	return publicaccess.Parse(p.bucket, p.key, text)
}

// setAnonymousAccess sets the permission of anonymous users for the objects under p. It keeps the
// grants for other prefixes. When it revokes access, it returns an error if such a grant still
// covers some of these objects.
func (p *place) setAnonymousAccess(ctx context.Context, word string) error {
	g, err := p.grants(ctx)
	if err != nil {
		return err
	}
	may := publicaccess.MinIOModes[word]
	text, err := g.Set(may)
	if err != nil {
		return err
	}
	if text == "" {
		_, err := p.store.s3.DeleteBucketPolicy(ctx, &s3.DeleteBucketPolicyInput{Bucket: &p.bucket})
		return err
	}
	if _, err := p.store.s3.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: &p.bucket, Policy: &text}); err != nil {
		return err
	}
	if open := g.StillPublic(); may.IsOff() && len(open) > 0 {
		return fmt.Errorf("Its own grants are removed, but the policy still allows anonymous access through %s; "+
			"set that prefix to none too, or replace the policy with `mc anonymous set-json`", strings.Join(open, ", "))
	}
	return nil
}
