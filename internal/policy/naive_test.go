package policy

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// naivePolicy is a slow reference evaluator that follows AWS's documentation and shares no
// evaluation code with this package. It supports only the operators that randomPolicy uses.
type naivePolicy struct {
	Statement []struct {
		Effect                  string
		Principal, NotPrincipal any
		Action, NotAction       any
		Resource, NotResource   any
		Condition               map[string]map[string]any
	}
}

func texts(v any) []string {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []any:
		var all []string
		for _, x := range v {
			all = append(all, x.(string))
		}
		return all
	case map[string]any:
		return texts(v["AWS"])
	}
	return nil
}

// cachedRegexp compiles a regular expression and caches the result.
func cachedRegexp(text string) *regexp.Regexp {
	if regexpCache[text] == nil {
		regexpCache[text] = regexp.MustCompile(text)
	}
	return regexpCache[text]
}

var regexpCache = map[string]*regexp.Regexp{}

func glob(p, s string, fold bool) bool {
	p = regexp.QuoteMeta(p)
	p = strings.NewReplacer(`\*`, `.*`, `\?`, `.`).Replace(p)
	if fold {
		p = "(?i)" + p
	}
	return cachedRegexp(`(?s)^(?:` + p + `)$`).MatchString(s)
}

func anyOf(list []string, ok func(string) bool) bool {
	for _, x := range list {
		if ok(x) {
			return true
		}
	}
	return false
}

func (n *naivePolicy) decide(r *Request) Effect {
	effect, on := Silent, r.Resource
	if !strings.HasPrefix(on, "arn:") {
		on = "arn:aws:s3:::" + on
	}
	for _, s := range n.Statement {
		who := func(p string) bool { return p == "*" || r.Who.Account != "" && p == r.Who.Account }
		spared := func(p string) bool { return p == "*" || who(p) && strings.HasSuffix(r.Who.ARN, ":root") }
		act := func(p string) bool { return glob(p, r.Action, true) }
		res := func(p string) bool {
			p = strings.ReplaceAll(p, "${aws:username}", "\x00")
			user := r.values("aws:username")
			if strings.Contains(p, "\x00") && len(user) == 0 && s.Effect == "Allow" {
				return false
			}
			re := regexp.QuoteMeta(p)
			re = strings.NewReplacer(`\*`, `.*`, `\?`, `.`).Replace(re)
			value := ".*"
			if len(user) == 1 {
				value = regexp.QuoteMeta(user[0])
			}
			re = strings.ReplaceAll(re, "\x00", value)
			return cachedRegexp(`(?s)^(?:` + re + `)$`).MatchString(on)
		}
		others := func() bool {
			for _, p := range texts(s.NotResource) {
				if (len(r.values("aws:username")) > 0 || !strings.Contains(p, "${")) && res(p) {
					return false
				}
			}
			return s.Effect == "Deny" || len(r.values("aws:username")) > 0 || !strings.Contains(fmt.Sprint(s.NotResource), "${")
		}
		// An identity-based policy has no Principal, and a trust policy has no Resource.
		applies := (s.Principal == nil && s.NotPrincipal == nil || s.Principal != nil && anyOf(texts(s.Principal), who) || s.NotPrincipal != nil && !anyOf(texts(s.NotPrincipal), spared)) &&
			(s.Action != nil && anyOf(texts(s.Action), act) || s.NotAction != nil && !anyOf(texts(s.NotAction), act)) &&
			(s.Resource == nil && s.NotResource == nil || s.Resource != nil && anyOf(texts(s.Resource), res) || s.NotResource != nil && others())
		for name, keys := range s.Condition {
			for key, wants := range keys {
				applies = applies && naiveConditionHolds(r, name, key, texts(wants))
			}
		}
		if applies && s.Effect == "Deny" {
			return Deny
		}
		if applies {
			effect = Allow
		}
	}
	return effect
}

