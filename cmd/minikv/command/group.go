package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

func newGroups(e *env) *cobra.Command {
	add := &cobra.Command{Use: "add NAME", Short: "Create a group", Args: oneArg("name")}
	policies := add.Flags().StringSlice("policy", nil, "policy to attach; may be repeated")
	runCall(e, add, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return noResult{}, createIdentity(ctx, e, cl, "Group", request{"GroupName": args[0]}, *policies, nil)
	}, printNothing)
	list := &cobra.Command{Use: "list", Short: "List groups", Args: noArgs}
	runCall(e, list, func(ctx context.Context, cl *client.Client, _ []string) ([]identity.Group, error) {
		return listIAM[identity.Group](ctx, cl, "ListGroups", "Groups", request{})
	}, func(all []identity.Group) error {
		var rows [][]string
		for _, g := range all {
			rows = append(rows, []string{g.GroupName, g.CreateDate.String()})
		}
		return table(e.out, "NAME CREATED", rows)
	})
	type shown struct{ Users, Policies []string }
	show := &cobra.Command{Use: "show NAME", Short: "Show the members and policies of a group", Args: oneArg("name")}
	runCall(e, show, func(ctx context.Context, cl *client.Client, args []string) (*shown, error) {
		users, err := listIAM[identity.User](ctx, cl, "GetGroup", "Users", request{"GroupName": args[0]})
		if err != nil {
			return nil, err
		}
		s := &shown{Users: []string{}}
		for _, u := range users {
			s.Users = append(s.Users, u.UserName)
		}
		s.Policies, err = policiesOf(ctx, cl, "Group", args[0])
		return s, err
	}, func(s *shown) error {
		_, err := fmt.Fprintf(e.out, "users     %s\npolicies  %s\n", orDash(strings.Join(s.Users, ", ")), orDash(strings.Join(s.Policies, ", ")))
		return err
	})
	remove := &cobra.Command{Use: "remove NAME", Short: "Remove a group, but not its users", Args: oneArg("name")}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeleteGroup", request{"GroupName": args[0], "Force": true})
	}, printNothing)
	return parentCommand("group", "Manage groups of users", "Manage groups of users. A group's policies apply to all of its members.",
		add, list, show, remove, newGroupCan(e),
		newMembershipChange(e, "join", "Add users to a group", "AddUserToGroup"),
		newMembershipChange(e, "leave", "Remove users from a group", "RemoveUserFromGroup"))
}

func newMembershipChange(e *env, use, short, verb string) *cobra.Command {
	c := &cobra.Command{Use: use + " GROUP USER...", Short: short, Example: "  minikv group " + use + " machines backup monitoring"}
	c.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) < 2 {
			return usagef("%s takes a group and users; see %s --help", cmd.CommandPath(), cmd.CommandPath())
		}
		return nil
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		for _, user := range args[1:] {
			if _, err := callIAM[noResult](ctx, cl, verb, request{"GroupName": args[0], "UserName": user}); err != nil {
				return noResult{}, err
			}
		}
		return noResult{}, nil
	}, printNothing)
	return c
}
