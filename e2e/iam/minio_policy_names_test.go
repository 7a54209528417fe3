//go:build !e2e

package iam

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/ops"
)

const (
	onlyMine = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::bucket/mine"]}]}`
	// MinIO accepts this policy, but minikv does not.
	untranslatablePolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::bucket*/"]}]}`
)

var builtinNames = []string{"readwrite", "readonly", "writeonly", "diagnostics", "consoleAdmin", "ReadWrite", "AmazonS3FullAccess"}

type namesStore struct {
	*inproc.Store
	t *testing.T
}

func startNamesStore(t *testing.T) namesStore {
	s := namesStore{inproc.Start(t), t}
	s.Bucket()
	return s
}

func (s namesStore) admin(method, path, body string) string {
	return minioAdmin(s.Store, s.URL, inproc.Root, method, path, body, nil)
}

func (s namesStore) change(verb, policy, user string) string {
	return s.admin("POST", "idp/builtin/policy/"+verb, fmt.Sprintf(`{"policies":[%q],"user":%q}`, policy, user))
}

func (s namesStore) userWith(name, policy string) inproc.Caller {
	who := s.CreateUser(inproc.Root, name, "")
	require.Empty(s.t, s.change("attach", policy, name), policy)
	return who
}

// writable returns the keys that who may write.
func (s namesStore) writable(who inproc.Caller) string {
	var keys []string
	for _, key := range []string{"mine", "other"} {
		if (&inproc.Sender{Store: s.Store, T: s.t}).Send(s.URL, who, "PUT", "/bucket/"+key, "v") == "200" {
			keys = append(keys, key)
		}
	}
	return strings.Join(keys, " ")
}

func (s namesStore) sync(policies map[string]string) {
	source := minioadmin.Identities{Policies: map[string]json.RawMessage{}}
	for name, text := range policies {
		source.Policies[name] = json.RawMessage(text)
	}
	archive, err := source.Archive()
	require.NoError(s.t, err)
	require.NoError(s.t, sendArchive(s.Store, inproc.Root, "PUT", "minikv-sync-iam?source=old&root=admin", archive, new(any)))
}

func (s namesStore) status() *ops.StatusAnswer {
	st := &ops.StatusAnswer{Counts: new(ops.StatusCounts)}
	s.Gateway.AddStatusNotes(s.t.Context(), st)
	return st
}

func TestOwnPolicyHidesEachBuiltinOne(t *testing.T) {
	created, imported := startNamesStore(t), startNamesStore(t)
	source := map[string]string{}
	for _, name := range builtinNames {
		source[name] = onlyMine
		require.Empty(t, created.admin("PUT", "add-canned-policy?name="+name, onlyMine))
	}
	imported.sync(source)
	imported.sync(source)
	for _, s := range []namesStore{created, imported} {
		var listed map[string]json.RawMessage
		require.Empty(t, minioAdmin(s.Store, s.URL, inproc.Root, "GET", "list-canned-policies", "", &listed))
		for i, name := range builtinNames {
			user := fmt.Sprint("user", i)
			who := s.userWith(user, name)
			require.Equal(t, "mine", s.writable(who), name)
			require.Empty(t, s.admin("PUT", "set-user-or-group-policy?policyName="+name+"&userOrGroup="+user, ""))
			require.Empty(t, s.IAM(inproc.Root, nil, "AttachUserPolicy", "UserName", user, "PolicyArn", name))
			require.Equal(t, "mine", s.writable(who), name)
			require.JSONEq(t, onlyMine, string(listed[name]), name)
			require.Equal(t, "DeleteConflict", s.admin("DELETE", "remove-canned-policy?name="+name, ""), name)
		}
		require.Empty(t, s.status().Problems)
	}
}

