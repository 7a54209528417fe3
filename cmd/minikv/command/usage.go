package command

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
	"minikv/internal/object"
	"minikv/internal/units"
	"minikv/proto/metapb"
)

// usageOutput is the output of minikv usage.
type usageOutput struct {
	Buckets  []identity.BucketUsage
	Account  *identity.Holds         `json:",omitempty"`
	Accounts []identity.AccountUsage `json:",omitempty"`
}

func newUsage(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "usage [PREFIX]", Short: "Show the size and quota of buckets; for a folder, use du", Args: optionalArg("prefix"),
		Example: "  minikv usage\n  minikv usage logs- --json",
		Long: "Show the size, object count and quota of your account's buckets, or of those whose names " +
			"start with PREFIX.\n\n" +
			"USED is the share of the quota that is taken, by objects, incomplete uploads and snapshots.\n\n" +
			"The numbers are exact. A number marked with + is a lower bound, because the bucket is " +
			"still being counted for the first time. Deleted and overwritten objects that soft delete keeps are not " +
			"included: see minikv undo status.",
	}
	account := c.Flags().String("account", "", "show another account, by name or 12-digit ID (root only)")
	all := c.Flags().Bool("all", false, "show the buckets of all accounts, and the total of each account (root only)")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*usageOutput, error) {
		shown := &usageOutput{Buckets: []identity.BucketUsage{}}
		q := request{"AccountName": *account, "All": *all, "Prefix": bucketPrefix(args), "MaxItems": 1000}
		for {
			var a struct {
				usageOutput
				identity.Page
			}
			if err := callAdmin(ctx, cl, "usage/ListUsage", q, &a); err != nil {
				return nil, err
			}
			shown.Buckets = append(shown.Buckets, a.Buckets...)
			shown.Account, shown.Accounts = a.Account, a.Accounts
			if !a.IsTruncated {
				return shown, nil
			}
			q["Marker"] = a.Marker
		}
	}, func(s *usageOutput) error {
		var rows [][]string
		add := func(name, account string, h identity.Holds) {
			more := ""
			if h.Counting {
				more = "+"
			}
			rows = append(rows, []string{
				name,
				orDash(account),
				fmt.Sprint(h.Objects, more),
				bytesText(h.Bytes) + more,
				bytesText(h.UploadBytes),
				quotaText(h),
				quotaUseText(h),
			})
		}
		names := map[string]string{}
		for _, a := range s.Accounts {
			names[a.AccountId] = printable(a.AccountName)
		}
		for _, b := range s.Buckets {
			add(b.BucketName, cmp.Or(names[b.Account], b.Account), b.Holds)
		}
		for _, a := range s.Accounts {
			add("(all)", names[a.AccountId], a.Holds)
		}
		if s.Account != nil {
			add("(all)", "", *s.Account)
		}
		return table(e.out, "BUCKET ACCOUNT OBJECTS SIZE UPLOADS QUOTA USED", rows)
	})
	return c
}

func quotaText(h identity.Holds) string {
	switch {
	case h.QuotaBytes > 0 && h.QuotaObjects > 0:
		return bytesText(h.QuotaBytes) + ", " + strconv.FormatUint(h.QuotaObjects, 10) + " objects"
	case h.QuotaBytes > 0:
		return bytesText(h.QuotaBytes)
	case h.QuotaObjects > 0:
		return strconv.FormatUint(h.QuotaObjects, 10) + " objects"
	}
	return "-"
}

func quotaUseText(h identity.Holds) string {
	if h.QuotaBytes == 0 && h.QuotaObjects == 0 {
		return "-"
	}
	share := object.QuotaShare(&metapb.UsageRow{
		Objects: h.Objects, Bytes: h.Bytes, UploadBytes: h.UploadBytes, SnapshotBytes: h.SnapshotBytes,
		QuotaBytes: h.QuotaBytes, QuotaObjects: h.QuotaObjects,
	})
	return fmt.Sprintf("%d%%", int64(share*100))
}

// callAdmin posts q as JSON to a path below /admin/v1/, and decodes the response into into.
func callAdmin(ctx context.Context, cl *client.Client, path string, q, into any) error {
	text, err := json.Marshal(q)
	if err != nil {
		return err
	}
	return cl.JSON(ctx, http.MethodPost, "/admin/v1/"+path, nil, bytes.NewReader(text), int64(len(text)), into)
}

func parseQuota(text string) (int64, error) {
	n, err := units.ParseSize(text)
	if err == nil && n == 0 {
		return 0, fmt.Errorf("a quota of %q is not allowed; allowed: a size above 0, such as 100GiB", text)
	}
	return n, err
}

func newQuota(e *env) *cobra.Command {
	set := &cobra.Command{
		Use: "set BUCKET [SIZE]", Short: "Set the quota of a bucket or an account",
		Long: "Set the maximum size and number of objects of a bucket or an account. The new quota " +
			"replaces the previous one, so a limit that is not given is removed.\n\n" +
			"If the store's root sets the quota of another account's bucket, that account can only lower it. " +
			"It then also applies to the account's later buckets of that name.",
		Example: "  minikv quota set photos 100GiB\n  minikv quota set photos 100GiB --objects 1000000\n  minikv quota set --account acme 1TiB",
	}
	objects := set.Flags().Uint64("objects", 0, "maximum number of objects; 0 means no limit")
	account := set.Flags().String("account", "", "set the quota of this account, by name or 12-digit ID (root only)")
	set.Args = func(cmd *cobra.Command, args []string) error {
		least := 1
		if *account != "" {
			least = 0
		}
		noLimit := len(args) == least && *objects == 0
		if len(args) < least || len(args) > least+1 || noLimit {
			return usagef("%s takes a bucket or --account, and a size or --objects; see %s --help", cmd.CommandPath(), cmd.CommandPath())
		}
		return nil
	}
	runCall(e, set, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		q := request{"AccountName": *account, "Objects": *objects}
		if *account == "" {
			q["BucketName"], args = args[0], args[1:]
		}
		if len(args) > 0 {
			n, err := parseQuota(args[0])
			if err != nil {
				return noResult{}, usageError{err}
			}
			q["Bytes"] = n
		}
		return noResult{}, callAdmin(ctx, cl, "usage/PutQuota", q, &noResult{})
	}, printNothing)
	remove := &cobra.Command{Use: "remove [BUCKET]", Short: "Remove the quota of a bucket or an account"}
	of := remove.Flags().String("account", "", "remove the quota of this account, by name or 12-digit ID (root only)")
	remove.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 || (len(args) == 1) == (*of != "") {
			return usagef("%s takes a bucket or --account; see %s --help", cmd.CommandPath(), cmd.CommandPath())
		}
		return nil
	}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (noResult, error) {
		return noResult{}, callAdmin(ctx, cl, "usage/PutQuota", request{"AccountName": *of, "BucketName": firstOf(args)}, &noResult{})
	}, printNothing)
	return parentCommand("quota", "Manage bucket and account quotas",
		"Manage bucket and account quotas. A write that would exceed a quota fails with "+
			"QuotaExceeded. minikv usage shows the current quotas.", set, remove)
}
