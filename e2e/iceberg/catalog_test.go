//go:build e2e

// Package iceberg tests the Iceberg catalog through its REST protocol. Begin with TestCatalog.
package iceberg

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/icebergtest"
	"minikv/internal/testutil/testenv"
)

func TestMain(m *testing.M) { harness.Main(m) }

func TestCatalog(t *testing.T) { runScenarios(t, 1) }

// runScenarios starts a store with size nodes, and runs each scenario in a bucket of its own.
func runScenarios(t *testing.T, size int) {
	t.Parallel()
	scenarios := []struct {
		name string
		run  func(lake)
	}{
		{"configuration", configuration}, {"namespaces", namespaces}, {"tables", tableChanges}, {"staged creation", stagedCreation},
		{"transactions", transactions}, {"views", views}, {"pages", pages}, {"refused requests", refusedRequests},
		{"damage", damage}, {"eight writers", eightWriters},
		{"purge of other locations", purgeOfOtherLocations}, {"purge of shared files", purgeOfSharedFiles},
		{"purge of directories that were empty", purgeOfDirectoriesThatWereEmpty},
		{"purge of directories that had files", purgeOfDirectoriesThatHadFiles},
		{"purge of shared hex directories", purgeOfSharedHexDirectories}, {"namespace locations", namespaceLocations},
		{"purge of unclaimed directories", purgeOfUnclaimedDirectories},
		{"purge of protected files", purgeOfProtectedFiles}, {"old metadata", oldMetadata},
		{"purge without gc", purgeWithoutGC}, {"plus in names", plusInNames}, {"plus in namespaces", plusInNamespaces},
		{"plus in commits", plusInCommits}, {"plus with few rights", plusWithFewRights},
		{"tokens", tokens}, {"signatures", signatures}, {"one prefix", onePrefix}, {"conditions", conditions},
		{"session policy", sessionPolicy}, {"other account", otherAccount}, {"rate limit", rateLimit}, {"logs", logs},
		{"bucket settings", bucketSettings}, {"soft delete", softDelete}, {"lifecycle", lifecycleRules}, {"quota", quota},
		{"origin and standby", originAndStandby}, {"restart", restart}, {"full disk", fullDisk},
	}
	store := start(t, size, "--domain=s3.test", "--customer-keys-plaintext", "--rates=bucket:limited=1/0",
		"--default-buckets=audit", "--audit.bucket=audit", "--access-logs.interval=500ms")
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) { s.run(store.another(t)) })
	}
}

func start(t *testing.T, size int, args ...string) lake {
	args = append(args, "--iceberg", "--reach.allow=127.0.0.1")
	if size == 1 {
		return at(t, harness.Start(t, harness.Options{Args: args}))
	}
	return at(t, harness.StartCluster(t, size, nil, args...).Nodes...)
}

func TestCatalogIsOffByDefault(t *testing.T) {
	t.Parallel()
	l := at(t, harness.Start(t, harness.Options{}))
	require.Contains(t, l.send("GET", "/_iceberg/v1/config?warehouse=minikv", "").text, "<Code>InvalidBucketName")
}

func TestRunTakesIceberg(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "curl")
	ran := harness.Command(t, map[string]string{"PATH": os.Getenv("PATH")}, "run", "--iceberg", "--bucket=lake", "--", "sh", "-c",
		`curl -s --aws-sigv4 aws:amz:us-east-1:s3tables -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
			"$AWS_ENDPOINT_URL/_iceberg/v1/lake/namespaces" -d '{"namespace":["sales"]}'`)
	require.Contains(t, ran.Out, "s3://lake/sales", ran.Err)
}