func TestAttachmentsKeepTheirMeaningWhenABuiltinPolicyIsHidden(t *testing.T) {
	s, copied := startNamesStore(t), startNamesStore(t)
	ann := s.userWith("ann", "writeonly")
	require.Equal(t, "AccessDenied", minioAdmin(s.Store, s.URL, ann, "PUT", "add-canned-policy?name=writeonly", onlyMine, nil))
	require.Empty(t, s.admin("PUT", "add-canned-policy?name=writeonly", onlyMine))
	bob := s.userWith("bob", "writeonly")
	require.Contains(t, strings.Join(s.status().Notes, " "), "user ann has")

	var archive []byte
	require.NoError(t, sendArchive(s.Store, inproc.Root, "GET", "export-iam", nil, &archive))
	require.NoError(t, sendArchive(copied.Store, inproc.Root, "PUT", "import-iam-v2", archive, nil))
	for _, store := range []namesStore{s, copied} {
		require.Equal(t, "mine other", store.writable(ann))
		require.Equal(t, "mine", store.writable(bob))
	}

	require.Empty(t, s.change("attach", "writeonly", "ann"))
	require.Equal(t, "minikv policy detach arn:aws:iam::aws:policy/writeonly --user ann", s.status().Problems[0].Remedy)
	require.Empty(t, s.change("detach", "writeonly", "ann"))
	require.Empty(t, s.writable(ann), "the name revokes both")
}

func TestRefusedPolicyDoesNotFallBackToTheBuiltinOne(t *testing.T) {
	s := startNamesStore(t)
	ann := s.CreateUser(inproc.Root, "ann", "")
	s.sync(map[string]string{"readwrite": untranslatablePolicy})
	require.NotEmpty(t, s.admin("PUT", "add-canned-policy?name=writeonly", untranslatablePolicy))
	for _, name := range []string{"readwrite", "writeonly"} {
		require.Equal(t, "InvalidInput", s.change("attach", name, "ann"))
	}
	s.sync(map[string]string{"readwrite": onlyMine})
	require.Equal(t, "mine", s.writable(s.userWith("bob", "readwrite")))

	require.Empty(t, s.admin("DELETE", "remove-canned-policy?name=writeonly", ""))
	require.Equal(t, "AccessDenied", minioAdmin(s.Store, s.URL, ann, "PUT", "add-canned-policy?name=writeonly", untranslatablePolicy, nil))
	require.Equal(t, "mine other", s.writable(s.userWith("carl", "writeonly")))
}

func TestSimilarPoliciesAreNotConfused(t *testing.T) {
	s := startNamesStore(t)
	everything := strings.Replace(onlyMine, "bucket/mine", "*", 1)
	allButOther := strings.NewReplacer("Resource", "NotResource", "mine", "other").Replace(onlyMine)
	s.sync(map[string]string{"readwrite": allButOther, "ReadOnly": everything, "minio-diagnostics": everything, "app": onlyMine})
	require.Equal(t, "mine", s.writable(s.userWith("ann", "readwrite")))
	require.Empty(t, s.writable(s.userWith("bob", "readonly")))
	require.Empty(t, s.writable(s.userWith("carl", "diagnostics")))
	require.Equal(t, "EntityAlreadyExists", s.admin("PUT", "add-canned-policy?name=App", everything))
	require.Equal(t, "mine", s.writable(s.userWith("dora", "app")))
	for _, name := range []string{"App", "ConsoleAdmin"} {
		require.Equal(t, "XMinioAdminNoSuchPolicy", s.change("attach", name, "bob"))
	}
}

func TestImportLeavesTheShortNameOfABuiltinPolicyInUse(t *testing.T) {
	s := startNamesStore(t)
	ann := s.userWith("ann", "readonly")
	s.sync(map[string]string{"readonly": onlyMine})
	require.Empty(t, s.IAM(inproc.Root, nil, "AttachUserPolicy", "UserName", "ann", "PolicyArn", "readonly"))
	require.Empty(t, s.writable(ann))
	require.Equal(t, "mine", s.writable(s.userWith("bob", "readonly")))
}

func TestStatusNamesWhoMayNeedAPolicyThatAnOldImportRenamed(t *testing.T) {
	s := startNamesStore(t)
	require.Empty(t, s.admin("PUT", "add-canned-policy?name=minio-writeonly", onlyMine))
	s.userWith("ann", "writeonly")
	require.Contains(t, strings.Join(s.status().Notes, " "), "user ann has")
	require.Empty(t, s.status().Problems)
}
