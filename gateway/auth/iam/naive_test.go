package iam

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/policy"
)

// statement is a policy statement that the reference evaluator reads directly and Decide reads as
// JSON. It has no conditions, which package policy tests.
type statement struct {
	Effect           string
	Principal        map[string][]string `json:",omitempty"`
	Action, Resource []string
}

// scenario holds all inputs of a decision: the caller with its policies and limits, and the rules
// of the bucket "b", which belongs to the account first.
type scenario struct {
	account, arn, role string // account is "" for an anonymous caller
	root               bool
	own, limits        [][]statement
	policy             []statement
	acl, objects       *ACL
	writer             string // the account that owns the objects; "" for the bucket's owner
	rules              Rules  // without the policy and the ACL
}

const first, second = "111111111111", "222222222222"

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func pickOneOrTwo(r *rand.Rand, list ...string) []string {
	return []string{pick(r, list...), pick(r, list...)}[:1+r.IntN(2)]
}

func randomStatements(r *rand.Rand, principals ...string) (all []statement) {
	for range 1 + r.IntN(3) {
		s := statement{
			Effect:   pick(r, "Allow", "Allow", "Allow", "Deny"),
			Action:   pickOneOrTwo(r, "s3:*", "s3:GetObject", "s3:PutObject", "s3:Get*", "s3:ListBucket", "s3:*Policy", "s3:DeleteObject"),
			Resource: pickOneOrTwo(r, "arn:aws:s3:::b", "arn:aws:s3:::b/*", "arn:aws:s3:::b/a*", "arn:aws:s3:::b*"),
		}
		if len(principals) > 0 {
			s.Principal = map[string][]string{"AWS": pickOneOrTwo(r, principals...)}
		}
		all = append(all, s)
	}
	return all
}

func randomACL(r *rand.Rand) *ACL {
	if r.IntN(2) == 0 {
		return nil
	}
	g := Grant{Permission: pick(r, Read, Write, ReadACP, FullControl)}
	switch r.IntN(4) {
	case 0:
		g.ID = pick(r, first, second)
	case 1:
		g.Group = AllUsers
	case 2:
		g.Group = AuthenticatedUsers
	}
	return &ACL{Grants: []Grant{{Permission: FullControl}, g}}
}

func randomScenario(r *rand.Rand) *scenario {
	w := &scenario{account: pick(r, "", first, first, second), acl: randomACL(r), objects: randomACL(r)}
	w.rules = Rules{Enforced: r.IntN(6) == 0, IgnorePublic: r.IntN(6) == 0, Restricted: r.IntN(4) == 0}
	if !w.rules.Enforced {
		w.writer = pick(r, "", "", first, second)
	}
	if r.IntN(4) > 0 {
		w.policy = randomStatements(r, "*", first, second, "arn:aws:iam::"+first+":user/u", "arn:aws:iam::"+second+":user/u",
			"arn:aws:iam::"+first+":role/r", "arn:aws:sts::"+first+":assumed-role/r/s")
	}
	if w.account == "" {
		return w
	}
	switch r.IntN(3) {
	case 0:
		w.root, w.arn = true, "arn:aws:iam::"+w.account+":root"
	case 1:
		w.arn = "arn:aws:iam::" + w.account + ":user/u"
	case 2:
		w.arn, w.role = "arn:aws:sts::"+w.account+":assumed-role/r/s", "arn:aws:iam::"+w.account+":role/r"
	}
	for range r.IntN(3) {
		if !w.root {
			w.own = append(w.own, randomStatements(r))
		}
	}
	for range r.IntN(2) {
		w.limits = append(w.limits, randomStatements(r))
	}
	return w
}

// cachedRegexp compiles a regular expression and caches the result.
func cachedRegexp(text string) *regexp.Regexp {
	if regexpCache[text] == nil {
		regexpCache[text] = regexp.MustCompile(text)
	}
	return regexpCache[text]
}

var regexpCache = map[string]*regexp.Regexp{}

func anyMatches(patterns []string, s string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		return cachedRegexp("^" + strings.ReplaceAll(regexp.QuoteMeta(p), `\*`, ".*") + "$").MatchString(s)
	})
}

