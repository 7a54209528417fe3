package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
	"minikv/internal/errs"
	"minikv/internal/object"
)

const withHelp = "value of a condition key, as KEY=VALUE; may be repeated"

// newCheck builds a permission check for an action on a resource. with holds the KEY=VALUE
// condition keys from the --with flags.
func newCheck(action, resource string, with []string) (identity.Check, error) {
	resource, _ = object.CutScheme(resource)
	c := identity.Check{Action: action, Resource: resource, Context: map[string][]string{}}
	for _, w := range with {
		name, value, ok := strings.Cut(w, "=")
		if !ok {
			return c, usagef("--with is %q; allowed: KEY=VALUE with a condition key, such as s3:prefix=2026/", w)
		}
		c.Context[name] = append(c.Context[name], value)
	}
	return c, nil
}

// printCheck prints the reason if the check allowed the request. Otherwise it returns an
// AccessDenied error with the reason.
func printCheck(w io.Writer, r *identity.CheckResult) error {
	reason := r.Reason
	if r.Line > 0 {
		reason = fmt.Sprintf("%s (line %d).", strings.TrimSuffix(reason, "."), r.Line)
	}
	if !r.Allowed {
		return errs.E("", errs.AccessDenied, "%s", printable(reason))
	}
	_, err := fmt.Fprintln(w, printable(reason))
	return err
}

func newSelfCan(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "can ACTION [RESOURCE]", Short: "Check whether you are allowed an action",
		Long: "Check whether your own credentials are allowed an action, and show what decides it. This " +
			"needs no permission. RESOURCE is BUCKET, BUCKET/KEY or an ARN; the default is *. For " +
			"s3:ListBucket, KEY is the prefix of the listing.\n\n" +
			"Exits with 0 if the action is allowed and with 6 if it is denied.",
		Example: "  minikv can s3:PutObject photos/2026/cat.jpg\n  minikv can s3:ListBucket photos/2026/\n  minikv can iam:CreateUser",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 1 || len(args) > 2 {
				return usagef("%s takes an action and a resource; see %[1]s --help", cmd.CommandPath())
			}
			return nil
		},
	}
	with := c.Flags().StringArray("with", nil, withHelp)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*identity.CheckResult, error) {
		check, err := newCheck(args[0], firstOf(args[1:]), *with)
		if err != nil {
			return nil, err
		}
		a, err := callIAM[struct{ Results [1]identity.CheckResult }](ctx, cl, "CheckPermissions", request{"Checks": []identity.Check{check}})
		r := &a.Results[0]
		if err == nil && e.json && !r.Allowed {
			err = errors.Join(printJSON(e.out, r), printCheck(io.Discard, r))
		}
		return r, err
	}, func(r *identity.CheckResult) error { return printCheck(e.out, r) })
	return c
}

func newPolicyCheck(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "check FILE", Short: "Validate a policy file, and test a request against it", Args: oneArg("file"),
		Long: "Have the server validate the policy in FILE without storing it, and print each error and " +
			"warning with its line and column. Use - for standard input. With --action, also decide a " +
			"request by this policy alone, and show the deciding statement.\n\n" +
			"Exits with 2 if the policy has an error, and with 6 if the request is denied.",
		Example: "  minikv policy check policy.json\n" +
			"  minikv policy check policy.json --action s3:GetObject --on photos/cat.jpg\n" +
			"  minikv policy check public.json --kind bucket --bucket photos \\\n" +
			"      --action s3:GetObject --on photos/cat.jpg --as anonymous",
	}
	f := c.Flags()
	kind := f.String("kind", "identity", "kind of policy: identity, bucket or trust")
	bucket := f.String("bucket", "", "bucket that a bucket policy is meant for")
	action := f.String("action", "", "action of the request to test, such as s3:GetObject")
	on := f.String("on", "", "resource of the request: BUCKET, BUCKET/KEY or an ARN")
	as := f.String("as", "", "principal of the request: the ARN of a user or role; for a bucket or trust policy also "+
		"anonymous (the default), owner or a 12-digit account ID")
	with := f.StringArray("with", nil, withHelp)
	var file string
	report := func(out io.Writer, a *identity.PolicyReport) error {
		for _, p := range a.Problems {
			fmt.Fprintf(out, "%s:%d:%d: %s: %s\n", file, p.Line, p.Column, p.Severity, printable(p.Message))
		}
		if !a.Valid {
			return usagef("%s is not a valid %s policy", file, *kind)
		}
		if a.Public {
			fmt.Fprintln(out, "The policy makes the bucket public.")
		}
		if len(a.Results) == 0 {
			_, err := fmt.Fprintln(out, "The policy is valid.")
			return err
		}
		warnOfMissing(e, *action, a.Results[0].MissingContextValues)
		return printCheck(out, &a.Results[0])
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*identity.PolicyReport, error) {
		if *action == "" && (*on != "" || *as != "" || len(*with) > 0) {
			return nil, usagef("--on, --as and --with require --action")
		}
		file = args[0]
		text, err := readPolicy(e.in, file)
		if err != nil {
			return nil, err
		}
		q := request{"PolicyDocument": string(text), "Kind": *kind, "Bucket": *bucket, "Principal": *as}
		if *action != "" {
			check, err := newCheck(*action, *on, *with)
			if err != nil {
				return nil, err
			}
			q["Checks"] = []identity.Check{check}
		}
		a, err := callIAM[*identity.PolicyReport](ctx, cl, "CheckPolicy", q)
		if err == nil && e.json {
			if failed := report(io.Discard, a); failed != nil {
				err = errors.Join(printJSON(e.out, a), failed)
			}
		}
		return a, err
	}, func(a *identity.PolicyReport) error { return report(e.out, a) })
	return c
}

func newPolicyActions(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "actions", Short: "List the actions that policies can name", Args: noArgs,
		Long: "List the actions that policies can name. With --json, also list the condition keys and operators.",
	}
	type vocabulary struct{ Actions, ConditionKeys, ConditionOperators []string }
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (vocabulary, error) {
		return callIAM[vocabulary](ctx, cl, "CheckPolicy", request{"Vocabulary": true})
	}, func(v vocabulary) error {
		_, err := fmt.Fprintln(e.out, strings.Join(v.Actions, "\n"))
		return err
	})
	return c
}
