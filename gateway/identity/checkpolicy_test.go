package identity

import (
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
)

// FuzzCheckDraft checks that every reported problem lies inside the policy document, for any input.
func FuzzCheckDraft(f *testing.F) {
	f.Add(`{"Id":"😀","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:Get*","Resource":"arn:aws:s3:::b/*"}]}`)
	f.Add(`{"Statement":{"Effect":"Deny","Action":["s3:GetObjekt","*"],"Resource":"*","Condition":{"Null":{"aws:Usrname":"true"}}}}`)
	f.Add(`{"Statement":{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"*"}}`)
	f.Add("{\n\"a\": ü")
	f.Add(`{"a":1,"a":2}`)
	f.Fuzz(func(t *testing.T, text string) {
		d := &Draft{ask: &Ask{Who: &iam.Account{CanonicalID: "id", AccountID: "123456789012"}}}
		for _, kind := range []string{identityPolicy, bucketPolicy, trustPolicy} {
			report := &PolicyReport{Valid: true}
			q := &checkPolicyRequest{PolicyDocument: text, Kind: kind, Checks: []Check{{Action: "s3:GetObject", Resource: "b/k"}, {Action: "sts:AssumeRole"}}}
			require.NoError(t, d.checkDraft(q, report))
			require.Equal(t, report.Valid, len(report.Results) == 2)
			for _, p := range report.Problems {
				require.LessOrEqual(t, p.Offset+p.Length, len(utf16.Encode([]rune(text))))
			}
		}
	})
}