// naive is a reference evaluator that follows AWS's documentation and shares no evaluation code
// with this package.
func (w *scenario) naive(action, resource string) bool {
	says := func(all []statement, effect string) bool {
		return slices.ContainsFunc(all, func(s statement) bool {
			return s.Effect == effect && anyMatches(s.Action, action) && anyMatches(s.Resource, resource)
		})
	}
	onPolicy := strings.HasSuffix(action, "BucketPolicy")
	if onPolicy && w.account != first {
		return false
	}
	own, limited := w.root, false
	for _, p := range w.own {
		if says(p, "Deny") {
			return false
		}
		own = own || says(p, "Allow")
	}
	for _, p := range w.limits {
		if says(p, "Deny") {
			return false
		}
		limited = limited || !says(p, "Allow")
	}

	// Only its owner controls who can read another account's object; the bucket policy does not.
	theirs := w.writer == second && (action == "s3:GetObject" || action == "s3:GetObjectAcl")
	// Determine whether the bucket grants access to the session, to the caller, or to its account.
	var session, itself, account, public bool
	for _, s := range w.policy {
		who := s.Principal["AWS"]
		caller := slices.Contains(who, "*") || slices.Contains(who, w.arn) || slices.Contains(who, w.role)
		applies := (caller || slices.Contains(who, w.account)) && says([]statement{s}, s.Effect)
		switch {
		case s.Effect == "Deny":
			if applies && !(onPolicy && w.root) {
				return false
			}
			continue
		case slices.Contains(who, "*"):
			public = true
		}
		applies = applies && !theirs
		session = session || applies && w.role != "" && slices.Contains(who, w.arn)
		itself = itself || applies && caller
		account = account || applies
	}
	for _, a := range []struct {
		*ACL
		gives map[string]Permission
	}{
		{w.acl, map[string]Permission{"s3:ListBucket": Read, "s3:PutObject": Write, "s3:DeleteObject": Write}},
		{w.objects, map[string]Permission{"s3:GetObject": Read, "s3:GetObjectAcl": ReadACP}},
	} {
		if a.ACL == nil || w.rules.Enforced || w.rules.IgnorePublic && a.Grants[1].Group != 0 {
			continue
		}
		g := a.Grants[1]
		public = public || a.ACL == w.acl && g.Group != 0
		if a.gives[action] == 0 || g.Permission&a.gives[action] == 0 {
			continue
		}
		itself = itself || g.Group == AllUsers || g.Group == AuthenticatedUsers && w.account != ""
		account = account || itself || g.ID != "" && g.ID == w.account
	}
	switch {
	case w.account == first && theirs:
		return own && !limited && account
	case w.account == first:
		return session || !limited && (own || itself)
	case w.rules.Restricted && public:
		return false
	case w.account == "":
		return itself
	}
	return own && !limited && (account || theirs && w.account == second)
}

// decide evaluates the scenario with Decide.
func (w *scenario) decide(t *testing.T, action, key string) Decision {
	parse := func(all []statement, by func([]byte) (*policy.Policy, error)) *policy.Policy {
		text, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": all})
		require.NoError(t, err)
		p, err := by(text)
		require.NoError(t, err, "%s", text)
		return p
	}
	who := Anonymous
	if w.account != "" {
		rights := &Rights{ARN: w.arn, Role: w.role, Root: w.root}
		for _, p := range w.own {
			rights.Policies = append(rights.Policies, Held{Policy: parse(p, policy.ParseIdentity)})
		}
		for _, p := range w.limits {
			rights.Limits = append(rights.Limits, parse(p, policy.ParseIdentity))
		}
		who = &Account{CanonicalID: w.account, AccountID: w.account, Stored: NewStored(rights)}
	}
	rules := w.rules
	rules.ACL = w.acl
	if w.policy != nil {
		rules.Policy = parse(w.policy, policy.Parse)
	}
	return Decide(&Request{Who: who, Action: Action(action), Key: key, ACL: w.objects, Owner: w.writer, Bucket: &Bucket{Name: "b", Owner: first, Rules: &rules}})
}

// TestDecideAgreesWithNaiveEvaluator compares Decide with the reference evaluator on random
// callers, policies, limits, ACLs and public access blocks.
func TestDecideAgreesWithNaiveEvaluator(t *testing.T) {
	allowed := 0
	const worlds = 1500
	for seed := range uint64(worlds) {
		r := rand.New(rand.NewPCG(seed, 17))
		w := randomScenario(r)
		action, key, resource := pick(r, "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:GetObjectAcl"), pick(r, "a", "b"), "arn:aws:s3:::b"
		if r.IntN(3) == 0 {
			action, key = pick(r, "s3:ListBucket", "s3:GetBucketPolicy", "s3:PutBucketPolicy"), ""
		} else {
			resource += "/" + key
		}
		want := w.naive(action, resource)
		if got := w.decide(t, action, key); got.Allowed != want {
			text, _ := json.MarshalIndent(map[string]any{"own": w.own, "limits": w.limits, "policy": w.policy, "acl": w.acl, "object": w.objects, "writer": w.writer, "rules": w.rules}, "", " ")
			t.Fatalf("seed %d: %+v, want %t: %s on %s as %q\n%s", seed, got, want, action, resource, w.arn, text)
		}
		if want {
			allowed++
		}
	}
	require.Greater(t, min(allowed, worlds-allowed), worlds/5)
}
