package identity

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func TestFillReadsListsAndOptionalFields(t *testing.T) {
	type request struct {
		Paging
		UserName    string
		Description *string
		Path        *string
		Tags        []Tag
	}
	form, err := url.ParseQuery("UserName=ann&MaxItems=5&Description=&Tags.member.1.Key=a&Tags.member.1.Value=1&Tags.member.2.Key=b")
	require.NoError(t, err)
	var got request
	require.NoError(t, Fill(form, &got))
	require.Equal(t, request{Paging: Paging{MaxItems: 5}, UserName: "ann", Description: new(string), Tags: []Tag{{"a", "1"}, {"b", ""}}}, got)
	require.ErrorContains(t, Fill(url.Values{"MaxItems": {"many"}}, &got), `"many" of MaxItems`)
}

func TestAppendXMLWritesMembersAndOmitsEmptyFields(t *testing.T) {
	answer := struct {
		Page
		Created Time
		Tags    []Tag
	}{Created: 1500, Tags: []Tag{{"a<", "1"}}}
	require.Equal(t, "<IsTruncated>false</IsTruncated><Created>1970-01-01T00:00:01Z</Created>"+
		"<Tags><member><Key>a&lt;</Key><Value>1</Value></member></Tags>", string(AppendXML(nil, answer)))
}

func TestPagesContinueAfterADeletedEntry(t *testing.T) {
	name := func(s string) string { return s }
	first, page, err := paginate([]string{"d", "b", "a", "c"}, name, &Paging{MaxItems: 2})
	require.NoError(t, err)
	require.Equal(t, []string{"a", "b"}, first)
	require.True(t, page.IsTruncated)

	second, page, err := paginate([]string{"d", "a", "c"}, name, &Paging{MaxItems: 2, Marker: page.Marker})
	require.NoError(t, err)
	require.Equal(t, []string{"c", "d"}, second)
	require.Equal(t, Page{}, page)

	for _, invalid := range []Paging{{Marker: "?"}, {MaxItems: -1}, {MaxItems: pageMax + 1}} {
		_, _, err := paginate(first, name, &invalid)
		require.Error(t, err, "%+v", invalid)
	}
}

func TestNamesAndPathsAreValidated(t *testing.T) {
	for name, valid := range map[string]bool{
		"ann+x=y,z.@_-1": true, strings.Repeat("a", nameMax): true,
		"": false, "a b": false, "a/b": false, "a*": false, "ann\n": false, "ü": false, strings.Repeat("a", nameMax+1): false,
	} {
		require.Equal(t, valid, checkName("userName", name, nameMax) == nil, "%q", name)
	}
	for path, want := range map[string]string{"": "/", "/": "/", "/a/b/": "/a/b/", "/a": "", "a/": "", "/a b/": ""} {
		got, err := checkPath(path)
		require.Equal(t, want, got, path)
		require.Equal(t, want == "", err != nil, path)
	}
}

func TestTagKeysIgnoreCase(t *testing.T) {
	row := new(metapb.IdentityRow)
	require.NoError(t, setTags(row, []Tag{{"Team", "red"}, {"site", "x"}}))
	require.NoError(t, setTags(row, []Tag{{"TEAM", "blue"}}))
	require.ElementsMatch(t, []Tag{{"TEAM", "blue"}, {"site", "x"}}, tagsOf(row))
	require.ErrorContains(t, setTags(row, []Tag{{"a", "1"}, {"A", "2"}}), "Duplicate tag keys")

	for i := len(row.Tags); i < tagsMax; i++ {
		require.NoError(t, setTags(row, []Tag{{fmt.Sprint("key", i), ""}}))
	}
	require.NoError(t, setTags(row, []Tag{{"team", "green"}}), "a replaced tag does not count twice")
	require.ErrorContains(t, setTags(row, []Tag{{"one more", ""}}), "maximum limit")
}
