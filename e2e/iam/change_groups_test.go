package iam

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
)

func (v *victim) changeGroups(who testCaller, prefix string) (a ops.ChangeGroupsAnswer) {
	v.T.Helper()
	require.NoError(v.T, json.Unmarshal([]byte(v.expectAdmin(who, "200", "undo/changes", `{"bucket":"shop","prefix":"`+prefix+`"}`)), &a))
	return a
}

// revertGroup reverts a group, and returns the job as its starter sees it at the end.
func (v *victim) revertGroup(who testCaller, prefix string, g ops.ChangeGroup) ops.RestoreJob {
	v.T.Helper()
	var a ops.RestoreJobs
	request := fmt.Sprintf(`{"bucket":"shop","prefix":%q,"group":%q}`, prefix, g.ID)
	require.NoError(v.T, json.Unmarshal([]byte(v.expectAdmin(who, "200", "undo/restore", request)), &a))
	v.awaitJobs()
	require.NoError(v.T, json.Unmarshal([]byte(v.expectAdmin(who, "200", "undo/jobs", `{"ids":["`+a.Jobs[0].ID+`"]}`)), &a))
	return a.Jobs[0]
}

func (v *victim) change(who testCaller, method, key, body string) {
	v.T.Helper()
	require.Contains(v.T, []string{"200", "204"}, v.send(probe{method: method, target: "/shop" + key, body: body}, who).summary())
}

// requireBodies checks objects of the bucket shop. An empty body stands for a missing object.
func (v *victim) requireBodies(want map[string]string) {
	v.T.Helper()
	for key, body := range want {
		got := v.send(probe{target: "/shop/" + key}, v.root)
		if body == "" {
			require.Equal(v.T, "404 NoSuchKey", got.summary(), key)
		} else {
			require.Equal(v.T, body, got.body, key)
		}
	}
}

func TestRevertingAGroupChangesNothingElse(t *testing.T) {
	t.Parallel()
	for _, versioning := range []string{"", "Enabled", "Suspended"} {
		v := startVictim(t)
		v.s3("PUT", "/shop", "")
		if versioning != "" {
			v.s3("PUT", "/shop?versioning", "<VersioningConfiguration><Status>"+versioning+"</Status></VersioningConfiguration>")
		}
		for _, key := range []string{"deleted", "twice", "later", "anonymous", "root"} {
			v.s3("PUT", "/shop/"+key, "old")
		}
		ci := v.user("ci", statement("Allow", `"s3:*"`, "*"))
		v.change(ci, "DELETE", "/deleted", "")
		v.change(ci, "PUT", "?policy", `{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::shop/*"}}`)
		v.change(testCaller{}, "DELETE", "/anonymous", "")
		v.change(v.root, "DELETE", "/root", "")
		for _, key := range []string{"/created", "/brief", "/twice", "/twice", "/later"} {
			v.change(ci, "PUT", key, "new")
		}
		v.change(ci, "DELETE", "/brief", "")
		v.change(v.root, "PUT", "/later", "newest")

		a := v.changeGroups(v.root, "")
		require.Len(t, a.Groups, 3)
		require.False(t, a.Hidden)
		g := a.Groups[1]
		require.Equal(t, []any{ci.Key, uint64(2), uint64(2), []string{"brief", "deleted", "later"}}, []any{g.AccessKey, g.Deleted, g.Overwritten, g.Keys})
		require.Equal(t, "old", string(v.s3("GET", "/shop--"+g.Before+"-s3alias/deleted", "").body))
		require.Equal(t, []string{"later"}, v.revertGroup(v.root, "", g).Conflicts)
		v.requireBodies(map[string]string{"deleted": "old", "twice": "old", "brief": "new", "created": "new", "later": "newest", "anonymous": "", "root": ""})
		v.s3("GET", "/shop?policy", "")

		v.revertGroup(v.root, "", a.Groups[2])
		v.requireBodies(map[string]string{"anonymous": "old", "root": ""})
	}
}