func configuration(l lake) {
	const config = "/_iceberg/v1/config"
	for _, warehouse := range []string{l.bucket, "s3://" + l.bucket + "/"} {
		got := l.send("GET", config+"?warehouse="+warehouse, "").text
		require.Contains(l, got, `"prefix":"`+l.bucket+`"`)
		require.Contains(l, got, `"POST /v1/{prefix}/transactions/commit"`)
		require.Contains(l, got, `"defaults":{"token-exchange-enabled":"false"}`)
	}
	require.Equal(l, "404 NoSuchWarehouseException", l.send("GET", config+"?warehouse=missing", "").summary)
	require.Equal(l, invalid, l.send("GET", config+"?warehouse=s3://"+l.bucket+"/prefix", "").summary)
	require.Equal(l, invalid, l.send("GET", config, "").summary)

	l.s3("PUT", config[1:], "an object")
	for _, domain := range []string{".s3.test", ".localhost"} {
		require.Equal(l, "an object", l.as(root, "Host", l.bucket+domain).send("GET", config, "").text)
	}
	l.as(root, "Host", "minikv.localhost").want("200", "GET", "namespaces", "")
}

func namespaces(l lake) {
	const nested = "namespaces/sales%1Fe%20u"
	l.want(taken, "POST", "namespaces", `{"namespace":["sales"]}`)
	l.want(noSpace, "POST", "namespaces", `{"namespace":["missing","eu"]}`)
	l.want("200", "POST", "namespaces", `{"namespace":["sales","e u"],"properties":{"a":"1","b":"2"}}`)
	require.JSONEq(l, `{"updated":["c"],"removed":["a"],"missing":["x"]}`,
		l.want("200", "POST", nested+"/properties", `{"removals":["a","x"],"updates":{"c":"3"}}`).text)
	l.want("422 UnprocessableEntityException", "POST", nested+"/properties", `{"removals":["c"],"updates":{"c":"4"}}`)
	l.want("200", "POST", nested+"/tables", creation("t"))
	require.JSONEq(l, `{"namespace":["sales","e u"],"properties":{"b":"2","c":"3","location":"s3://`+l.bucket+`/sales/e u"}}`,
		l.want("200", "GET", nested, "").text)
	require.Contains(l, l.want("200", "GET", "namespaces?parent=sales", "").text, `[["sales","e u"]]`)

	l.want(notEmpty, "DELETE", "namespaces/sales", "")
	l.want(notEmpty, "DELETE", nested, "")
	l.want("204", "DELETE", nested+"/tables/t"+purge, "")
	l.want("204", "DELETE", nested, "")
	l.exercise()
	l.want("204", "HEAD", "namespaces/sales", "")
	l.want("204", "DELETE", "namespaces/sales", "")
	require.Empty(l, l.keys(""))
	for _, route := range []string{"namespaces/sales", tables, "namespaces?parent=sales"} {
		l.want(noSpace, "GET", route, "")
	}
	l.want(noSpace, "POST", tables, creation("t"))
}

func (l lake) typed() *icebergtest.Client {
	return &icebergtest.Client{URI: l.url + "/_iceberg", Warehouse: l.bucket, AccessKey: l.who.Key, SecretKey: l.who.Secret, HTTP: l.client}
}

func tableChanges(l lake) {
	created := l.create("orders")
	l.want(taken, "POST", tables, creation("orders"))
	stale := created
	for id := range int64(2) {
		require.NoError(l, l.typed().Commit(l.Context(), created.Append(id+1), "sales/orders"))
	}
	require.ErrorContains(l, l.typed().Commit(l.Context(), stale.Append(3), "sales/orders"), "CommitFailedException")
	current := l.load()
	require.Contains(l, current.MetadataLocation, "/metadata/00002-")
	require.Len(l, current.Snapshots, 2)
	require.Equal(l, current.Snapshots[1:], l.want("200", "GET", orders+"?snapshots=refs", "").Snapshots)
	l.want("204", "POST", orders+"/metrics", `{"report-type":"scan-report"}`)

	l.create("other")
	l.want(taken, "POST", "tables/rename", renaming("sales/orders", "sales/other"))
	l.want(noSpace, "POST", "tables/rename", renaming("sales/orders", "missing/orders"))
	l.want("204", "POST", "tables/rename", renaming("sales/orders", "sales/renamed"))
	l.want("404", "HEAD", orders, "")
	l.want(noTable, "POST", orders, update)
	l.want(noTable, "DELETE", orders, "")
	l.want("204", "DELETE", tables+"/renamed?purgeRequested=False", "")

	l.want("200", "POST", "namespaces/sales/register", registration("orders", created.MetadataLocation))
	again := registration("orders", current.MetadataLocation)
	l.want(taken, "POST", "namespaces/sales/register", again)
	l.want("200", "POST", "namespaces/sales/register", `{"overwrite":true,`+again[1:])
	require.Equal(l, current.text, l.load().text)
	moved := l.want("200", "POST", orders, "{"+setProperty("write.metadata.path", "LAKE/elsewhere")+"}")
	require.Contains(l, moved.MetadataLocation, "/elsewhere/00003-")
}

