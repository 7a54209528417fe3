package command

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

func newKeys(e *env) *cobra.Command {
	return parentCommand("key", "Manage access keys",
		"Manage the access keys of a user, or your own. To rotate a key without failed requests, "+
			"create a second key, switch the clients to it, and remove the first one.",
		newKeyAdd(e), newKeyList(e), newKeyChange(e, "remove", "Remove an access key", "DeleteAccessKey", ""),
		newKeyChange(e, "disable", "Disable an access key", "UpdateAccessKey", "Inactive"),
		newKeyChange(e, "enable", "Enable a disabled access key", "UpdateAccessKey", "Active"))
}

func newKeyAdd(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "add [USER]", Short: "Create an access key for a user, or for yourself", Args: optionalArg("user"),
		Example: "  minikv key add\n  minikv key add bob --expires 24h --policy read-photos.json",
	}
	limit := c.Flags().String("policy", "", "policy file that restricts the key to a subset of its user's permissions; - is standard input")
	typeFlags(c, "path", "policy")
	expires := e.expiresFlag(c, 0, "lifetime of the key, or the time at which it ends, such as 2030-01-31; 0 means that it never expires")
	description := c.Flags().String("description", "", "description of the key")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (accessKeyResult, error) {
		q := request{"UserName": firstOf(args), "Description": *description}
		if *expires != 0 && *expires < time.Second {
			return accessKeyResult{}, usagef("--expires is %s; allowed: 1s or more", *expires)
		}
		if *expires > 0 {
			q["DurationSeconds"] = int(*expires / time.Second)
		}
		if *limit != "" {
			text, err := policyFile(e, *limit)
			if err != nil {
				return accessKeyResult{}, err
			}
			q["PolicyDocument"] = text
		}
		return callIAM[accessKeyResult](ctx, cl, "CreateAccessKey", q)
	}, func(a accessKeyResult) error { return showKey(e, a.AccessKey) })
	return c
}

// newKeyChange returns a command that calls the IAM action verb on one access key. The command
// looks up the owner of the key first, so that need not be named.
func newKeyChange(e *env, use, short, verb, status string) *cobra.Command {
	c := &cobra.Command{
		Use: use + " KEY", Short: short, Args: oneArg("access key"),
		Long: short + ". The store's root can name a key of any account.\n\nThe account's administrators can enable a disabled key " +
			"again, and its sessions then work again too. To end a leaked key for good, remove it.",
	}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		of, err := callIAM[identity.KeyOwner](ctx, cl, "GetAccessKeyLastUsed", request{"AccessKeyId": args[0]})
		if err != nil {
			return noResult{}, err
		}
		q := request{"UserName": of.UserName, "AccessKeyId": args[0], "Status": status}
		if of.AccountId != "" {
			q["AccountName"] = of.AccountId
			fmt.Fprintf(e.err, "minikv: the key belongs to %s in the account %s\n", printable(cmp.Or(of.UserName, "root")), printable(of.AccountName))
		}
		return callIAM[noResult](ctx, cl, verb, q)
	}, printNothing)
	return c
}
