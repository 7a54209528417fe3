package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

func newUsers(e *env) *cobra.Command {
	return parentCommand("user", "Manage the users of your account",
		"Manage the users of your account. A user's permissions come from its own policies and "+
			"those of its groups.",
		newUserAdd(e), newUserList(e), newUserShow(e), newUserCan(e), newUserRemove(e),
		newUserStatusChange(e, "disable", "Disable a user, so that all of its access keys are rejected", "Inactive"), newUserStatusChange(e, "enable", "Enable a disabled user", "Active"))
}

func newUserAdd(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "add NAME", Short: "Create a user with an access key", Args: oneArg("name"),
		Example: "  minikv user add bob --policy readwrite\n  minikv user add backup --policy only-backups --group machines",
	}
	policies := c.Flags().StringSlice("policy", nil, "policy to attach: readonly, readwrite or another from minikv policy list; may be repeated")
	groups := c.Flags().StringSlice("group", nil, "group to add the user to; may be repeated")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*identity.AccessKey, error) {
		user, key := args[0], accessKeyResult{}
		err := createIdentity(ctx, cl, "User", request{"UserName": user}, *policies, func() (err error) {
			for _, g := range *groups {
				if _, err := callIAM[noResult](ctx, cl, "AddUserToGroup", request{"UserName": user, "GroupName": g}); err != nil {
					return err
				}
			}
			key, err = callIAM[accessKeyResult](ctx, cl, "CreateAccessKey", request{"UserName": user})
			return err
		})
		return key.AccessKey, err
	}, func(k *identity.AccessKey) error { return showKey(e, k) })
	return c
}

func newUserList(e *env) *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List users", Args: noArgs}
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) ([]identity.User, error) {
		return listIAM[identity.User](ctx, cl, "ListUsers", "Users", request{})
	}, func(all []identity.User) error {
		var rows [][]string
		for _, u := range all {
			rows = append(rows, []string{u.UserName, userStatusText(&u), u.CreateDate.String()})
		}
		return table(e.out, "NAME STATUS CREATED", rows)
	})
	return c
}

func userStatusText(u *identity.User) string {
	if u.Status != "" {
		return "disabled"
	}
	return "active"
}

// userDetails is the output of minikv user show.
type userDetails struct {
	User     *identity.User
	Groups   []string
	Policies []string
	Keys     []identity.AccessKey
}

func newUserShow(e *env) *cobra.Command {
	c := &cobra.Command{Use: "show NAME", Short: "Show a user with its groups, policies and access keys", Args: oneArg("name")}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*userDetails, error) {
		of := func() request { return request{"UserName": args[0]} }
		s, err := callIAM[userDetails](ctx, cl, "GetUser", of())
		if err != nil {
			return nil, err
		}
		groups, err := listIAM[identity.Group](ctx, cl, "ListGroupsForUser", "Groups", of())
		for _, g := range groups {
			s.Groups = append(s.Groups, g.GroupName)
		}
		if err == nil {
			s.Policies, err = policiesOf(ctx, cl, "User", args[0])
		}
		if err == nil {
			s.Keys, err = listIAM[identity.AccessKey](ctx, cl, "ListAccessKeys", "AccessKeyMetadata", of())
		}
		return &s, err
	}, func(s *userDetails) error {
		fmt.Fprintf(e.out, "name      %s\narn       %s\nstatus    %s\ncreated   %s\ngroups    %s\npolicies  %s\n", s.User.UserName, s.User.Arn, userStatusText(s.User), s.User.CreateDate,
			orDash(strings.Join(s.Groups, ", ")), orDash(strings.Join(s.Policies, ", ")))
		for _, k := range s.Keys {
			fmt.Fprintf(e.out, "key       %s %s\n", k.AccessKeyId, keyStatusText(&k))
		}
		return nil
	})
	return c
}

// policiesOf returns the policy names of a user, group or role: first the attached managed
// policies, then the inline policies.
func policiesOf(ctx context.Context, cl *client.Client, noun, name string) ([]string, error) {
	type attached struct{ PolicyName string }
	managed, err := listIAM[attached](ctx, cl, "ListAttached"+noun+"Policies", "AttachedPolicies", request{noun + "Name": name})
	if err != nil {
		return nil, err
	}
	all := []string{}
	for _, p := range managed {
		all = append(all, p.PolicyName)
	}
	own, err := listIAM[string](ctx, cl, "List"+noun+"Policies", "PolicyNames", request{noun + "Name": name})
	return append(all, own...), err
}

func newUserRemove(e *env) *cobra.Command {
	c := &cobra.Command{Use: "remove NAME", Short: "Remove a user and its access keys", Args: oneArg("name")}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeleteUser", request{"UserName": args[0], "Force": true})
	}, printNothing)
	return c
}

func newUserStatusChange(e *env, use, short, status string) *cobra.Command {
	c := &cobra.Command{Use: use + " NAME", Short: short, Args: oneArg("name")}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "UpdateUserStatus", request{"UserName": args[0], "Status": status})
	}, printNothing)
	return c
}