func namespaceLocations(l lake) {
	const properties = "namespaces/sales/properties"
	for _, location := range []string{"LAKE/data/sales/", "LAKE"} {
		l.want("200", "POST", properties, `{"updates":{`+located(location)+`}}`)
		location = strings.Replace(location, "LAKE", "s3://"+l.bucket, 1)
		require.Contains(l, l.want("200", "GET", "namespaces/sales", "").text, located(location))
		created := l.create("orders")
		require.Equal(l, strings.TrimSuffix(location, "/")+"/orders-"+created.UUID, created.Location)
		l.want("204", "DELETE", orders+purge, "")
		require.Empty(l, l.keys(l.key(created.Location)))
	}
	l.want("200", "POST", properties, `{"removals":["location"]}`)
	require.Contains(l, l.create("orders").Location, "/sales/orders-")
}

func stagedCreation(l lake) {
	before := l.keys("")
	staged := l.create("orders", `"stage-create":true`)
	require.Empty(l, staged.MetadataLocation)
	require.Equal(l, before, l.keys(""))
	change := fmt.Sprintf(`"requirements":[{"type":"assert-create"}],"updates":[{"action":"assign-uuid","uuid":%q},
		{"action":"add-schema",%s},{"action":"set-current-schema","schema-id":-1},
		{"action":"add-spec","spec":{"fields":[]}},{"action":"set-default-spec","spec-id":-1},
		{"action":"add-sort-order","sort-order":{"order-id":0,"fields":[]}},{"action":"set-default-sort-order","sort-order-id":-1}`,
		uuidOf(staged), schema)
	commit := "{" + change + `,{"action":"set-location",` + located(staged.Location) + "}]}"
	l.want("200", "POST", orders, commit)
	l.want(conflict, "POST", orders, commit)
	l.want("204", "DELETE", orders+purge, "")
	l.want("204", "POST", "transactions/commit", transaction("a", change+"]", "b", change+"]"))
}

func transactions(l lake) {
	first, second := l.create("orders"), l.create("items")
	set, before := setProperty("a", "b"), l.keys("")
	l.want(conflict, "POST", "transactions/commit", transaction("orders", set, "items", requireUUID(first)))
	l.want(noTable, "POST", "transactions/commit", transaction("orders", set, "missing", set))
	l.says(l.want(invalid, "POST", "transactions/commit", transaction("orders", set, "orders", set)), "twice")
	require.Equal(l, before, l.keys(""))
	l.want("204", "POST", "transactions/commit", transaction("orders", set, "items", requireUUID(second)))
	require.Equal(l, "b", l.load().Properties["a"])
	require.Equal(l, second.text, l.want("200", "GET", tables+"/items", "").text)

	var most []string
	for i := range 100 {
		l.create(fmt.Sprint("t", i))
		most = append(most, fmt.Sprint("t", i), set)
	}
	l.want("204", "POST", "transactions/commit", transaction(most...))
	l.says(l.want(invalid, "POST", "transactions/commit", transaction(append(most, "orders", set)...)), "1 to 100")
}

