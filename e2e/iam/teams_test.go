//go:build !e2e

package iam

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
	"minikv/internal/object"
)

type newKey struct {
	ID     string `xml:"CreateAccountResult>AccessKey>AccessKeyId"`
	Secret string `xml:"CreateAccountResult>AccessKey>SecretAccessKey"`
}

func TestEmergenciesOfATenantAtTheLevelOfTheLastRelease(t *testing.T) {
	p := inproc.StartAtLevel(t, object.LevelFloor, nil, 0)
	x := &inproc.Sender{Store: p, T: t}
	var key newKey
	require.Empty(t, p.IAM(inproc.Root, &key, "CreateAccount", "AccountName", "acme"))
	acme := inproc.Caller{Key: key.ID, Secret: key.Secret}
	x.Expect("200", acme, "PUT", "/files", "")

	for action, params := range map[string][]string{"UpdateAccountStatus": nil, "UpdateAccessKey": {"AccessKeyId", key.ID}} {
		require.Empty(t, p.IAM(inproc.Root, nil, action, append(params, "AccountName", "acme", "Status", "Inactive")...))
		x.Expect("403 AccessDenied", acme, "GET", "/files", "") // The gateway had cached the key.
		x.Expect("403 InvalidAccessKeyId", acme, "GET", "/files", "")
		require.Empty(t, p.IAM(inproc.Root, nil, action, append(params, "AccountName", "acme", "Status", "Active")...))
		x.Expect("200", acme, "GET", "/files", "")
	}

	var listed struct {
		Keys         []string `xml:"ListAllAccessKeysResult>AccessKeyMetadata>member>AccessKeyId"`
		NotUsedSince []string `xml:"ListAllAccessKeysResult>AccessKeyMetadata>member>NotUsedSince"`
	}
	require.Empty(t, p.IAM(inproc.Root, &listed, "ListAllAccessKeys"))
	require.Contains(t, listed.Keys, key.ID)
	require.Empty(t, listed.NotUsedSince, "this level records no uses")

	putQuota := func(request string) error {
		_, err := p.Gateway.Identities.Do(t.Context(), identity.Usage, "PutQuota", identity.Ask{
			Who: p.Directory.ByKey(inproc.RootKey), Decode: func(q any) error { return identity.FillJSON([]byte(request), q) },
		})
		return err
	}
	require.ErrorContains(t, putQuota(`{"BucketName":"files","Bytes":1000}`), "minikv format raise")
	require.NoError(t, putQuota(`{"BucketName":"files"}`))
	require.NoError(t, putQuota(`{"AccountName":"acme","Bytes":1000}`))
}

func TestRequestsOfASessionCountAsUsesOfItsKey(t *testing.T) {
	p := inproc.Start(t)
	var key newKey
	require.Empty(t, p.IAM(inproc.Root, &key, "CreateAccount", "AccountName", "acme"))
	lastUse := func() int64 {
		times, _, err := p.Gateway.Callers.LastUses(t.Context(), []string{key.ID})
		require.NoError(t, err)
		return times[key.ID]
	}
	require.Zero(t, lastUse())
	session, _, code := p.STS(inproc.Caller{Key: key.ID, Secret: key.Secret}, "GetSessionToken")
	require.Empty(t, code)
	issued := lastUse()
	require.Eventually(t, func() bool {
		return p.Query("sts", session, nil, "GetCallerIdentity") == "" && lastUse() > issued
	}, time.Minute, time.Millisecond)

	var answer struct {
		Date time.Time `xml:"GetAccessKeyLastUsedResult>AccessKeyLastUsed>LastUsedDate"`
	}
	require.Empty(t, p.IAM(inproc.Root, &answer, "GetAccessKeyLastUsed", "AccessKeyId", key.ID))
	require.Equal(t, lastUse()/1000, answer.Date.Unix())
}
