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
			"those of its groups. Name a user of the LDAP directory as ldap:LOGIN or ldap:DN.",
		newUserAdd(e), newUserList(e), newUserShow(e), newUserCan(e), newUserPassword(e), newUserRemove(e),
		newUserStatusChange(e, "disable", "Disable a user, so that all of its access keys are rejected", "Inactive"),
		newUserStatusChange(e, "enable", "Enable a disabled user", "Active"))
}

func newUserAdd(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "add NAME", Short: "Create a user with an access key or a password", Args: oneArg("name"),
		Long: "Create a user with an access key or a password. With --bucket, the user may list, read, write and delete in that bucket " +
			"or folder, or with :ro only list and read. That includes the KMS key of the bucket's current default encryption.",
		Example: "  minikv user add app --bucket photos\n  minikv user add shop --bucket data/uploads --bucket assets:ro\n" +
			"  minikv user add bob --policy readwrite\n  minikv user add backup --policy only-backups --group machines\n" +
			"  minikv user add ann --policy readwrite --password",
	}
	policies := c.Flags().StringSlice("policy", nil, "policy to attach: readonly, readwrite or another from minikv policy list; may be repeated")
	groups := c.Flags().StringSlice("group", nil, "group to add the user to; may be repeated")
	withPassword := c.Flags().Bool("password", false, "give the user a password for the web console instead of an access key; it is read from a prompt or standard input")
	temporary := c.Flags().Bool("temporary", false, "with --password, "+temporaryHelp)
	var grants []grant
	c.Flags().Func("bucket", "give access to `BUCKET[/FOLDER][:ro]`; may be repeated", func(text string) error {
		g, err := parseGrant(text)
		grants = append(grants, g)
		return err
	})
	var conn connection
	runCallOn(e, c, &conn, func(ctx context.Context, cl *client.Client, args []string) (result any, err error) {
		user := args[0]
		inline, err := grantPolicies(ctx, &conn, cl, grants)
		if err != nil {
			return nil, err
		}
		var passwords []string
		if *withPassword {
			passwords, err = e.readPasswords(ctx, "Password")
		} else if *temporary {
			err = usagef("--temporary needs --password")
		}
		if err != nil {
			return nil, err
		}
		err = createIdentity(ctx, e, cl, "User", request{"UserName": user}, *policies, func() error {
			for name, text := range inline {
				q := request{"UserName": user, "PolicyName": name, "PolicyDocument": text}
				if _, err := callIAM[noResult](ctx, cl, "PutUserPolicy", q); err != nil {
					return err
				}
			}
			for _, g := range *groups {
				if _, err := callIAM[noResult](ctx, cl, "AddUserToGroup", request{"UserName": user, "GroupName": g}); err != nil {
					return err
				}
			}
			if *withPassword {
				made, err := callIAM[struct{ LoginProfile identity.LoginProfile }](ctx, cl, "CreateLoginProfile",
					request{"UserName": user, "Password": passwords[0], "PasswordResetRequired": *temporary})
				result = made.LoginProfile
				return err
			}
			made, err := callIAM[accessKeyResult](ctx, cl, "CreateAccessKey", request{"UserName": user})
			result = made.AccessKey
			return err
		})
		return result, err
	}, func(result any) error {
		if key, ok := result.(*identity.AccessKey); ok {
			return showKey(e, key)
		}
		return nil
	})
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
	if u.NotInDirectory {
		return "not-in-directory"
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
		if err != nil {
			return nil, err
		}
		for _, g := range groups {
			s.Groups = append(s.Groups, g.GroupName)
		}
		s.Policies, err = policiesOf(ctx, cl, "User", args[0])
		if err != nil {
			return nil, err
		}
		s.Keys, err = listIAM[identity.AccessKey](ctx, cl, "ListAccessKeys", "AccessKeyMetadata", of())
		return &s, err
	}, func(s *userDetails) error {
		fmt.Fprintf(e.out, "name      %s\narn       %s\nstatus    %s\ncreated   %s\ngroups    %s\npolicies  %s\n",
			s.User.UserName, s.User.Arn, userStatusText(s.User), s.User.CreateDate,
			orDash(strings.Join(s.Groups, ", ")), orDash(strings.Join(s.Policies, ", ")))
		if s.User.HasPassword {
			fmt.Fprintln(e.out, "password  set")
		}
		if s.User.DN != "" {
			fmt.Fprintf(e.out, "dn        %s\nlogin     %s\n", printable(s.User.DN), printable(s.User.Login))
		}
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
		_, err := callIAM[noResult](ctx, cl, "DeleteUser", request{"UserName": args[0], "Force": true})
		if err == nil && identity.IsLDAPName(args[0]) {
			fmt.Fprintln(e.err, "minikv: a user who is still in the directory can sign in again through a group; minikv user disable prevents that")
		}
		return noResult{}, err
	}, printNothing)
	return c
}

func newUserStatusChange(e *env, use, short, status string) *cobra.Command {
	c := &cobra.Command{Use: use + " NAME", Short: short, Args: oneArg("name")}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		_, err := callIAM[noResult](ctx, cl, "UpdateUserStatus", request{"UserName": args[0], "Status": status})
		if err == nil && status == "Active" && identity.IsLDAPName(args[0]) {
			// The change has succeeded, also for a caller who may not read the user.
			if found, err := callIAM[userDetails](ctx, cl, "GetUser", request{"UserName": args[0]}); err == nil && found.User.NotInDirectory {
				fmt.Fprintf(e.err, "minikv: %s is enabled, but stays locked out until it is in the LDAP directory again\n", printable(args[0]))
			}
		}
		return noResult{}, err
	}, printNothing)
	return c
}