func TestGroupsHaveOnlyTheKeysThatTheCallerMaySee(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	v.s3("PUT", "/shop", "")
	for _, key := range []string{"a", "hr/pay", "uploads/a", "z"} {
		v.s3("PUT", "/shop/"+key, "old")
		v.s3("DELETE", "/shop/"+key, "")
	}
	const all = `"s3:*","undo:*"`
	v.expectAdmin(v.user("no-list", statement("Allow", all, "*"), statement("Deny", `"s3:ListBucket"`, "*")), inproc.Denied, "undo/changes", `{"bucket":"shop"}`)

	uploader := v.user("uploader", statement("Allow", all, "shop/uploads/*"))
	v.expectAdmin(uploader, inproc.Denied, "undo/changes", `{"bucket":"shop"}`)
	v.expectAdmin(uploader, inproc.Denied, "undo/restore", `{"bucket":"shop","undelete":true,"keys":["uploads/a","z"]}`)
	g := v.changeGroups(uploader, "uploads/").Groups[0]
	require.Equal(t, []string{"uploads/a"}, g.Keys)
	require.Contains(t, v.expectAdmin(v.root, "400 InvalidArgument", "undo/restore", `{"bucket":"shop","group":"`+g.ID+`"}`), "the same bucket and prefix")
	v.revertGroup(uploader, "uploads/", g)
	v.requireBodies(map[string]string{"a": "", "uploads/a": "old"})

	notHR := v.user("not-hr", statement("Allow", all, "*"), statement("Deny", all, "shop/hr/*"))
	noHRList := v.user("no-hr-list", statement("Allow", all, "*"),
		`{"Effect":"Deny","Action":"s3:ListBucket","Resource":"*","Condition":{"StringLike":{"s3:prefix":"hr/*"}}}`)
	for _, who := range []testCaller{notHR, noHRList} {
		v.expectAdmin(who, inproc.Denied, "undo/changes", `{"bucket":"shop","prefix":"hr/"}`)
		a := v.changeGroups(who, "")
		require.True(t, a.Hidden)
		require.Equal(t, []any{uint64(3), []string{"a", "uploads/a", "z"}}, []any{a.Groups[0].Deleted, a.Groups[0].Keys})
		v.revertGroup(who, "", a.Groups[0])
		v.requireBodies(map[string]string{"a": "old", "hr/pay": "", "z": "old"})
	}
	// These refuse the request instead of leaving keys out.
	v.expectAdmin(notHR, inproc.Denied, "undo/deleted", `{"bucket":"shop"}`)
	v.expectAdmin(notHR, inproc.Denied, "undo/mark", `{"bucket":"shop","keys":["a"],"prefixes":["h"]}`)
	v.expectAdmin(notHR, inproc.Denied, "undo/restore", `{"bucket":"shop","undelete":true,"keys":["a","hr/pay"]}`)
	v.expectAdmin(v.root, "400 InvalidArgument", "undo/restore", `{"bucket":"shop","undelete":true,"keys":[]}`)
}

func TestFindAndZipOfAnAliasNeedUndoRead(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	app := v.user("app", statement("Allow", `"s3:*"`, "*"))
	v.s3("PUT", "/shop", "")
	v.s3("PUT", "/shop/a", "old")
	v.admin("snapshot/add", `{"bucket":"shop","name":"then"}`)
	v.s3("DELETE", "/shop/a", "")
	for name, rest := range map[string]string{"objects/find": `"prefix":""`, "objects/zip": `"keys":["a"]`} {
		request := `{"bucket":"shop--then-s3alias",` + rest + `}`
		v.expectAdmin(v.root, "200", name, request)
		v.expectAdmin(app, inproc.Denied, name, request)
	}
}

