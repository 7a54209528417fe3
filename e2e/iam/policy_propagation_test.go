//go:build !e2e

package iam

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestPolicyChangeAppliesAtOtherGateways checks that a request that starts after a policy change
// obeys the new policy, even at another gateway that has cached the bucket and its policy.
func TestPolicyChangeAppliesAtOtherGateways(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	second := p.AnotherGateway()

	owner := inproc.Callers[0]
	deny := `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::bkt/*"}}`
	// phase modulo 4 is the state of the policy: allowing, changing, denying, changing. A negative
	// value stops the clients.
	var phase atomic.Int64
	var wg sync.WaitGroup
	for _, r := range [][]string{{"GET", "/bkt/k"}, {"PUT", "/bkt/new"}, {"PUT", "/bkt/copy", "x-amz-copy-source", "/bkt/k"}} {
		wg.Go(func() {
			for seen := 0; phase.Load() >= 0; {
				before := phase.Load()
				got := x.Send(second, owner, r[0], r[1], "", r[2:]...)
				want := map[int64]string{0: "200", 2: inproc.Denied}[before%4]
				if before < 0 || phase.Load() != before || want == "" {
					continue
				}
				seen++
				if got != want {
					t.Errorf("%v: %s, not %s", r, got, want)
					return
				}
			}
		})
	}
	for range 40 {
		x.Send(second, owner, "GET", "/bkt/k", "")
		phase.Add(1)
		require.Equal(t, "204", x.Send(p.URL, owner, "PUT", "/bkt?policy", deny))
		phase.Add(1)
		require.Equal(t, inproc.Denied, x.Send(second, owner, "PUT", "/bkt/k", ""))
		phase.Add(1)
		require.Equal(t, "204", x.Send(p.URL, owner, "DELETE", "/bkt?policy", ""))
		phase.Add(1)
		require.Equal(t, "200", x.Send(second, owner, "PUT", "/bkt/k", ""))
	}
	phase.Store(-1)
	wg.Wait()
}

// TestRelaxedRulesApplyAtOtherGateways checks that a gateway with a stale cached bucket does not
// refuse a request that the bucket's new configuration allows.
func TestRelaxedRulesApplyAtOtherGateways(t *testing.T) {
	p := inproc.Start(t)
	x := &inproc.Sender{Store: p, T: t}
	x.Reset()
	second := p.AnotherGateway()
	owner, other := inproc.Callers[0], inproc.Callers[1]
	policy := `{"Statement":{"Effect":"Allow","Principal":"*","Action":[%s"s3:PutObject"],"Resource":"arn:aws:s3:::bkt/*"}}`
	controls := "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>"
	for _, c := range []struct {
		query, refuses, takes string
		who                   inproc.Caller
		header                []string
	}{
		{"ownershipControls", controls, strings.Replace(controls, "BucketOwnerEnforced", "ObjectWriter", 1), owner, []string{"x-amz-acl", "public-read"}},
		{"publicAccessBlock", inproc.S3Bodies["PutPublicAccessBlock"], "<PublicAccessBlockConfiguration><BlockPublicAcls>false</BlockPublicAcls></PublicAccessBlockConfiguration>", owner, []string{"x-amz-acl", "public-read"}},
		{"policy", fmt.Sprintf(policy, ""), fmt.Sprintf(policy, `"s3:PutObjectTagging",`), other, []string{"x-amz-tagging", "a=b"}},
	} {
		for _, r := range [][]string{{"PUT", "/bkt/new"}, {"POST", "/bkt/new?uploads"}, {"PUT", "/bkt/new", "x-amz-copy-source", "/bkt/k", "x-amz-tagging-directive", "REPLACE"}} {
			if c.who != owner && len(r) > 2 { // The other account may not read the source of the copy.
				continue
			}
			require.Contains(t, []string{"200", "204"}, x.Send(p.URL, owner, "PUT", "/bkt?"+c.query, c.refuses))
			require.Equal(t, "200", x.Send(second, c.who, "PUT", "/bkt/plain", ""))
			require.Contains(t, []string{"200", "204"}, x.Send(p.URL, owner, "PUT", "/bkt?"+c.query, c.takes))
			assert.Equal(t, "200", x.Send(second, c.who, r[0], r[1], "", append(r[2:], c.header...)...), "%s: %v", c.query, r)
		}
	}

	others := `"s3:GetObject","s3:DeleteObject","s3:GetObjectTagging",`
	require.Equal(t, "200", x.Send(p.URL, owner, "PUT", "/bkt/tagged", "", "x-amz-tagging", "a=b"))
	require.Equal(t, "204", x.Send(p.URL, owner, "PUT", "/bkt?policy", fmt.Sprintf(policy, others)))
	require.Equal(t, inproc.Denied, x.Send(second, other, "PUT", "/bkt/moved?renameObject", "", "x-amz-rename-source", "tagged"))
	require.Equal(t, "200", x.Send(second, other, "PUT", "/bkt/plain", ""))
	require.Equal(t, "204", x.Send(p.URL, owner, "PUT", "/bkt?policy", fmt.Sprintf(policy, others+`"s3:PutObjectTagging",`)))
	require.Equal(t, "200", x.Send(second, other, "PUT", "/bkt/moved?renameObject", "", "x-amz-rename-source", "tagged"))
}
