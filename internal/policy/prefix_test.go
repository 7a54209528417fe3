package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// A request for a prefix is allowed only if the request for each key under the prefix is allowed.
func TestPrefixIsAllowedOnlyIfAllItsKeysAre(t *testing.T) {
	text := func(letters string) *rapid.Generator[string] {
		return rapid.StringOfN(rapid.RuneFrom([]rune(letters)), 0, 3, -1)
	}
	statement := rapid.Custom(func(t *rapid.T) string {
		return fmt.Sprintf(`{"Effect":%q,"Action":"s3:GetObject",%q:"arn:aws:s3:::b/%s"}`, rapid.SampledFrom([]string{"Allow", "Deny"}).Draw(t, "effect"),
			rapid.SampledFrom([]string{"Resource", "NotResource"}).Draw(t, "element"), text("aé*?").Draw(t, "pattern")+rapid.SampledFrom([]string{"*", "a"}).Draw(t, "end"))
	})
	rapid.Check(t, func(t *rapid.T) {
		p, err := ParseIdentity([]byte(`{"Statement":[` + strings.Join(rapid.SliceOfN(statement, 1, 3).Draw(t, "statements"), ",") + `]}`))
		require.NoError(t, err)
		prefix := "b/" + text("aéz").Draw(t, "prefix")
		whole := p.Decide(&Request{Who: alice, Action: "s3:GetObject", Resource: prefix, Prefix: true}).Effect
		for _, rest := range rapid.SliceOfN(text("aéz"), 10, 10).Draw(t, "keys") {
			one := p.Decide(&Request{Who: alice, Action: "s3:GetObject", Resource: prefix + rest}).Effect
			require.False(t, whole == Allow && one != Allow || one == Deny && whole != Deny, "%q: %v, %q: %v", prefix, whole, rest, one)
		}
	})
}
