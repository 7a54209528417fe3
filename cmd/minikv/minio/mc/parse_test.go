package mc

import (
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpguts"

	"minikv/internal/wildcard"
)

func FuzzWildcard(f *testing.F) {
	for _, pattern := range []string{"*.env", "a/*", "?", "*a*b", "[x]", "**", ""} {
		for _, name := range []string{"a/b.env", "ü", "aab", "[x]", "x", ""} {
			f.Add(pattern, name)
		}
	}
	f.Fuzz(func(t *testing.T, pattern, name string) {
		widen := func(text string) string { // Make each byte one rune, because wildcard matches bytes.
			runes := make([]rune, len(text))
			for i := range runes {
				runes[i] = rune(text[i])
			}
			return string(runes)
		}
		expression := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(widen(pattern)))
		require.Equal(t, regexp.MustCompile("(?s)^"+expression+"$").MatchString(widen(name)), wildcard.Match(pattern, name))
	})
}

func TestSplitQuoted(t *testing.T) {
	require.Equal(t, []string{"a=b; c", "d=it's"}, splitQuoted(`a="b; c";;d=it's;`, ";", false))
	require.Equal(t, []string{"rm", "a b", "", `c"d`}, splitQuoted(`rm  a\ b "" 'c"d'`, " ", true))
}

func FuzzParseAttr(f *testing.F) {
	for _, text := range []string{`a=b;c='d;e'`, `Content-Type="text/html; charset=utf-8"`, "a", "a=\n", `"`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		h, _ := parseAttr(text)
		for name := range h {
			require.True(t, httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(h.Get(name)))
		}
	})
}

func TestUnknownElementsOfARuleAreRefused(t *testing.T) {
	for _, filter := range []string{`"Fliter":{"Prefix":"a"}`, `"Filter":{"Prefx":"a"}`, `"Filter":{"And":{"Prefix":"a","Tagz":[{"Key":"k"}]}}`} {
		_, err := parseRules(strings.NewReader(`{"Rules":[{` + filter + `,"Expiration":{"Days":1}}]}`))
		require.ErrorContains(t, err, "has the unknown element")
	}
}

// FuzzParseRules checks that the output of "mc ilm export" can be imported again. After the first
// import has removed the empty elements, further round trips must change nothing.
func FuzzParseRules(f *testing.F) {
	f.Add(`{"Rules":[{"ID":"a","Status":"Enabled","Filter":{"Tag":{"Key":"k","Value":""}},"Expiration":{"Days":1,"Date":"0001-01-01T00:00:00Z"}}]}`)
	f.Add(`{"Rules":[{"Status":"Enabled","Transition":{"Days":0,"StorageClass":"STANDARD_IA"}},null]}`)
	f.Fuzz(func(t *testing.T, text string) {
		all, _ := parseRules(strings.NewReader(text))
		reimport := func(rule types.LifecycleRule) types.LifecycleRule {
			again, err := parseRules(strings.NewReader(`{"Rules":[` + string(formatRule(rule)) + `]}`))
			require.NoError(t, err)
			return again[0]
		}
		for _, rule := range all {
			rule = reimport(rule)
			require.Equal(t, string(formatRule(rule)), string(formatRule(reimport(rule))))
		}
	})
}
