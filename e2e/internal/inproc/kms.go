package inproc

import (
	"encoding/json"

	"github.com/stretchr/testify/require"

	"minikv/gateway/identity"
)

// CallKMS executes a KMS action as root. If into is not nil, it receives the decoded result.
func CallKMS(p *Store, name string, request string, into any) error {
	a, err := p.Gateway.Identities.Do(p.T.Context(), identity.KMS, name, identity.Ask{
		Who: p.Directory.ByKey(RootKey), Key: RootKey, Decode: func(q any) error { return identity.FillJSON([]byte(request), q) },
	})
	if err != nil || into == nil {
		return err
	}
	text, err := json.Marshal(a)
	require.NoError(p.T, err)
	return json.Unmarshal(text, into)
}

func CreateMasterKey(p *Store, name string) (arn string) {
	var a struct{ KeyMetadata identity.MasterKey }
	require.NoError(p.T, CallKMS(p, "CreateKey", `{"Name":"`+name+`"}`, &a))
	return a.KeyMetadata.Arn
}