func views(l lake) {
	const views, noView = "namespaces/sales/views", "404 NoSuchViewException"
	l.create("orders")
	l.want(taken, "POST", views, creation("orders", viewVersion))
	l.want("200", "POST", views, creation("recent", viewVersion))
	require.NotContains(l, l.want("200", "GET", tables, "").text, "recent")
	require.Contains(l, l.want("200", "GET", views, "").text, "["+identifier("sales/recent")+"]")
	l.want(noView, "DELETE", views+"/orders", "")
	l.want(noTable, "GET", tables+"/recent", "")
	l.want(noTable, "POST", "tables/rename", renaming("sales/recent", "sales/latest"))
	l.want("204", "POST", "views/rename", renaming("sales/recent", "sales/latest"))
	changed := l.want("200", "POST", views+"/latest", update)
	l.want("204", "DELETE", views+"/latest", "")
	l.want(noView, "GET", views+"/latest", "")
	l.want("200", "POST", "namespaces/sales/register-view", registration("latest", changed.MetadataLocation))
	require.Equal(l, "b", l.want("200", "GET", views+"/latest", "").Properties["a"])
}

func pages(l lake) {
	names := []string{"a", "a-b", "a.b", "b", "ü #?"}
	for _, name := range names {
		l.create(name)
		l.namespace("sales", name)
	}
	for _, route := range []string{tables + "?", "namespaces?parent=sales&"} {
		require.Contains(l, l.want("200", "GET", route+"pageSize=1", "").text, `"next-page-token":null`)
		var listed []string
		for token := new(""); token != nil; {
			var page struct {
				Identifiers []struct{ Name string }
				Namespaces  [][]string
				Next        *string `json:"next-page-token"`
			}
			require.NoError(l, json.Unmarshal([]byte(l.want("200", "GET", route+"pageSize=1&pageToken="+*token, "").text), &page))
			require.Equal(l, 1, len(page.Identifiers)+len(page.Namespaces))
			if len(page.Identifiers) > 0 {
				listed = append(listed, page.Identifiers[0].Name)
			} else {
				listed = append(listed, page.Namespaces[0][1])
			}
			token = page.Next
		}
		require.ElementsMatch(l, names, listed)
	}
}

func refusedRequests(l lake) {
	file := l.key(l.create("orders").MetadataLocation)
	l.s3("PUT", "future.json", strings.Replace(l.s3("GET", file, ""), `"format-version":2`, `"format-version":49`, 1))
	l.s3("PUT", "huge.json", strings.Repeat(" ", 32<<20+1))
	before := l.keys("")
	for _, row := range [][4]string{
		{"POST", orders, `{"updates":[{"action":"fly"}]}`, `"fly"`},
		{"POST", orders, `{"requirements":[{"type":"assert-luck"}],"updates":[]}`, `"assert-luck"`},
		{"POST", orders, `{"requirement":[],"updates":[]}`, `"requirement"`},
		{"POST", orders, `{"identifier":` + identifier("sales/other") + `,"updates":[]}`, "sales.other"},
		{"POST", orders, `{"updates":[{"action":"set-location","location":"s3://other/t"}]}`, "s3://other/t"},
		{"POST", orders, "{" + setProperty("write.metadata.compression-codec", "gzip") + "}", "gzip"},
		{"POST", orders, "{" + setProperty("write.data.path", "file:///data") + "}", "file:///data"},
		{"POST", orders, strings.Repeat(" ", 4<<20+1), "more than"},
		{"POST", tables, creation("t", `"properties":{"format-version":"49"}`), "49"},
		{"POST", tables, creation("t", located("LAKE/sales/.iceberg/entries")), ".iceberg"},
		{"POST", tables, creation("t", located("LAKE//t")), "empty"},
		{"POST", tables, creation("t", located("LAKE/sales/../t")), ".."},
		{"POST", tables, creation("a/b"), "slash"},
		{"POST", "namespaces/sales/register", registration("t", "LAKE/future.json"), "49"},
		{"POST", "namespaces/sales/register", registration("t", "LAKE/huge.json"), "more than"},
		{"POST", "namespaces/sales/register", registration("t", "LAKE/missing.json"), "does not exist"},
		{"POST", "namespaces", `{"namespace":[".iceberg"]}`, "period"},
		{"POST", "namespaces", `{"namespace":[]}`, "level"},
		{"POST", "namespaces", `{"namespace":["n"],"properties":{"location":"s3://other/n"}}`, "s3://other/n"},
		{"GET", tables + "/a%2Fb", "", "slash"},
		{"GET", orders + "?snapshots=some", "", "some"},
		{"GET", tables + "?pageSize=0", "", "pageSize"},
		{"GET", tables + "?pageToken=*", "", "pageToken"},
		{"DELETE", orders + "?purge=true", "", `"purge"`},
		{"DELETE", orders + "?purgeRequested=maybe", "", "maybe"},
	} {
		l.says(l.want(invalid, row[0], row[1], row[2]), row[3])
	}
	l.want("406 UnsupportedOperationException", "POST", orders+"/plan", "{}")
	require.Equal(l, before, l.keys(""))
}