func TestRevertedPublicACLLeavesNoPublicVersion(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	v.s3("PUT", "/shop", "")
	v.s3("PUT", "/shop?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	versions := map[string]string{}
	for key, acl := range map[string]string{"exposed": "private", "exposed-and-deleted": "private", "always-public": "public-read"} {
		versions[key] = v.s3("PUT", "/shop/"+key, "old", "x-amz-acl", acl).header.Get("x-amz-version-id")
	}
	for key := range versions {
		v.s3("PUT", "/shop/"+key+"?acl", "", "x-amz-acl", "public-read")
	}
	v.s3("DELETE", "/shop/exposed-and-deleted", "")
	v.s3("DELETE", "/shop/always-public", "")
	v.revertGroup(v.root, "", v.changeGroups(v.root, "").Groups[0])
	for key, version := range versions {
		read := probe{target: "/shop/" + key + "?versionId=" + version}
		require.Equal(t, "old", v.send(read, v.root).body)
		require.Equal(t, key == "always-public", v.send(read, testCaller{}).summary() == "200", key)
	}
}

func TestAliasListsTheFolderThatMayBeRead(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	who := v.user("team", statement("Allow", `"s3:*"`, "*"), `{"Effect":"Allow","Action":"undo:Read","Resource":"arn:aws:s3:::bkt/team/*"}`,
		`{"Effect":"Deny","Action":"undo:Read","Resource":"arn:aws:s3:::bkt/team/b/hr/*"}`)
	for prefix, want := range map[string]string{"team/a/": "200", "team/b/": inproc.Denied, "team": inproc.Denied, "": inproc.Denied} {
		require.Equal(t, want, v.send(probe{target: "/bkt--before-s3alias?prefix=" + prefix}, who).summary(), prefix)
	}
}

func TestAGroupWithItsNewObjectsNeedsTheRightToDeleteThem(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	v.s3("PUT", "/shop", "")
	for _, key := range []string{"a", "b"} {
		v.s3("PUT", "/shop/old/"+key, key)
	}
	ci := v.user("ci", statement("Allow", `"s3:*"`, "*"))
	v.change(ci, "PUT", "/before", "stays")
	v.change(ci, "DELETE", "/old/a", "")
	v.change(ci, "PUT", "/meanwhile", "goes")
	v.change(v.root, "PUT", "/theirs", "stays")
	v.change(ci, "DELETE", "/old/b", "")
	v.change(ci, "PUT", "/after", "stays")

	request := fmt.Sprintf(`{"bucket":"shop","group":%q,"with_new":true}`, v.changeGroups(v.root, "").Groups[0].ID)
	keeper := v.user("keeper", allowAll, `{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"*"}`)
	v.expectAdmin(keeper, "403 AccessDenied", "undo/restore", request)
	v.expectAdmin(v.root, "400 InvalidArgument", "undo/restore", `{"bucket":"shop","to":"1h","with_new":true}`)
	v.expectAdmin(v.root, "200", "undo/restore", request)
	v.awaitJobs()
	v.requireBodies(map[string]string{"old/a": "a", "old/b": "b", "meanwhile": "", "before": "stays", "theirs": "stays", "after": "stays"})
}

func TestANewNameStaysIfTheOldOneCannotReturn(t *testing.T) {
	t.Parallel()
	v := startVictim(t)
	v.s3("PUT", "/shop", "")
	v.s3("PUT", "/shop/report", "only copy")
	ci := v.user("ci", statement("Allow", `"s3:*"`, "*"))
	rename := probe{method: "PUT", target: "/shop/renamed?renameObject", header: []string{"x-amz-rename-source", "report"}}
	require.Equal(t, "200", v.send(rename, ci).summary())
	v.change(v.root, "PUT", "/report", "another")

	request := fmt.Sprintf(`{"bucket":"shop","group":%q,"with_new":true}`, v.changeGroups(v.root, "").Groups[0].ID)
	for _, name := range []string{"undo/plan", "undo/restore"} {
		got := v.send(probe{via: viaREST, method: "POST", target: "/admin/v1/" + name, body: request}, v.root)
		require.Contains(t, got.body, "may be its only copy")
	}
	v.requireBodies(map[string]string{"renamed": "only copy", "report": "another"})
}
