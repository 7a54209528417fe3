package inproc

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"
)

// PolicyFixture is a store for tests of IAM policies. It has the bucket "bkt" with the object "k",
// and the user "ann" in the account of the bucket's owner.
type PolicyFixture struct {
	*Sender
	Owner, Ann Caller
}

// Statement returns a statement for a user's policy. Single quotes in condition are replaced with
// double quotes.
func Statement(effect, action, resource, condition string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":%q,"Resource":"arn:aws:s3:::%s","Condition":{%s}}`, effect, action, resource, strings.ReplaceAll(condition, "'", `"`))
}

// AllowsAll is a statement that allows every S3 action.
var AllowsAll = Statement("Allow", "s3:*", "*", "")

// Give replaces the policy of the user ann with the given statements.
func (x *PolicyFixture) Give(statements ...string) {
	x.T.Helper()
	text := `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
	require.Empty(x.T, x.IAM(x.Owner, nil, "PutUserPolicy", "UserName", "ann", "PolicyName", "p", "PolicyDocument", text))
}

// Expect sends request, which has the form "METHOD TARGET [BODY]", and requires that Send returns
// want. A target with the prefix "REST" is sent to the REST port.
func (x *PolicyFixture) Expect(who Caller, want, request string, header ...string) {
	x.T.Helper()
	method, rest, _ := strings.Cut(request, " ")
	target, body, _ := strings.Cut(rest, " ")
	base := x.URL
	if path, ok := strings.CutPrefix(target, "REST"); ok {
		base, target = x.REST, path
	}
	require.Equal(x.T, want, x.Send(base, who, method, target, body, header...), "%s %q", request, header)
}