func naiveConditionHolds(r *Request, name, key string, wants []string) bool {
	have := r.values(strings.ToLower(key))
	every, some := strings.HasPrefix(name, "ForAllValues:"), strings.HasPrefix(name, "ForAnyValue:")
	name = name[strings.Index(name, ":")+1:]
	ifExists := strings.HasSuffix(name, "IfExists")
	name = strings.TrimSuffix(name, "IfExists")
	not := strings.Contains(name, "Not")
	one := func(h string) bool { // ignores the operator's negation
		return anyOf(wants, func(w string) bool {
			if strings.Contains(name, "Like") {
				return glob(w, h, false)
			}
			return w == h
		})
	}
	if name == "Null" {
		return (len(have) == 0) == (wants[0] == "true")
	}
	if len(have) == 0 {
		return every || ifExists || not && !some
	}
	matches := 0
	for _, h := range have {
		if one(h) {
			matches++
		}
	}
	switch {
	case every && not:
		return matches == 0
	case every:
		return matches == len(have)
	case some && not:
		return matches < len(have)
	case not:
		return matches == 0
	}
	return matches > 0
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func pickOneOrTwo(r *rand.Rand, list ...string) any {
	if r.IntN(2) == 0 {
		return pick(r, list...)
	}
	return []string{pick(r, list...), pick(r, list...)}
}

func randomPolicy(r *rand.Rand, k kind) []byte {
	actions := []string{"s3:*", "s3:GetObject", "s3:Get*", "s3:?utObject", "s3:DELETEobject", "s3:ListBucket"}
	resources := []string{"arn:aws:s3:::b", "arn:aws:s3:::b/*", "arn:aws:s3:::b/a*a", "arn:aws:s3:::b/?a*", "arn:aws:s3:::*", "arn:aws:s3:::b/*a*b*a"}
	switch k {
	case bucketPolicy:
		resources = append(resources, "arn:aws:s3:::b/${aws:username}*")
	case identityPolicy:
		actions = append(actions, "*", "iam:*", "iam:GetUser")
		resources = append(resources, "*", "arn:aws:*", "arn:*:s3:::b/a*", "arn:aws:iam::111111111111:user/*", "arn:aws:iam::*:user/a*")
	case trustPolicy:
		actions = []string{"sts:*", "sts:AssumeRole", "sts:Tag*"}
	}
	var all []map[string]any
	for range 1 + r.IntN(4) {
		s := map[string]any{"Effect": pick(r, "Allow", "Allow", "Deny")}
		who := map[string]any{"AWS": pickOneOrTwo(r, "*", "111111111111", "222222222222")}
		if k == identityPolicy {
			// An identity-based policy has no Principal.
		} else if s["Effect"] == "Deny" && r.IntN(4) == 0 {
			s["NotPrincipal"] = who
		} else {
			s["Principal"] = who
		}
		s[pick(r, "Action", "Action", "NotAction")] = pickOneOrTwo(r, actions...)
		if k != trustPolicy {
			s[pick(r, "Resource", "Resource", "NotResource")] = pickOneOrTwo(r, resources...)
		}
		if r.IntN(2) == 0 {
			op := pick(r, "StringEquals", "StringNotEquals", "StringLike", "StringNotLike")
			op = pick(r, "", "", "ForAllValues:", "ForAnyValue:") + op + pick(r, "", "", "IfExists")
			s["Condition"] = map[string]any{op: map[string]any{pick(r, "aws:TagKeys", "s3:prefix"): pickOneOrTwo(r, "a", "b", "a*", "*b", "?")}}
			if r.IntN(4) == 0 {
				s["Condition"] = map[string]any{"Null": map[string]any{pick(r, "aws:TagKeys", "s3:prefix"): pick(r, "true", "false")}}
			}
		}
		all = append(all, s)
	}
	text, _ := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": all})
	return text
}

func randomRequest(r *rand.Rand, k kind) *Request {
	values := map[string][]string{}
	for _, key := range []string{"aws:tagkeys", "s3:prefix"} {
		for range r.IntN(3) {
			values[key] = append(values[key], pick(r, "a", "b", "ab", "c"))
		}
	}
	if r.IntN(2) == 0 {
		values["aws:username"] = []string{pick(r, "a", "*", "b")}
	}
	key := ""
	for range r.IntN(6) {
		key += pick(r, "a", "b", "/", "ü", "\n")
	}
	q := &Request{
		Who:      pick(r, &Principal{}, alice, bob),
		Action:   pick(r, "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"),
		Resource: pick(r, "b", "b/"+key),
		Values:   func(k string) []string { return values[k] },
	}
	switch {
	case k == trustPolicy:
		q.Action, q.Resource = pick(r, "sts:AssumeRole", "sts:TagSession"), ""
	case k == identityPolicy && r.IntN(3) == 0:
		q.Action, q.Resource = pick(r, "iam:GetUser", "iam:CreateUser"), "arn:aws:iam::"+pick(r, "111111111111", "222222222222")+":user/"+key
	}
	return q
}

// TestDecideAgreesWithNaiveEvaluator compares Decide with the reference evaluator on random
// policies and requests.
func TestDecideAgreesWithNaiveEvaluator(t *testing.T) {
	for _, k := range []kind{bucketPolicy, identityPolicy, trustPolicy} {
		compareWithNaiveEvaluator(t, k)
	}
}

func compareWithNaiveEvaluator(t *testing.T, k kind) {
	effects := map[Effect]int{}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 12))
		text := randomPolicy(r, k)
		p, err := parse(text, k)
		require.NoError(t, err, "%s", text)
		var n naivePolicy
		require.NoError(t, json.Unmarshal(text, &n))
		for range 5 {
			q := randomRequest(r, k)
			want := n.decide(q)
			effects[want]++
			if got := p.Decide(q).Effect; got != want {
				t.Fatalf("seed %d: %d, want %d: %s\n%+v on %q by %+v; tags %q, prefix %q, user %q", seed, got, want, text, q.Action, q.Resource, q.Who,
					q.Values("aws:tagkeys"), q.Values("s3:prefix"), q.Values("aws:username"))
			}
		}
	}
	for _, e := range []Effect{Silent, Allow, Deny} {
		require.Greater(t, effects[e], 150, effects)
	}
}

