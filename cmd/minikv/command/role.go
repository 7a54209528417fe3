package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

func newRoles(e *env) *cobra.Command {
	add := &cobra.Command{
		Use: "add NAME --trust FILE", Short: "Create a role", Args: oneArg("name"),
		Example: "  minikv role add reader --trust trust.json --policy readonly",
	}
	trust := add.Flags().String("trust", "", "file with the trust policy, which defines the principals that may assume the role; - is "+
		"standard input")
	typeFlags(add, "path", "trust")
	policies := add.Flags().StringSlice("policy", nil, "policy to attach; may be repeated")
	runCall(e, add, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		if *trust == "" {
			return noResult{}, usagef("minikv role add takes --trust FILE")
		}
		text, err := policyFile(e, *trust)
		if err != nil {
			return noResult{}, err
		}
		err = createIdentity(ctx, e, cl, "Role", request{"RoleName": args[0], "AssumeRolePolicyDocument": text}, *policies, nil)
		return noResult{}, err
	}, printNothing)
	list := &cobra.Command{Use: "list", Short: "List roles", Args: noArgs}
	runCall(e, list, func(ctx context.Context, cl *client.Client, _ []string) ([]identity.Role, error) {
		return listIAM[identity.Role](ctx, cl, "ListRoles", "Roles", request{})
	}, func(all []identity.Role) error {
		var rows [][]string
		for _, r := range all {
			rows = append(rows, []string{r.RoleName, r.Arn, r.CreateDate.String()})
		}
		return table(e.out, "NAME ARN CREATED", rows)
	})
	type shown struct {
		Role     identity.Role
		Policies []string
	}
	show := &cobra.Command{Use: "show NAME", Short: "Show a role and its policies", Args: oneArg("name")}
	runCall(e, show, func(ctx context.Context, cl *client.Client, args []string) (*shown, error) {
		s, err := callIAM[shown](ctx, cl, "GetRole", request{"RoleName": args[0]})
		if err != nil {
			return nil, err
		}
		s.Policies, err = policiesOf(ctx, cl, "Role", args[0])
		return &s, err
	}, func(s *shown) error {
		_, err := fmt.Fprintf(e.out, "name      %s\narn       %s\npolicies  %s\ntrust     %s\n", s.Role.RoleName, s.Role.Arn,
			orDash(strings.Join(s.Policies, ", ")), string(s.Role.AssumeRolePolicyDocument))
		return err
	})
	remove := &cobra.Command{Use: "remove NAME", Short: "Remove a role and revoke its sessions", Args: oneArg("name")}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeleteRole", request{"RoleName": args[0], "Force": true})
	}, printNothing)
	return parentCommand("role", "Manage roles and temporary credentials", "Manage roles. A principal that a role's trust policy allows can assume the role and gets "+
		"temporary credentials (STS).", add, list, show, remove, newAssume(e), newRoleCan(e))
}
