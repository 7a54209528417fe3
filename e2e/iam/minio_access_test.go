//go:build !e2e

package iam

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/metadata"
	"minikv/internal/meta/storesettings"
)

// accessStore has the buckets bkt, hidden and last, and a user without a policy.
type accessStore struct{ inproc.PolicyFixture }

func startAccessStore(t *testing.T) *accessStore {
	s := &accessStore{inproc.PolicyFixture{Sender: &inproc.Sender{Store: inproc.Start(t), T: t}, Owner: inproc.Root}}
	for _, bucket := range []string{"bkt", "hidden", "last"} {
		s.Expect(s.Owner, "200", "PUT /"+bucket)
	}
	s.Expect(s.Owner, "200", "PUT /bkt/k data")
	s.Ann = s.CreateUser(s.Owner, "ann", "")
	return s
}

func (s *accessStore) setMinIOAccess(on bool) {
	text, err := json.Marshal(storesettings.Settings{MinIOAccess: on})
	require.NoError(s.T, err)
	require.NoError(s.T, metadata.SetStoreDocument(s.T.Context(), s.Meta, storesettings.Document, text))
}

var visitor = inproc.Caller{}

func TestAnACLThatOnlyTheSettingAdmitsPublishesNothing(t *testing.T) {
	s := startAccessStore(t)
	public := []string{"x-amz-acl", "public-read"}
	narrow := []string{
		inproc.Statement("Allow", "s3:PutObject", "*", ""), inproc.Statement("Allow", "s3:GetObject", "*", ""),
		inproc.Statement("Allow", "s3:CreateBucket", "*", ""),
	}
	s.Give(narrow...)
	s.Expect(s.Ann, inproc.Denied, "PUT /bkt/put data", public...)

	s.setMinIOAccess(true)
	s.Expect(s.Ann, "200", "PUT /bkt/put data", public...)
	s.Expect(s.Ann, "200", "PUT /bkt/copy", append(public, "x-amz-copy-source", "bkt/k")...)
	require.Equal(t, "200", s.CompleteUpload(s.Ann, "/bkt/parts", s.BeginUpload(s.Ann, "/bkt/parts", public...)))
	s.Expect(s.Ann, "200", "PUT /new", public...)
	for _, target := range []string{"/bkt/put", "/bkt/copy", "/bkt/parts", "/new"} {
		s.Expect(s.Owner, "200", "GET "+target)
		s.Expect(visitor, inproc.Denied, "GET "+target)
	}
	s.Expect(s.Ann, inproc.Denied, "PUT /bkt/put?acl", public...)

	s.Give(append(narrow, inproc.Statement("Deny", "s3:Put*Acl", "*", ""))...)
	s.Expect(s.Ann, inproc.Denied, "PUT /bkt/put data", public...)
	s.Expect(s.Ann, inproc.Denied, "PUT /newer", public...)
	s.Give(narrow...)
	s.Expect(s.Ann, "200", "PUT /bkt/put data", public...)
	s.Expect(s.Owner, "204", `PUT /bkt?policy {"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:PutObjectAcl","Resource":"arn:aws:s3:::bkt/*"}}`)
	s.Expect(s.Ann, inproc.Denied, "PUT /bkt/put data", public...)

	s.Expect(s.Owner, "200", "PUT /last/k data", public...)
	s.Expect(visitor, "200", "GET /last/k")
}

func TestWhoeverMayReadAKeyLearnsThatItIsMissing(t *testing.T) {
	s := startAccessStore(t)
	reads := inproc.Statement("Allow", "s3:GetObject", "bkt/open/*", "")
	s.Give(reads)
	s.Expect(s.Ann, inproc.Denied, "GET /bkt/open/missing")
	s.setMinIOAccess(true)
	s.Expect(s.Ann, "404 NoSuchKey", "GET /bkt/open/missing")
	s.Expect(s.Ann, inproc.Denied, "GET /bkt/closed/missing")
	s.Expect(visitor, inproc.Denied, "GET /bkt/open/missing")
	s.Give(reads, inproc.Statement("Deny", "s3:ListBucket", "bkt", ""))
	s.Expect(s.Ann, inproc.Denied, "GET /bkt/open/missing")
	s.Give(reads)
	s.setMinIOAccess(false)
	s.Expect(s.Ann, inproc.Denied, "GET /bkt/open/missing")
}

func TestUsersListTheirOwnBuckets(t *testing.T) {
	s := startAccessStore(t)
	list := func(query string) (names string, truncated bool) {
		response, body := s.Do(s.URL, s.Ann, "GET", "/"+query, "")
		require.Equal(t, 200, response.StatusCode, "%s", body)
		for _, m := range regexp.MustCompile(`<Name>(\w+)<`).FindAllSubmatch(body, -1) {
			names += string(m[1]) + " "
		}
		return strings.TrimSpace(names), strings.Contains(string(body), "ContinuationToken")
	}
	own := []string{inproc.Statement("Allow", "s3:ListBucket", "bkt", ""), inproc.Statement("Allow", "s3:GetBucketLocation", "last", "")}
	s.Give(own...)
	s.Expect(s.Ann, inproc.Denied, "GET /")
	s.setMinIOAccess(true)
	s.Expect(s.Owner, "204", `PUT /hidden?policy {"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::hidden"}}`)
	for query, want := range map[string]string{"": "bkt last false", "?max-buckets=1": "bkt true", "?max-buckets=2": "bkt last false", "?prefix=h": " false"} {
		names, truncated := list(query)
		require.Equal(t, want, fmt.Sprint(names, " ", truncated), query)
	}
	s.Expect(s.Owner, "204", `PUT /bkt?policy {"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:ListBucket","Resource":"arn:aws:s3:::bkt"}}`)
	names, _ := list("")
	require.Equal(t, "last", names)

	s.Give(append(own, inproc.Statement("Deny", "s3:ListAllMyBuckets", "*", ""))...)
	s.Expect(s.Ann, inproc.Denied, "GET /")
	s.Give(inproc.Statement("Allow", "s3:GetObject", "bkt/*", ""))
	s.Expect(s.Ann, inproc.Denied, "GET /?prefix=b")
	s.Expect(visitor, inproc.Denied, "GET /")
}

