package command

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/gateway/identity"
)

// parentCommand returns a command that only groups subcommands. Run on its own, it prints its help.
func parentCommand(use, short, long string, children ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: long, Args: noArgs}
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	c.AddCommand(children...)
	return c
}

// request holds the parameters of an IAM, STS or other admin action, which are sent as a JSON
// object.
type request map[string]any

// callIAM calls an IAM action through the REST API and returns the decoded response. Package
// gateway/identity defines the actions.
func callIAM[A any](ctx context.Context, cl *client.Client, verb string, q request) (A, error) {
	var a A
	text, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	err = cl.JSON(ctx, http.MethodPost, "/admin/v1/iam/"+verb, nil, bytes.NewReader(text), int64(len(text)), &a)
	return a, err
}

// createIdentity creates a user, group or role, as noun says, attaches the managed policies, and
// calls finish if it is not nil. If one of the later steps fails, it deletes the new identity, so
// that a retry does not fail because the name is taken.
func createIdentity(ctx context.Context, e *env, cl *client.Client, noun string, q request, policies []string, finish func() error) (err error) {
	name := noun + "Name"
	if _, err := callIAM[noResult](ctx, cl, "Create"+noun, q); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_, _ = callIAM[noResult](context.WithoutCancel(ctx), cl, "Delete"+noun, request{name: q[name], "Force": true})
		}
	}()
	for _, p := range policies {
		if _, err := callIAM[noResult](ctx, cl, "Attach"+noun+"Policy", request{name: q[name], "PolicyArn": p}); err != nil {
			return err
		}
	}
	warnOfBuiltinPolicies(ctx, e, cl, policies)
	if finish == nil {
		return nil
	}
	return finish()
}

// noResult is the response type of actions that return no data.
type noResult struct{}

func printNothing(noResult) error { return nil }

// listIAM calls a paginated IAM action until its last page, and returns all elements of the
// response field named list.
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
		_ = json.Unmarshal(a["IsTruncated"], &page.IsTruncated) // the field is absent on the last page
		_ = json.Unmarshal(a["Marker"], &page.Marker)
		if !page.IsTruncated {
			return all, nil
		}
		q["Marker"] = page.Marker
	}
}

// optionalArg accepts at most one argument. kind names the argument in the error message.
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

// showKey prints a new access key and its secret, which cannot be retrieved later.
func showKey(e *env, k *identity.AccessKey) error {
	_, err := fmt.Fprintf(e.out, "access key  %s\nsecret key  %s\n", k.AccessKeyId, k.SecretAccessKey)
	if err == nil {
		fmt.Fprintln(e.err, "minikv: the secret is shown only now")
	}
	return err
}

// policyFile reads a policy from a file, or from standard input if name is "-", and prints warnings
// about mistakes in the policy.
func policyFile(e *env, name string) (string, error) {
	content, err := readPolicy(e.in, name)
	text := string(content)
	if err == nil && text == "" {
		return "", usagef("the policy in %s is empty", name)
	}
	warnOfPolicy(e, text)
	return text, err
}