func damage(l lake) {
	other := l.s3("GET", l.key(l.create("other").MetadataLocation), "")
	customerKey := make([]byte, 32)
	for _, breakIt := range []func(file string) (named string){
		func(string) string { l.s3("PUT", entry, "private text"); return entry },
		func(string) string { l.s3("PUT", entry, strings.Repeat("private text", 1000)); return entry },
		func(file string) string { l.s3("PUT", file, `{"format-version":"private text"}`); return file },
		func(file string) string { l.s3("DELETE", file, ""); return file },
		func(file string) string { l.s3("PUT", file, other); return entry },
		func(file string) string {
			const sse = "X-Amz-Server-Side-Encryption-Customer-"
			encode, sum := base64.StdEncoding.EncodeToString, md5.Sum(customerKey)
			l.as(root, sse+"Algorithm", "AES256", sse+"Key", encode(customerKey), sse+"Key-Md5", encode(sum[:])).s3("PUT", file, other)
			return file
		},
	} {
		named := breakIt(l.key(l.create("orders").MetadataLocation))
		for _, got := range []response{
			l.want(broken, "GET", orders, ""), l.want(broken, "POST", orders, update), l.want(invalid, "DELETE", orders+purge, ""),
		} {
			l.says(got, named)
			require.NotContains(l, got.text, "private text")
		}
		require.Contains(l, l.want("200", "GET", tables, "").text, "orders")
		l.want("204", "DELETE", orders, "")
	}
	l.s3("PUT", "sales/.iceberg/namespace", "private text")
	l.says(l.want(broken, "GET", "namespaces/sales", ""), "sales/.iceberg/namespace")
	l.want("204", "DELETE", tables+"/other", "")
	l.want("204", "DELETE", "namespaces/sales", "")
}

// eightWriters commit without requirements, so the catalog must merge all of their changes.
func eightWriters(l lake) {
	const writers, rounds = 8, 5
	var names []icebergtest.Name
	for i := range 10 {
		l.create(fmt.Sprint("t", i))
		names = append(names, icebergtest.Name(fmt.Sprint("sales/t", i)))
	}
	var all sync.WaitGroup
	var conflicts atomic.Int64
	for w := range writers {
		client, order := l.via(l.nodes[w%len(l.nodes)]).typed(), slices.Concat(names[w:], names[:w])
		all.Go(func() {
			for done := 0; done < rounds; {
				err := client.Commit(l.Context(), icebergtest.SetProperty(fmt.Sprint("writer-", w, "-", done), "x"), order...)
				if icebergtest.Status(err) == http.StatusConflict && conflicts.Add(1) < writers*rounds {
					continue
				}
				assert.NoError(l, err)
				done++
			}
		})
	}
	all.Wait()
	l.Log("conflicts:", conflicts.Load())
	for i := range names {
		require.Equal(l, writers*rounds, strings.Count(l.want("200", "GET", fmt.Sprint(tables, "/t", i), "").text, "writer-"))
	}
}
