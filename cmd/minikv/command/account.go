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
			rows = append(rows, []string{a.AccountName, a.AccountId, a.CreateDate.String()})
		}
		return table(e.out, "NAME ID CREATED", rows)
	})
	key := &cobra.Command{Use: "key NAME", Short: "Create another access key for an account's root user", Args: oneArg("name")}
	runCall(e, key, func(ctx context.Context, cl *client.Client, args []string) (accessKeyResult, error) {
		return callIAM[accessKeyResult](ctx, cl, "CreateAccountAccessKey", request{"AccountName": args[0]})
	}, func(a accessKeyResult) error { return showKey(e, a.AccessKey) })
	remove := &cobra.Command{Use: "remove NAME", Short: "Remove an account that has no buckets or users", Args: oneArg("name")}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return callIAM[noResult](ctx, cl, "DeleteAccount", request{"AccountName": args[0]})
	}, printNothing)
	return parentCommand("account", "Manage accounts (tenants)",
		"Manage accounts. An account is a tenant with its own users and buckets. These commands "+
			"require root credentials, which do not give access to the accounts' objects.", add, list, key, remove)
}
