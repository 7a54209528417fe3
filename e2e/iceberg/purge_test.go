//go:build e2e

package iceberg

import (
	"fmt"
	"path"
	"strings"
	"sync"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// refusesPurge requires that the purge of a table is refused for a reason, and deletes nothing.
func (l lake) refusesPurge(summary, table, reason string) {
	l.Helper()
	before := l.keys("")
	l.says(l.want(summary, "DELETE", table+purge, ""), reason)
	require.Equal(l, before, l.keys(""))
}

func purgeOfOtherLocations(l lake) {
	l.s3("PUT", "photos/cat", "kept")
	l.create("chosen", located("LAKE/photos"))
	l.refusesPurge(invalid, tables+"/chosen", "/photos does not end with a UUID or 32 hex digits")
	l.create("split", `"properties":{"write.data.path":"LAKE/photos"}`)
	l.refusesPurge(invalid, tables+"/split", "outside its location")

	created := l.create("orders")
	l.namespace("theirs")
	l.s3("PUT", "theirs/.iceberg/entries/forged", l.s3("GET", entry, ""))
	l.refusesPurge(invalid, "namespaces/theirs/tables/forged", "not a directory of its namespace")

	l.namespace("sales", path.Base(created.Location))
	l.refusesPurge(invalid, orders, "holds a namespace")
}

const (
	hexDigits = "0123456789abcdef0123456789abcdef"
	anyUUID   = "0f8fad5b-d9cb-469f-a165-70867728950e"
)

// stage begins a creation as Trino does, and returns the commit that ends it.
func (l lake) stage(namespace, name, location string) (commit func()) {
	l.Helper()
	route := "namespaces/" + namespace + "/tables"
	staged := l.want("200", "POST", route, creation(name, located(location), `"stage-create":true`))
	return func() {
		l.Helper()
		l.want("200", "POST", route+"/"+name, fmt.Sprintf(`{"requirements":[{"type":"assert-create"}],"updates":[
			{"action":"assign-uuid","uuid":%q},{"action":"add-schema",%s},{"action":"set-current-schema","schema-id":-1},
			{"action":"set-location",%s}]}`, staged.UUID, schema, located(location)))
	}
}

func purgeOfDirectoriesThatWereEmpty(l lake) {
	l.namespace("theirs")
	for _, directory := range []string{"sales/t-" + hexDigits, "sales/t-" + anyUUID, "elsewhere/t" + hexDigits, hexDigits, anyUUID} {
		for _, name := range []string{"sales/orders", "sales/renamed", "theirs/orders"} {
			commit := l.stage("sales", "orders", "LAKE/"+directory)
			require.Empty(l, l.keys(directory), "Trino refuses a staged table whose directory has files")
			l.s3("PUT", directory+"/data/1.parquet", "rows")
			commit()
			if name != "sales/orders" {
				l.want("204", "POST", "tables/rename", renaming("sales/orders", name))
			}
			l.want("204", "DELETE", "namespaces/"+strings.Replace(name, "/", "/tables/", 1)+purge, "")
			require.Empty(l, l.keys(directory))
		}
	}
	for _, fields := range [][]string{nil, {located("LAKE/sales/t-" + hexDigits)}} {
		directory := l.key(l.create("orders", fields...).Location)
		l.want("204", "POST", "tables/rename", renaming("sales/orders", "theirs/orders"))
		l.want("204", "DELETE", "namespaces/theirs/tables/orders"+purge, "")
		require.Empty(l, l.keys(directory))
	}
	l.create("orders", located("LAKE/sales/t-"+hexDigits), `"properties":{"gc.enabled":"false"}`)
	l.want("204", "DELETE", orders+purge, "")
	require.Len(l, l.keys("sales/t-"), 1)
}

func purgeOfDirectoriesThatHadFiles(l lake) {
	const reason = "is not known to have been empty"
	for _, directory := range []string{"sales/t-" + hexDigits, "sales/t-" + anyUUID} {
		l.s3("PUT", directory+"/cat", "kept")
		l.create("orders", located("LAKE/"+directory))
		l.refusesPurge(invalid, orders, reason)
		l.want("204", "DELETE", orders, "")
		l.stage("sales", "orders", "LAKE/"+directory)()
		l.refusesPurge(invalid, orders, reason)
		l.want("204", "DELETE", orders, "")
	}
	l.create("it's", located("LAKE/sales/empty"))
	l.refusesPurge(invalid, tables+"/it's", "In Trino, that is CALL system.unregister_table('sales', 'it''s').")

	// A caller who may not list the directory cannot tell that it is empty.
	l.user(inproc.Statement("Allow", "s3:*Object", "*", "")).create("orders", located("LAKE/sales/u-"+hexDigits))
	l.refusesPurge(invalid, orders, reason)
}

func purgeOfSharedHexDirectories(l lake) {
	const directory = "sales/t-" + hexDigits
	l.namespace("theirs")
	first, second := l.stage("sales", "orders", "LAKE/"+directory), l.stage("theirs", "rival", "LAKE/"+directory)
	first()
	own := l.keys(directory + "/metadata/")
	second()
	l.refusesPurge(invalid, orders, "theirs.rival has files")
	l.refusesPurge(invalid, "namespaces/theirs/tables/rival", "sales.orders has files")
	rival := l.want("200", "GET", "namespaces/theirs/tables/rival", "")
	l.want("204", "DELETE", "namespaces/theirs/tables/rival", "")
	l.refusesPurge(invalid, orders, "of another table") // A drop without a purge keeps the files.
	l.s3("DELETE", l.key(rival.MetadataLocation), "")
	l.s3("PUT", directory+"/metadata/copy.metadata.json", l.s3("GET", own[0], ""))

	l.want("200", "POST", "namespaces/theirs/register", registration("twin", l.load().MetadataLocation))
	l.refusesPurge(invalid, orders, "theirs.twin has the same UUID")
	l.refusesPurge(invalid, "namespaces/theirs/tables/twin", "sales.orders has the same UUID")
	l.want("204", "DELETE", "namespaces/theirs/tables/twin", "")

	l.want("200", "POST", "namespaces/theirs/tables", creation("guest", `"properties":{"write.data.path":"LAKE/`+directory+`/guest"}`))
	l.refusesPurge(invalid, orders, "theirs.guest has files")
	l.want("204", "DELETE", "namespaces/theirs/tables/guest", "")

	// A tenant below the directory may not write a claim.
	tenant := l.user(inproc.Statement("Allow", "s3:*", l.bucket+"/theirs/*", ""), inproc.Statement("Allow", "s3:GetObject", "*", ""),
		inproc.Statement("Allow", "s3:*", l.bucket+"/"+directory+"/tenant/*", ""))
	tenant.want(forbidden, "POST", "namespaces/theirs/register", registration("twin", l.load().MetadataLocation))
	created := tenant.want("200", "POST", "namespaces/theirs/tables", creation("tenant", located("LAKE/"+directory+"/tenant")))
	l.refusesPurge(invalid, orders, "theirs.tenant has files")
	outsider := l.user(inproc.AllowsAll, inproc.Statement("Deny", "s3:GetObject", l.bucket+"/theirs/.iceberg/entries/tenant", ""))
	outsider.refusesPurge(invalid, orders, "of another table")
	l.want("204", "DELETE", "namespaces/theirs/tables/tenant", "")
	l.s3("DELETE", l.key(created.MetadataLocation), "")
	l.want("204", "DELETE", orders+purge, "")
	require.Empty(l, l.keys(directory))
}

// Release 0.5.0 registers and renames tables in these directories without a claim.
func purgeOfUnclaimedDirectories(l lake) {
	l.namespace("theirs")
	l.namespace("theirs", "inner")
	const unclaimed = "theirs/inner/.iceberg/entries/old"
	for _, directory := range []string{"sales/t-" + hexDigits, "elsewhere/deep/t-" + hexDigits, anyUUID} {
		created := l.create("orders", located("LAKE/"+directory))
		writeEntry := func(uuid, metadata string) {
			l.s3("PUT", unclaimed, fmt.Sprintf(`{"type":"table","uuid":%q,"metadata":%q}`, uuid, metadata))
		}
		writeEntry(created.UUID, l.key(created.MetadataLocation))
		l.refusesPurge(invalid, orders, "theirs.inner.old has the same UUID")
		writeEntry(anyUUID, directory+"/other/metadata/v1.json")
		l.refusesPurge(invalid, orders, "theirs.inner.old has files")

		l.s3("PUT", unclaimed, "a damaged entry of another namespace")
		l.want("204", "DELETE", orders+purge, "")
		require.Empty(l, l.keys(directory))
	}

	// Namespaces that are closed to the caller do not prevent a purge, nor end the search.
	l.namespace("closed")
	l.want("200", "POST", "namespaces/closed/tables", creation("hidden"))
	for _, denial := range []string{
		inproc.Statement("Deny", "s3:GetObject", l.bucket+"/closed/*", ""),
		inproc.Statement("Deny", "s3:GetObject", l.bucket+"/closed/.iceberg/entries/*", ""),
		inproc.Statement("Deny", "s3:ListBucket", l.bucket, "'StringLike':{'s3:prefix':'closed/*'}"),
	} {
		user := l.user(inproc.AllowsAll, denial)
		user.create("orders", located("LAKE/sales/t-"+hexDigits))
		l.s3("PUT", unclaimed, l.s3("GET", entry, ""))
		user.refusesPurge(invalid, orders, "theirs.inner.old has the same UUID")
		l.s3("DELETE", unclaimed, "")
		user.want("204", "DELETE", orders+purge, "")
	}
	tenant := l.user(inproc.Statement("Allow", "s3:*Object", l.bucket+"/sales/*", ""),
		inproc.Statement("Allow", "s3:ListBucket", l.bucket, "'StringLike':{'s3:prefix':'sales/*'}"))
	tenant.create("orders", located("LAKE/sales/t-"+hexDigits))
	tenant.want("204", "DELETE", orders+purge, "")
	require.Empty(l, l.keys("sales/t-"))
}

func purgeOfSharedFiles(l lake) {
	created := l.create("orders")
	l.namespace("theirs")
	l.want("200", "POST", "namespaces/sales/register", registration("twin", created.MetadataLocation))
	l.refusesPurge(invalid, orders, "sales.twin has the same UUID")
	l.refusesPurge(invalid, tables+"/twin", "sales.orders has the same UUID")
	l.want("204", "POST", "tables/rename", renaming("sales/twin", "theirs/twin"))
	l.refusesPurge(invalid, orders, "theirs.twin has the same UUID")
	l.want("204", "DELETE", "namespaces/theirs/tables/twin", "")

	// The guest's old files stay in the directory when it moves on.
	l.want("200", "POST", "namespaces/theirs/tables", creation("guest", located(created.Location+"/guest")))
	l.want("200", "POST", "namespaces/theirs/tables/guest", `{"updates":[{"action":"set-location","location":"LAKE/theirs/guest"}]}`)
	l.want("204", "POST", "tables/rename", renaming("theirs/guest", "theirs/renamed"))
	l.refusesPurge(invalid, orders, "theirs.renamed has files")
	l.want("204", "DELETE", "namespaces/theirs/tables/renamed", "")

	directory := l.key(created.Location)
	l.s3("PUT", directory+"-neighbor", "kept")
	l.want("204", "DELETE", orders+purge, "")
	require.Equal(l, []string{directory + "-neighbor"}, l.keys(directory))
}

func purgeOfProtectedFiles(l lake) {
	l.s3("PUT", "?versioning", versioning)
	l.s3("PUT", "?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	directory := l.key(l.create("orders").Location)
	var writers sync.WaitGroup
	for i := range 50 { // the protected file is on the second page
		writers.Go(func() {
			for j := range 20 {
				l.s3("PUT", fmt.Sprint(directory, "/data/", i, "-", j), "")
			}
		})
	}
	writers.Wait()
	last := directory + "/zz"
	l.s3("PUT", last, "rows")
	l.user(inproc.AllowsAll, inproc.Statement("Deny", "s3:DeleteObject", "*/zz", "")).refusesPurge(forbidden, orders, last)
	l.s3("PUT", last+"?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	l.refusesPurge(invalid, orders, "object lock")
	l.s3("PUT", last+"?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
	l.want("204", "DELETE", orders+purge, "")
	require.Empty(l, l.keys(directory))

	l.s3("PUT", "?object-lock", `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>
		<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>`)
	l.create("orders")
	l.want("200", "POST", orders, update)
	l.refusesPurge(invalid, orders, "object lock")
	l.want("204", "DELETE", orders, "")
}

func purgeWithoutGC(l lake) {
	for value, files := range map[string]int{"false": 3, "FALSE": 3, "no": 3, "": 3, "True": 0} {
		directory := l.key(l.create("orders").Location)
		l.s3("PUT", directory+"/data/1.parquet", "rows")
		l.want("200", "POST", orders, "{"+setProperty("gc.enabled", value)+"}")
		l.want("204", "DELETE", orders+purge, "")
		l.want(noTable, "GET", orders, "")
		require.Len(l, l.keys(directory), files, "gc.enabled=%s", value)
	}
	l.create("orders", located("LAKE/photos"), `"properties":{"gc.enabled":"false"}`)
	l.want("204", "DELETE", orders+purge, "")
	require.Len(l, l.keys("photos/"), 1)
}

func oldMetadata(l lake) {
	victim := l.create("victim")
	created := l.create("orders", `"properties":{"write.metadata.delete-after-commit.enabled":"true","write.metadata.previous-versions-max":"1"}`)
	file := l.key(created.MetadataLocation)
	forged := fmt.Sprintf(`"metadata-log":[{"timestamp-ms":1,"metadata-file":%q}]`, victim.MetadataLocation)
	l.s3("PUT", file, strings.Replace(l.s3("GET", file, ""), `"metadata-log":[]`, forged, 1))
	commits := func(l lake, files int) {
		for i := range 3 {
			l.want("200", "POST", orders, "{"+setProperty("n", fmt.Sprint(i))+"}")
		}
		require.Len(l, l.keys(path.Dir(file)), files)
	}
	commits(l, 2)
	l.want("200", "GET", tables+"/victim", "")
	commits(l.user(inproc.AllowsAll, inproc.Statement("Deny", "s3:DeleteObject", "*", "")), 5)
	l.want("200", "POST", "namespaces/sales/register", registration("twin", l.load().MetadataLocation))
	commits(l, 8)
}
