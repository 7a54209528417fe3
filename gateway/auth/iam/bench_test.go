package iam

import (
	"fmt"
	"strings"
	"testing"

	"minikv/internal/object"
	"minikv/internal/policy"
)

// BenchmarkDecide authorizes a GET for a thousand stored users in turn, each with its own 20 KB
// policy. The baseline "settings" is a configured user, which has no policies.
func BenchmarkDecide(b *testing.B) {
	var text strings.Builder
	text.WriteString(`{"Version":"2012-10-17","Statement":[`)
	for i := 0; text.Len() < policy.BytesMax-400; i++ {
		fmt.Fprintf(&text, `{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject","s3:ListBucket"],`+
			`"Resource":["arn:aws:s3:::team-%d","arn:aws:s3:::team-%d/home/${aws:username}/*"]},`, i, i)
	}
	text.WriteString(`{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}]}`)
	users := make([]*Account, 1000)
	for i := range users {
		p, err := policy.ParseIdentity([]byte(text.String()))
		if err != nil {
			b.Fatal(err)
		}
		users[i] = &Account{CanonicalID: "a", AccountID: "111111111111", Stored: NewStored(&Rights{
			CallerRules: object.NewCallerRules("u", "a", 1), Name: "u", ARN: "arn:aws:iam::111111111111:user/u", Policies: []Held{{Policy: p}},
		})}
	}
	facts := func(key string) []string {
		if key == "aws:username" {
			return []string{"u"}
		}
		return nil
	}
	for name, who := range map[string][]*Account{"settings": {{CanonicalID: "a"}}, "users": users} {
		b.Run(name, func(b *testing.B) {
			for i := 0; b.Loop(); i++ {
				r := &Request{Who: who[i%len(who)], Action: GetObject, Bucket: &Bucket{Name: "b", Owner: "a"}, Key: "k", Facts: facts}
				if !Decide(r).Allowed {
					b.Fatal("refused")
				}
			}
		})
	}
}
