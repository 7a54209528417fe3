package command

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

// policyCommands returns the subcommands of minikv policy for managed policies, which users, groups
// and roles can share.
func policyCommands(e *env) []*cobra.Command {
	add := &cobra.Command{
		Use: "add NAME FILE", Short: "Create a managed policy, or update it with a new version", Args: twoArgs("a name and a file (-: standard input)"),
		Example: "  minikv policy add only-backups policy.json",
	}
	runCall(e, add, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		text, err := policyFile(e, args[1])
		if err != nil {
			return noResult{}, err
		}
		return callIAM[noResult](ctx, cl, "PutPolicy", request{"PolicyName": args[0], "PolicyDocument": text})
	}, printNothing)
	list := &cobra.Command{Use: "list", Short: "List managed policies", Args: noArgs}
	runCall(e, list, func(ctx context.Context, cl *client.Client, _ []string) ([]identity.Policy, error) {
		return listIAM[identity.Policy](ctx, cl, "ListPolicies", "Policies", request{})
	}, func(all []identity.Policy) error {
		var rows [][]string
		for _, p := range all {
			rows = append(rows, []string{p.PolicyName, p.DefaultVersionId, strconv.Itoa(p.AttachmentCount), p.Arn})
		}
		return table(e.out, "NAME VERSION USED-BY ARN", rows)
	})
	type version struct{ PolicyVersion identity.PolicyVersion }
	type policy struct{ Policy identity.Policy }
	show := &cobra.Command{Use: "show NAME", Short: "Print a policy document", Args: oneArg("policy")}
	runCall(e, show, func(ctx context.Context, cl *client.Client, args []string) (version, error) {
		p, err := callIAM[policy](ctx, cl, "GetPolicy", request{"PolicyArn": args[0]})
		if err != nil {
			return version{}, err
		}
		return callIAM[version](ctx, cl, "GetPolicyVersion", request{"PolicyArn": args[0], "VersionId": p.Policy.DefaultVersionId})
	}, func(v version) error {
		_, err := fmt.Fprintln(e.out, string(v.PolicyVersion.Document))
		return err
	})
	remove := &cobra.Command{Use: "remove NAME", Short: "Remove a policy that is not attached to anything", Args: oneArg("policy")}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeletePolicy", request{"PolicyArn": args[0], "Force": true})
	}, printNothing)
	return []*cobra.Command{add, list, show, remove, newAttachmentChange(e, "attach", "Attach a policy to a user, group or role", "Attach"),
		newAttachmentChange(e, "detach", "Detach a policy from a user, group or role", "Detach")}
}

func newAttachmentChange(e *env, use, short, verb string) *cobra.Command {
	c := &cobra.Command{Use: use + " POLICY", Short: short, Args: oneArg("policy"), Example: "  minikv policy " + use + " readonly --user bob"}
	to := map[string]*string{}
	for _, noun := range []string{"User", "Group", "Role"} {
		lower := map[string]string{"User": "user", "Group": "group", "Role": "role"}[noun]
		to[noun] = c.Flags().String(lower, "", "name of the "+lower)
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		some := false
		for _, noun := range []string{"User", "Group", "Role"} {
			if *to[noun] == "" {
				continue
			}
			some = true
			if _, err := callIAM[noResult](ctx, cl, verb+noun+"Policy", request{noun + "Name": *to[noun], "PolicyArn": args[0]}); err != nil {
				return noResult{}, err
			}
		}
		if !some {
			return noResult{}, usagef("minikv policy %s takes --user, --group or --role", use)
		}
		if verb == "Attach" {
			warnOfBuiltinPolicies(ctx, e, cl, args)
		}
		return noResult{}, nil
	}, printNothing)
	return c
}

// warnOfBuiltinPolicies warns of each attached name that has meant a built-in policy, although the
// account seems to have MinIO's policy of that name.
func warnOfBuiltinPolicies(ctx context.Context, e *env, cl *client.Client, attached []string) {
	if len(attached) == 0 {
		return
	}
	own, err := listIAM[identity.Policy](ctx, cl, "ListPolicies", "Policies", request{"Scope": "Local"})
	if err != nil { // the right to attach policies does not include that to list them
		return
	}
	exists := func(name string) bool {
		return slices.ContainsFunc(own, func(p identity.Policy) bool { return strings.EqualFold(p.PolicyName, name) })
	}
	for _, name := range attached {
		if exists("minio-"+name) && !exists(name) {
			fmt.Fprintf(e.err, "warning: %[1]s is the built-in policy, which applies to all buckets. "+
				"If you meant the policy from MinIO, detach %[1]s and attach minio-%[1]s\n", name)
		}
	}
}

func twoArgs(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != 2 || args[0] == "" || args[1] == "" {
			return usagef("%s takes %s; see %s --help", cmd.CommandPath(), what, cmd.CommandPath())
		}
		return nil
	}
}
