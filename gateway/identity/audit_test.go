package identity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// The audit log keeps the last decision of a request, so none may follow the one that refuses it.
func TestAuditLogAndErrorNameTheSameDenial(t *testing.T) {
	deny, err := policy.ParseIdentity([]byte(`{"Statement":{"Effect":"Deny","Action":["iam:*","admin:*"],"Resource":"*"}}`))
	require.NoError(t, err)
	who := &iam.Account{Stored: iam.NewStored(&iam.Rights{Policies: []iam.Held{{Name: "deny", Policy: deny}}})}
	user := &metapb.IdentityRow{Kind: object.KindUser, Name: "ann", AccessKeys: []string{"key"}, Login: new(metapb.LoginProfile)}
	for want, check := range map[iam.Action]func(*Draft, *metapb.IdentityRow) error{
		"iam:CreateAccessKey": (*Draft).mayGivePassword,
		"iam:DeleteAccessKey": (*Draft).checkForcedDelete,
	} {
		t.Run(string(want), func(t *testing.T) {
			var audited iam.Action
			ask := &Ask{Who: who, Heard: func(action iam.Action, _ string, _ iam.Decision) { audited = action }}
			require.ErrorContains(t, check(&Draft{ask: ask}, user), string(want))
			require.Equal(t, want, audited)
		})
	}
}
