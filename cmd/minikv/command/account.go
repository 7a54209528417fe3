package command

import (
	"context"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

// accessKeyResult is the response of the IAM actions that create an access key. Account is nil for
// the key of a user.
type accessKeyResult struct {
	Account   *identity.Account
	AccessKey *identity.AccessKey
}

func newAccounts(e *env) *cobra.Command {
	add := &cobra.Command{Use: "add NAME", Short: "Create an account and an access key for its root user", Args: oneArg("name")}
	runCall(e, add, func(ctx context.Context, cl *client.Client, args []string) (accessKeyResult, error) {
		return callIAM[accessKeyResult](ctx, cl, "CreateAccount", request{"AccountName": args[0]})
	}, func(a accessKeyResult) error { return showKey(e, a.AccessKey) })
	list := &cobra.Command{Use: "list", Short: "List accounts", Args: noArgs}
	runCall(e, list, func(ctx context.Context, cl *client.Client, _ []string) ([]identity.Account, error) {
		return listIAM[identity.Account](ctx, cl, "ListAccounts", "Accounts", request{})
	}, func(all []identity.Account) error {
		var rows [][]string
		for _, a := range all {
			status := "active"
			if a.Status != "" {
				status = "disabled"
			}
			rows = append(rows, []string{a.AccountName, a.AccountId, a.CreateDate.String(), status})
		}
		return table(e.out, "NAME ID CREATED STATUS", rows)
	})
	key := &cobra.Command{Use: "key NAME", Short: "Create another access key for an account's root user", Args: oneArg("name")}
	runCall(e, key, func(ctx context.Context, cl *client.Client, args []string) (accessKeyResult, error) {
		return callIAM[accessKeyResult](ctx, cl, "CreateAccountAccessKey", request{"AccountName": args[0]})
	}, func(a accessKeyResult) error { return showKey(e, a.AccessKey) })
	remove := &cobra.Command{Use: "remove NAME", Short: "Remove an account that has no buckets or users", Args: oneArg("name")}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeleteAccount", request{"AccountName": args[0]})
	}, printNothing)
	disable := newAccountStatusChange(e, "disable", "Suspend an account, and delete nothing", "Inactive")
	disable.Long = "Suspend an account. Its access keys, passwords, sessions and presigned URLs stop working at once, and nothing is " +
		"deleted. What the account has made public or has shared with other accounts stays so, and its lifecycle and replication " +
		"rules keep running."
	enable := newAccountStatusChange(e, "enable", "End the suspension of an account", "Active")
	enable.Long = "End the suspension of an account. Its access keys work again, as do the presigned URLs that they have signed, " +
		"so disable a leaked key first. Its earlier sessions do not return."
	return parentCommand("account", "Manage accounts (tenants)",
		"Manage accounts. An account is a tenant with its own users and buckets. These commands "+
			"require root credentials, which do not give access to the accounts' objects.", add, list, key, disable, enable, remove)
}

func newAccountStatusChange(e *env, use, short, status string) *cobra.Command {
	c := &cobra.Command{Use: use + " NAME", Short: short, Args: oneArg("name")}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "UpdateAccountStatus", request{"AccountName": args[0], "Status": status})
	}, printNothing)
	return c
}