func TestOnlyAnUnknownRoleIsAPlaceholder(t *testing.T) {
	s := startAccessStore(t)
	s.Give(inproc.Statement("Allow", "s3:GetObject", "bkt/*", ""))
	other := inproc.Caller{Key: inproc.OtherKey, Secret: inproc.OtherSecret}
	trust := `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"333333333333"}}}`
	require.Empty(t, s.IAM(other, nil, "CreateRole", "RoleName", "reader", "AssumeRolePolicyDocument", trust))
	assume := func(arn string) string {
		_, _, code := s.STS(s.Ann, "AssumeRole", "RoleArn", arn, "RoleSessionName", "test")
		return code
	}
	const placeholder = "arn:aws:iam::000000000000:role/unused"
	require.Equal(t, noAccess, assume(placeholder))
	s.setMinIOAccess(true)
	for arn, want := range map[string]string{
		placeholder: "", "arn:aws:iam:::role/unused": "",
		"arn:aws:iam::111111111111:role/unused": noAccess, "arn:aws:iam::000000000000:role/a/Reader": noAccess,
		"arn:aws:iam::111111111111:unused": "ValidationError", "arn:aws:iam:::role/reader": "ValidationError",
	} {
		require.Equal(t, want, assume(arn), arn)
	}
	session, _, _ := s.STS(s.Ann, "AssumeRole", "RoleArn", placeholder, "RoleSessionName", "test")
	s.Session = session
	s.Expect(session, "200", "GET /bkt/k")
	s.Expect(session, inproc.Denied, "PUT /bkt/k data")
	s.Give(`{"Effect":"Deny","Action":"sts:AssumeRole","Resource":"*"}`)
	require.Equal(t, noAccess, assume(placeholder))
}

// A role stands for callers with an OpenID token, whose claims have no value here.
func TestAPolicyWithClaimsGivesRolesNothing(t *testing.T) {
	s := startAccessStore(t)
	require.Empty(t, s.IAM(s.Owner, nil, "CreateRole", "RoleName", "staff", "AssumeRolePolicyDocument",
		`{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"111111111111"}}}`))
	session, _, code := s.STS(s.Owner, "AssumeRole", "RoleArn", "arn:aws:iam::111111111111:role/staff", "RoleSessionName", "test")
	require.Empty(t, code)
	s.Session = session
	for i, statements := range []string{
		inproc.Statement("Allow", "s3:GetObject", "*", "'StringNotEquals':{'jwt:groups':'interns'}"),
		inproc.AllowsAll + "," + inproc.Statement("Deny", "s3:GetObject", "*", "'StringEquals':{'jwt:groups':'interns'}"),
		inproc.AllowsAll + "," + inproc.Statement("Deny", "s3:GetObject", "bkt/${jwt:sub}", ""),
	} {
		require.Empty(t, minioAdmin(s.Store, s.URL, s.Owner, "PUT", "add-canned-policy?name=claims", policyOf(statements), nil))
		if i == 0 {
			const arn = "arn:aws:iam::111111111111:policy/claims"
			require.Empty(t, s.IAM(s.Owner, nil, "AttachRolePolicy", "RoleName", "staff", "PolicyArn", arn))
			require.Empty(t, s.IAM(s.Owner, nil, "AttachUserPolicy", "UserName", "ann", "PolicyArn", arn))
		}
		s.Expect(s.Ann, "200", "GET /bkt/k")
		s.Expect(session, inproc.Denied, "GET /bkt/k")
		var shown json.RawMessage
		require.Empty(t, minioAdmin(s.Store, s.URL, s.Owner, "GET", "info-canned-policy?name=claims", "", &shown))
		require.JSONEq(t, policyOf(statements), string(shown))
	}
}

func TestVersionListingsShowOnlyReadableMetadata(t *testing.T) {
	s := startAccessStore(t)
	for _, key := range []string{"open", "closed"} {
		s.Expect(s.Owner, "200", "PUT /bkt/"+key+" data", "x-amz-meta-note", "of-"+key, "x-amz-tagging", "tag=of-"+key)
	}
	s.Give(inproc.Statement("Allow", "s3:ListBucketVersions", "bkt", ""), inproc.Statement("Allow", "s3:GetObjectVersion", "bkt/open", ""))
	_, body := s.Do(s.URL, s.Ann, "GET", "/bkt?versions&metadata=true", "")
	require.Equal(t, []string{">of-open"}, regexp.MustCompile(`.of-\w+`).FindAllString(string(body), -1))
}
