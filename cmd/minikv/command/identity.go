package command

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

// parentCommand is a command that only has others.
func parentCommand(use, short, long string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: long, Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	c.AddCommand(children...)
	return c
}

// request is one of a verb of IAM, as its JSON has it.
type request map[string]any

// callIAM has the server do a verb; see gateway/identity.
func callIAM[A any](ctx context.Context, cl *client.Client, verb string, q request) (A, error) {
	var a A
	text, err := json.Marshal(q)
	if err == nil {
		err = cl.JSON(ctx, http.MethodPost, "/admin/v1/iam/"+verb, nil, bytes.NewReader(text), int64(len(text)), &a)
	}
	return a, err
}

// createIdentity makes a user, group or role with managed policies and what more gives it, or
// leaves nothing: a second try would find the first one in its way.
func createIdentity(ctx context.Context, cl *client.Client, noun string, q request, policies []string, finish func() error) error {
	name := noun + "Name"
	if _, err := callIAM[noResult](ctx, cl, "Create"+noun, q); err != nil {
		return err
	}
	var err error
	for _, p := range policies {
		if err == nil {
			_, err = callIAM[noResult](ctx, cl, "Attach"+noun+"Policy", request{name: q[name], "PolicyArn": p})
		}
	}
	if err == nil && finish != nil {
		err = finish()
	}
	if err != nil {
		_, _ = callIAM[noResult](context.WithoutCancel(ctx), cl, "Delete"+noun, request{name: q[name], "Force": true})
	}
	return err
}

// noResult is the answer of verbs that give none.
type noResult struct{}

func printNothing(noResult) error { return nil }

// listIAM reads all pages of a list.
func listIAM[T any](ctx context.Context, cl *client.Client, verb, list string, q request) ([]T, error) {
	all := []T{}
	for {
		a, err := callIAM[map[string]json.RawMessage](ctx, cl, verb, q)
		if err != nil {
			return nil, err
		}
		var some []T
		var page identity.Page
		if err := json.Unmarshal(a[list], &some); err != nil {
			return nil, fmt.Errorf("%s: cannot parse the response: %w", verb, err)
		}
		all = append(all, some...)
		_ = json.Unmarshal(a["IsTruncated"], &page.IsTruncated) // absent: the last page
		_ = json.Unmarshal(a["Marker"], &page.Marker)
		if !page.IsTruncated {
			return all, nil
		}
		q["Marker"] = page.Marker
	}
}

// optionalArg takes at most one argument.
func optionalArg(kind string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			return usagef("%s takes one %s or none; see %s --help", cmd.CommandPath(), kind, cmd.CommandPath())
		}
		return nil
	}
}

func firstOf(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}

// showKey prints a new key with its secret, which is shown only now.
func showKey(e *env, k *identity.AccessKey) error {
	_, err := fmt.Fprintf(e.out, "access key  %s\nsecret key  %s\n", k.AccessKeyId, k.SecretAccessKey)
	if err == nil {
		fmt.Fprintln(e.err, "minikv: the secret is shown only now")
	}
	return err
}

// policyFile reads a policy from a file (-: standard input), and warns of its mistakes.
func policyFile(e *env, name string) (string, error) {
	content, err := readPolicy(e.in, name)
	text := strings.TrimPrefix(string(content), "\ufeff")
	warnOfPolicy(e, text)
	return text, err
}
