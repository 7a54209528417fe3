package command

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/identity"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/internal/textenc"
)

func newPolicy(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "policy", Short: "Manage IAM policies and test bucket policies", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(policyCommands(e)...)
	c.AddCommand(newPolicyTest(e), newPolicyCheck(e), newPolicyActions(e))
	return c
}

func newPolicyTest(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "test FILE", Short: "Evaluate a bucket policy file against a request, offline",
		Long: "Evaluate the bucket policy in FILE against a request, and show the statement that decides " +
			"it. Use - for standard input. The command does not contact a server.\n\n" +
			"Conditions are evaluated at the current time. The output lists condition keys that had no " +
			"value; set them with --with.\n\n" +
			"Exits with 0 if the request is allowed and with 6 if it is denied.",
		Example: "  minikv policy test policy.json --action s3:GetObject --on photos/cat.jpg\n" +
			"  minikv policy test policy.json --action s3:ListBucket --on photos \\\n" +
			"      --as 123456789012 --with s3:prefix=2026/\n" +
			"  minikv policy test policy.json --action s3:PutObject --on photos/cat.jpg \\\n" +
			"      --as arn:aws:iam::123456789012:role/editor --owner 123456789012",
	}
	action := c.Flags().String("action", "", "IAM action of the request, such as s3:GetObject")
	on := c.Flags().String("on", "", "resource of the request: BUCKET or BUCKET/KEY")
	as := c.Flags().String("as", "anonymous", "principal: anonymous, owner (of the bucket), a 12-digit account ID, or the ARN of a user, "+
		"role or session, whose own policies are not evaluated")
	owner := c.Flags().String("owner", "", "12-digit ID of the account that owns the bucket")
	with := c.Flags().StringArray("with", nil, "value of a condition key, as KEY=VALUE; may be repeated")
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	c.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 || *action == "" || *on == "" {
			return usagef("minikv policy test takes a file, --action and --on; see minikv policy test --help")
		}
		return nil
	}
	c.RunE = func(_ *cobra.Command, args []string) error {
		has := new(condkeys.Simulation)
		r, err := policyRequest(has, *action, *on, *as, *owner, *with)
		if err != nil {
			return err
		}
		text, err := readPolicy(e.in, args[0])
		if err != nil {
			return err
		}
		d, err := bucketconfig.TypeOf("policy").Parse(text)
		if err != nil {
			return usagef("%s: %s", args[0], s3.ErrorOf(err).Message)
		}
		parsed := d.(*bucketconfig.Policy)
		if err := parsed.Suits(r.Bucket.Name); err != nil {
			return usagef("%s: %s", args[0], s3.ErrorOf(err).Message)
		}
		r.Bucket.Rules = &iam.Rules{Policy: parsed.Policy}
		warnOfPolicy(e, string(text))
		decided := iam.Decide(r)
		warnOfMissing(e, *action, has.Missing)
		return printDecision(e, decided, has.Missing)
	}
	return c
}

// readPolicy reads a policy from a file, or from in if name is "-". It accepts what text editors
// may write: a byte-order mark, UTF-16, and leading white space.
func readPolicy(in io.Reader, name string) (text []byte, err error) {
	if name == "-" {
		text, err = io.ReadAll(io.LimitReader(in, 2*policy.BytesMax+4))
	} else if text, err = os.ReadFile(name); err != nil {
		err = usageError{err}
	}
	if err != nil {
		return nil, err
	}
	if text, err = textenc.Decode(inputName(name), text); err != nil {
		return nil, usageError{err}
	}
	return bytes.TrimLeft(text, " \t\r\n"), nil
}

// inputName names a file argument in a message.
func inputName(file string) string {
	if file == "-" {
		return "standard input"
	}
	return file
}

func policyRequest(simulation *condkeys.Simulation, action, on, as, ownerID string, with []string) (*iam.Request, error) {
	if !policy.Known(action) {
		return nil, usagef("--action is %q; allowed: an action of S3 as AWS writes it, such as s3:GetObject", action)
	}
	if ownerID != "" && !accountID.MatchString(ownerID) {
		return nil, usagef("--owner is %q; allowed: the 12 digits of an account id", ownerID)
	}
	bucket, key := object.SplitPath(strings.TrimPrefix(on, "arn:aws:s3:::"))
	owner := &iam.Account{CanonicalID: "owner", AccountID: ownerID}
	r := &iam.Request{Who: owner, Action: iam.Action(action), Bucket: &iam.Bucket{Name: bucket, Owner: owner.CanonicalID}, Key: key}
	if r.Who = iam.Simulated(as, owner); r.Who == nil {
		return nil, usagef("--as is %q; allowed: anonymous, owner, the 12 digits of an account id, or an ARN such as arn:aws:iam::123456789012:user/ann", as)
	}
	for _, w := range with {
		name, value, ok := strings.Cut(w, "=")
		if name = policy.KeyName(name); !ok || !policy.KnownKey(name) {
			return nil, usagef("--with is %q; allowed: KEY=VALUE with a condition key, such as aws:SourceIp=192.0.2.1", w)
		}
		if name == "aws:principalaccount" && r.Who == owner {
			owner.AccountID = value
		}
		simulation.Give(name, value)
	}
	simulation.Who, simulation.Owner = r.Who, owner.AccountID
	r.Facts, r.Missing = simulation.Value, simulation.Miss
	return r, nil
}

// warnOfPolicy prints warnings about mistakes in a policy that do not prevent it from being stored.
func warnOfPolicy(e *env, text string) {
	for _, p := range identity.LintPolicy(text) {
		fmt.Fprintln(e.err, "minikv: warning:", printable(p.Message))
	}
}

// warnOfMissing prints the condition keys that had no value in a simulated request. A real request
// may have values for them, and so get a different decision.
func warnOfMissing(e *env, action string, keys []string) {
	for _, key := range keys {
		if policy.Defines(action, policy.KeyName(key)) {
			fmt.Fprintf(e.err, "minikv: the condition key %s had no value; set one with --with %[1]s=VALUE\n", printable(key))
		} else {
			fmt.Fprintf(e.err, "minikv: the condition key %s never has a value for %s\n", printable(key), action)
		}
	}
}

var accountID = regexp.MustCompile(`^[0-9]{12}$`)

// decision is the JSON output of minikv policy test.
type decision struct {
	Allowed bool   `json:"allowed"`
	Why     string `json:"why"`
	Sid     string `json:"sid,omitempty"` // Sid of the deciding statement
	// Missing lists the condition keys that the policy refers to and that had no value.
	Missing []string `json:"missing,omitempty"`
}

func printDecision(e *env, d iam.Decision, missing []string) error {
	by := "no statement of the policy allows it"
	switch {
	case d.By == iam.ByOwner:
		by = "by its owner; the policy does not deny it"
	case d.By == iam.ByPolicy && d.Sid == "":
		by = "by a statement without Sid"
	case d.By == iam.ByPolicy:
		by = "by the statement " + strconv.Quote(d.Sid)
	}
	switch {
	case e.json:
		if err := printJSON(e.out, decision{d.Allowed, by, d.Sid, missing}); err != nil || d.Allowed {
			return err
		}
	case d.Allowed:
		_, err := fmt.Fprintln(e.out, "allowed", by)
		return err
	}
	if d.By != iam.ByNobody {
		return errs.E("", errs.AccessDenied, "denied %s", by)
	}
	return errs.E("", errs.AccessDenied, "not allowed: %s", by)
}
