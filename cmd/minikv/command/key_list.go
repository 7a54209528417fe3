package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

func newKeyList(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "list [USER]", Short: "List access keys, with their last use", Args: optionalArg("user"),
		Long: "List the access keys of a user, or your own. With --all, list every key of your account with its owner, or as " +
			"the store's root those of all accounts.\n\n" +
			"Presigned URLs and sessions count as uses of the key that made them. The time can lag by an hour. " +
			"A key without a recorded use shows since when it has not been used. A key is blocked if its user or account is disabled.",
		Example: "  minikv key list app\n  minikv key list --all",
	}
	all := c.Flags().Bool("all", false, "list the keys of all users and, for the store's root, of all accounts")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) ([]identity.OwnedKey, error) {
		if !*all {
			return listIAM[identity.OwnedKey](ctx, cl, "ListAccessKeys", "AccessKeyMetadata", request{"UserName": firstOf(args)})
		}
		if len(args) > 0 {
			return nil, usagef("--all lists the keys of all users; leave out the user or the flag")
		}
		keys, err := listIAM[identity.OwnedKey](ctx, cl, "ListAllAccessKeys", "AccessKeyMetadata", request{})
		slices.SortStableFunc(keys, func(a, b identity.OwnedKey) int {
			return cmp.Or(cmp.Compare(a.AccountName, b.AccountName), cmp.Compare(a.UserName, b.UserName))
		})
		return keys, err
	}, func(keys []identity.OwnedKey) error {
		if slices.ContainsFunc(keys, func(k identity.OwnedKey) bool { return k.LastUsedDate == 0 && k.NotUsedSince == 0 }) {
			fmt.Fprintln(e.err, "minikv: the store records the use of keys from format level 25 on; see minikv format --help")
		}
		if *all {
			return printOwnedKeys(e, keys)
		}
		return printKeys(e, keys)
	})
	return c
}

func printKeys(e *env, keys []identity.OwnedKey) error {
	var rows [][]string
	for _, k := range keys {
		rows = append(rows, []string{
			printable(k.AccessKeyId), keyStatusText(&k.AccessKey), k.CreateDate.String(), endText(&k), yesNo(k.PolicyDocument != ""),
			lastUseText(&k), orDash(printable(k.Description)),
		})
	}
	return table(e.out, "KEY STATUS CREATED ENDS LIMITED LAST-USE DESCRIPTION", rows)
}

func printOwnedKeys(e *env, keys []identity.OwnedKey) error {
	var rows [][]string
	for _, k := range keys {
		status, description := keyStatusText(&k.AccessKey), k.Description
		if k.OwnerDisabled && status == "active" {
			status = "blocked"
		}
		if k.Configured {
			description = "in the server's settings"
		}
		rows = append(rows, []string{
			printable(k.AccessKeyId), orDash(printable(k.AccountName)), printable(cmp.Or(k.UserName, "(root)")), status, endText(&k),
			lastUseText(&k), orDash(printable(description)),
		})
	}
	return table(e.out, "KEY ACCOUNT USER STATUS ENDS LAST-USE DESCRIPTION", rows)
}

func endText(k *identity.OwnedKey) string {
	if k.Expiration == 0 {
		return "-"
	}
	return k.Expiration.String()
}

func lastUseText(k *identity.OwnedKey) string {
	switch {
	case k.LastUsedDate != 0:
		return k.LastUsedDate.String()
	case k.NotUsedSince != 0:
		return "not used since " + k.NotUsedSince.String()
	}
	return "unknown"
}

// keyStatusText returns the status of an access key as "active", "disabled" or "ended" (expired).
// It writes IAM's "Inactive" as "disabled" to match minikv key disable.
func keyStatusText(k *identity.AccessKey) string {
	switch {
	case k.Status == "Inactive":
		return "disabled"
	case k.Expiration != 0 && time.UnixMilli(int64(k.Expiration)).Before(time.Now()):
		return "ended"
	}
	return "active"
}
