package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
)

type evaluations struct{ EvaluationResults []identity.Evaluation }

func newUserCan(e *env) *cobra.Command {
	findARN := func(ctx context.Context, cl *client.Client, name string) (string, error) {
		type got struct{ User identity.User }
		a, err := callIAM[got](ctx, cl, "GetUser", request{"UserName": name})
		if err == nil && a.User.Status != "" {
			err = errs.E("", errs.AccessDenied, "no: the user %s is disabled", a.User.UserName)
		}
		return a.User.Arn, err
	}
	return newCan(e, "user", "its policies and those of its groups", "bob", findARN)
}

func newRoleCan(e *env) *cobra.Command {
	return newCan(e, "role", "its policies", "reader", func(ctx context.Context, cl *client.Client, name string) (string, error) {
		type got struct{ Role identity.Role }
		a, err := callIAM[got](ctx, cl, "GetRole", request{"RoleName": name})
		return a.Role.Arn, err
	})
}

func newGroupCan(e *env) *cobra.Command {
	return newCan(e, "group", "its policies", "editors", func(ctx context.Context, cl *client.Client, name string) (string, error) {
		type got struct{ Group identity.Group }
		a, err := callIAM[got](ctx, cl, "GetGroup", request{"GroupName": name, "MaxItems": 1})
		return a.Group.Arn, err
	})
}

// newCan returns the "can" subcommand for users, groups or roles, as noun says. findARN looks up
// the ARN for the NAME argument. policiesHelp and sample are inserted into the help text.
func newCan(e *env, noun, policiesHelp, sample string, findARN func(ctx context.Context, cl *client.Client, name string) (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "can NAME ACTION RESOURCE", Short: "Check whether a " + noun + " is allowed an action, and by which policy",
		Long: "Check whether a " + noun + " is allowed an action on a resource, and show the policy that " +
			"decides it. The check evaluates " + policiesHelp + ", and the bucket's policy, ACL and owner. Use it to " +
			"find out why a request gets 403 AccessDenied.\n\n" +
			"RESOURCE is BUCKET, BUCKET/KEY or an ARN. Conditions are evaluated at the current time. " +
			"The output lists condition keys that had no value; set them with --with.\n\n" +
			"Exits with 0 if the action is allowed and with 6 if it is denied.",
		Example: "  minikv " + noun + " can " + sample + " s3:GetObject photos/cat.jpg\n" +
			"  minikv " + noun + " can " + sample + " s3:ListBucket photos --with s3:prefix=2026/",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 3 {
				return usagef("%s takes a %s, an action and a resource; see %s --help", cmd.CommandPath(), noun, cmd.CommandPath())
			}
			return nil
		},
	}
	with := c.Flags().StringArray("with", nil, "value of a condition key, as KEY=VALUE; may be repeated")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*identity.Evaluation, error) {
		arn, err := findARN(ctx, cl, args[0])
		if err != nil {
			return nil, err
		}
		resource := args[2]
		if resource != "*" || policy.Known(args[1]) {
			resource = object.ResourceARN(resource)
		}
		entries := []map[string]any{}
		for _, w := range *with {
			name, value, ok := strings.Cut(w, "=")
			if !ok || !policy.KnownKey(policy.KeyName(name)) {
				return nil, usagef("--with is %q; allowed: KEY=VALUE with a condition key, such as aws:SourceIp=192.0.2.1", w)
			}
			entries = append(entries, map[string]any{"ContextKeyName": name, "ContextKeyValues": []string{value}})
		}
		a, err := callIAM[evaluations](ctx, cl, "SimulatePrincipalPolicy", request{
			"PolicySourceArn": arn, "ActionNames": []string{args[1]}, "ResourceArns": []string{resource}, "ContextEntries": entries,
		})
		if err != nil {
			return nil, err
		}
		if len(a.EvaluationResults) != 1 {
			return nil, errs.E("", errs.Other, "expected one result, got %d", len(a.EvaluationResults))
		}
		x := &a.EvaluationResults[0]
		warnOfMissing(e, args[1], x.MissingContextValues)
		// A denial has the same error and exit code with --json as without.
		if e.json && x.EvalDecision != "allowed" {
			return nil, errors.Join(printJSON(e.out, x), printEvaluation(e, x))
		}
		return x, nil
	}, func(x *identity.Evaluation) error { return printEvaluation(e, x) })
	return c
}

// printEvaluation prints the reason if the action is allowed. If the action is denied, it returns
// an AccessDenied error with the reason instead.
func printEvaluation(e *env, x *identity.Evaluation) error {
	by := "nothing allows it"
	for _, m := range x.MatchedStatements {
		by = "by the " + map[string]string{
			"identity": "policy " + m.SourcePolicyId,
			"policy":   "bucket's policy",
			"acl":      "ACL",
			"owner":    "owner's rights",
			"account":  "owner's rights",
			"session":  "policy that limits the session or key",
		}[m.SourcePolicyType]
		if m.Sid != "" {
			by += ", statement " + m.Sid
		}
	}
	if x.EvalDecision == "allowed" {
		_, err := fmt.Fprintln(e.out, "yes,", by)
		return err
	}
	return errs.E("", errs.AccessDenied, "no: %s", by)
}