// FuzzParse checks that any input is either rejected with an *Error or yields a policy that can be
// evaluated without a panic.
func FuzzParse(f *testing.F) {
	for seed := range uint64(5) {
		f.Add(randomPolicy(rand.New(rand.NewPCG(seed, 1)), kind(seed%3)))
	}
	f.Add([]byte(policyWith(`"Condition":{"DateLessThan":{"aws:CurrentTime":"2020-01-01"},"NumericEquals":{"s3:max-keys":1}}`)))
	q := randomRequest(rand.New(rand.NewPCG(1, 1)), bucketPolicy)
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, k := range []kind{bucketPolicy, identityPolicy, trustPolicy} {
			p, err := parse(text, k)
			if err != nil {
				if _, ok := err.(*Error); !ok {
					t.Fatalf("%T: %v", err, err)
				}
				continue
			}
			p.Decide(q)
			p.Public()
			_ = p.Check("b")
		}
	})
}

func TestPatternsMatchLikeRegexps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func(letters ...string) string {
		s := ""
		for range r.IntN(8) {
			s += pick(r, letters...)
		}
		return s
	}
	for range 20000 {
		p, s := text("a", "b", "€", "*", "*", "?"), text("a", "b", "€")
		compiled, err := parsePattern(p, true, false)
		require.NoError(t, err)
		steps := stepsMax
		require.Equal(t, glob(p, s, false), compiled.match(s, &steps), "%s of %s", s, p)
	}
}

// A crafted pattern can take very long to match a crafted key. The step limit ends the evaluation
// with a Deny.
func TestSlowPatternIsDeniedAtStepLimit(t *testing.T) {
	slow := strings.Repeat(`"arn:aws:s3:::b/*`+strings.Repeat("?a", 250)+`b*",`, 36)
	p := mustParse(t, `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":[`+slow+`"arn:aws:s3:::b/*"]}}`)
	ask := func(key string) Effect {
		return p.Decide(&Request{Who: &Principal{}, Action: "s3:GetObject", Resource: "b/" + key}).Effect
	}
	require.Equal(t, Allow, ask("photos/2026/12/23/a.jpg"))
	require.Equal(t, Deny, ask(strings.Repeat("a", 1024)))
}
