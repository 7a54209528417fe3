//go:build e2e

package iceberg

import (
	"net/url"
	"strings"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/iceberg"
)

// unescaped returns a client whose URLs reach the server as they are written.
func (l lake) unescaped() lake { return l.bearing(l.token()) }

// beside hides the object key while create runs, to get two names that only earlier releases allow.
func (l lake) beside(key string, create func()) {
	l.Helper()
	target := strings.NewReplacer(" ", "%20", "+", "%2B").Replace(key)
	text := l.s3("GET", target, "")
	l.s3("DELETE", target, "")
	create()
	l.s3("PUT", target, text)
}

const spacedEntry = "sales/.iceberg/entries/a b"

func plusInNames(l lake) {
	const views = "namespaces/sales/views"
	raw := l.unescaped()
	for route, fields := range map[string][]string{tables: nil, views: {viewVersion}} {
		spaced := l.want("200", "POST", route, creation("a b", fields...))
		raw.want("204", "HEAD", route+"/a+b", "")
		raw.want("404", "HEAD", route+"/a%2Bb", "")
		require.Equal(l, spaced.Location, raw.want("200", "POST", route+"/a+b", update).Location)

		l.says(l.want(invalid, "POST", route, creation("a+b", fields...)), "Java clients")
		var plus response
		l.beside(spacedEntry, func() { plus = l.want("200", "POST", route, creation("a+b", fields...)) })
		require.Equal(l, plus.Location, raw.want("200", "GET", route+"/a+b", "").Location)
		l.says(raw.want(invalid, "DELETE", route+"/a+b", ""), `"sales.a+b" and "sales.a b"`)
		raw.want("204", "DELETE", route+"/a%20b", "")
		raw.want("204", "DELETE", route+"/a+b", "")
	}

	for name, otherName := range map[string]string{"C++11": "C%2B+11", "k  l": "k+%20l"} {
		l.create(name)
		raw.want(invalid, "DELETE", tables+"/"+otherName+purge, "")
	}

	spaced := l.create("a b")
	l.want(invalid, "POST", "tables/rename", renaming("sales/k  l", "sales/a+b"))
	l.beside(spacedEntry, func() { l.create("a+b") })
	raw.want(invalid, "DELETE", tables+"/a+b"+purge, "")
	// Neither the old name of a renamed table nor a view counts.
	l.want("204", "POST", "tables/rename", renaming("sales/a+b", "sales/orders"))
	require.Equal(l, spaced.Location, raw.want("200", "GET", tables+"/a+b", "").Location)
	l.want("200", "POST", views, creation("a+b", viewVersion))
	raw.want("204", "DELETE", tables+"/a+b"+purge, "")
	require.Empty(l, l.keys(l.key(spaced.Location)))
	l.load()
}

func plusInNamespaces(l lake) {
	const route = "namespaces/a+b"
	raw := l.unescaped()
	for _, name := range []string{"a b", "a+b"} {
		l.namespace(name)
		l.namespace(name, name)
		require.Contains(l, raw.want("200", "GET", "namespaces?parent=a+b", "").text, name)
		raw.want("204", "DELETE", route+"%1Fa+b", "")
		raw.want("200", "POST", route+"/properties", `{"updates":{"a":"b"}}`)
		created := raw.want("200", "POST", route+"/tables", creation("c d"))
		escaped := "namespaces/" + url.QueryEscape(name)
		if name == "a+b" { // no client means a plus sign in one name, and a space in the next
			raw.want(invalid, "DELETE", route+"/tables/c+d", "")
		}
		raw.want("204", "DELETE", escaped+"/tables/c+d", "")
		raw.want("200", "POST", route+"/register", registration("c+d", created.MetadataLocation))
		require.Contains(l, raw.want("200", "GET", route+"/tables", "").text, identifier(name+"/c+d"))
		raw.want("204", "DELETE", escaped+"/tables/c%2Bd"+purge, "")
		raw.want("204", "DELETE", route, "")
	}

	l.namespace("a b")
	l.want(invalid, "POST", "namespaces", `{"namespace":["a+b"]}`)
	l.beside(iceberg.Namespace{"a b"}.Key(), func() { l.namespace("a+b") })
	l.says(raw.want(invalid, "DELETE", route, ""), `"a+b" and "a b"`)
	raw.want("200", "POST", "namespaces/a%20b/tables", creation("t"))
	l.says(raw.want(invalid, "DELETE", route+"/tables/t"+purge, ""), `"a+b" and "a b"`)
	raw.want("200", "POST", route+"/tables", creation("t"))
	raw.want(invalid, "DELETE", route+"/tables/t"+purge, "")
}

func plusInCommits(l lake) {
	const creates = `"requirements":[{"type":"assert-create"}],"updates":[{"action":"add-schema",` + schema + `},
		{"action":"set-current-schema","schema-id":-1},
		{"action":"add-spec","spec":{"fields":[]}},{"action":"set-default-spec","spec-id":-1},
		{"action":"add-sort-order","sort-order":{"order-id":0,"fields":[]}},{"action":"set-default-sort-order","sort-order-id":-1}]`
	raw := l.unescaped()
	spaced := raw.want("200", "POST", tables+"/a+b", "{"+creates+"}")
	createsPlus := `{"identifier":` + identifier("sales/a+b") + "," + creates + "}"
	raw.want(invalid, "POST", tables+"/a+b", createsPlus)
	l.beside(spacedEntry, func() { raw.want("200", "POST", tables+"/a+b", createsPlus) })
	raw.want("200", "POST", tables+"/a+b", `{"identifier":`+identifier("sales/a b")+","+requireUUID(spaced)+"}")
	raw.want(invalid, "POST", tables+"/a+b", `{"identifier":`+identifier("sales/other")+","+creates+"}")
}

func plusWithFewRights(l lake) {
	const route = "namespaces/a+b"
	for _, name := range []string{"a+b", "a b"} {
		user := l.user(inproc.Statement("Allow", "s3:*Object", l.bucket+"/"+name+"/*", ""),
			inproc.Statement("Allow", "s3:ListBucket", l.bucket, `'StringLike':{'s3:prefix':'`+name+`/*'}`)).unescaped()
		user.want(noSpace, "GET", route, "")
		user.namespace(name)
		require.Contains(l, user.want("200", "POST", route+"/tables", creation("t")).Location, name)
		user.want("204", "DELETE", route+"/tables/t"+purge, "")
		user.want(noTable, "GET", route+"/tables/t", "")
	}

	l.create("a b")
	l.beside(spacedEntry, func() { l.create("a+b") })
	user := l.user(inproc.AllowsAll, inproc.Statement("Deny", "s3:GetObject", "*/a b", "")).unescaped()
	user.want(invalid, "DELETE", tables+"/a+b", "")
}
