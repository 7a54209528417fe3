//go:build e2e

package cli

import (
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/icebergtest"
)

const (
	orders  icebergtest.Name = "sales/orders"
	refunds icebergtest.Name = "sales/eu/refunds"

	ordersEntry = "sales/.iceberg/entries/orders"
)

var lakeOptions = harness.Options{Args: []string{"--iceberg", "--reach.allow", "127.0.0.1/32", "--customer-keys-plaintext"}}

// lake is a shell whose bucket lake has the tables orders and refunds, both at snapshot 1.
type lake struct {
	shell
	catalog *icebergtest.Client
}

func startLake(t *testing.T) lake {
	s := startWith(t, lakeOptions)
	s.run(0, "mb lake")
	l := lake{s, s.Iceberg("lake")}
	require.NoError(t, l.catalog.CreateNamespace(t.Context(), "sales"))
	require.NoError(t, l.catalog.CreateNamespace(t.Context(), "sales", "eu"))
	l.create(orders, refunds)
	l.commit(1, orders, refunds)
	return l
}

func (l lake) create(names ...icebergtest.Name) {
	for _, name := range names {
		require.NoError(l.t, l.catalog.CreateTable(l.t.Context(), name))
	}
}

func (l lake) load(name icebergtest.Name) *icebergtest.Table {
	table, err := l.catalog.Load(l.t.Context(), name)
	require.NoError(l.t, err)
	return table
}

func (l lake) call(method, path string, body any) {
	require.NoError(l.t, l.catalog.Do(l.t.Context(), method, path, body, nil))
}

func (l lake) write(key string, body []byte) {
	require.NoError(l.t, harness.PutKey(l.t.Context(), l.AWS(), "lake", key, body))
}

func lakeKey(location string) string { return strings.TrimPrefix(location, "s3://lake/") }

// commit stores a manifest list, and appends its snapshot to the tables.
func (l lake) commit(id int64, names ...icebergtest.Name) {
	table := l.load(names[0])
	l.put("lake", lakeKey(table.ManifestList(id)))
	require.NoError(l.t, l.catalog.Commit(l.t.Context(), table.Append(id), names...))
}

func (l lake) requireAt(id int64, names ...icebergtest.Name) {
	l.t.Helper()
	for _, name := range names {
		require.Equal(l.t, id, l.load(name).Current, name)
	}
}

// nextSecond waits until a second begins, and returns it. The next write usually falls into it.
func (l lake) nextSecond() string {
	next := time.Now().Truncate(time.Second).Add(time.Second)
	harness.Pause(l.t.Context(), time.Until(next))
	return next.UTC().Format(time.RFC3339)
}

// through returns a shell whose first PUT of a key with the given part goes to intercept.
func (l lake) through(part string, intercept func(http.ResponseWriter, *http.Request, http.Handler)) shell {
	address, err := url.Parse(l.S3)
	require.NoError(l.t, err)
	store := httputil.NewSingleHostReverseProxy(address)
	var done atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, part) && !done.Swap(true) {
			intercept(w, r, store)
			return
		}
		store.ServeHTTP(w, r)
	}))
	l.t.Cleanup(proxy.Close)
	return l.with("MINIKV_S3_ENDPOINT", proxy.URL)
}

func TestTableLsNamesDamage(t *testing.T) {
	l := startLake(t)
	l.create("sales/dropped", "sales/garbled", "sales/lost", "sales/old")
	l.call(http.MethodDelete, icebergtest.Name("sales/dropped").Path(), nil)
	l.call(http.MethodPost, "tables/rename", map[string]icebergtest.Name{"source": "sales/old", "destination": "sales/eu/new"})
	r := l.run(0, "table ls lake")
	require.Regexp(t, `sales/orders +table +1 +20\S+Z +s3://lake/sales/orders-`, r.Out)
	require.Contains(t, r.Out, "\nsales/eu/new ")
	require.NotContains(t, r.Out, "\nsales/old ")
	require.Regexp(t, `^minikv: note: sales/dropped-\S+ has no entry.*\n$`, r.Err)
	require.NotContains(t, l.run(0, "table ls s3://lake/sales/eu/").Out, "orders")
	require.NotContains(t, l.run(0, "table ls lake/sales/orders").Out, "refunds")
	l.run(3, "table ls lake/sales/old")
	require.Contains(t, l.run(2, "bucket lake --expire 30d").Err, "destroys the Iceberg tables")
	l.run(3, "table ls nowhere")
	l.run(2, "table ls lake/.iceberg")

	user := l.asUser("analyst", `{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::lake/sales/*"},
		{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::lake","Condition":{"StringLike":{"s3:prefix":"sales/*"}}}`)
	require.Contains(t, user.run(0, "table ls lake/sales").Err, "lifecycle rules were not checked")
	user.run(6, "table ls lake")

	l.put("lake", "sales/.iceberg/entries/garbled")
	l.run(0, "rm lake/sales/eu/.iceberg/namespace", l.load("sales/lost").MetadataLocation)
	l.write("sales/.iceberg/entries/twin", harness.Get(t, l.AWS(), "lake", ordersEntry))
	_, err := l.AWS().PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: new("lake"), LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			ID: new("tidy"), Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: new("sales/eu/ref")},
			Expiration: &types.LifecycleExpiration{Days: new(int32(30))},
		}}},
	})
	require.NoError(t, err)
	r = l.run(8, "table ls lake --json")
	for _, want := range []string{
		`sales/garbled: \S+ is damaged`, `sales/lost: \S+ is missing`, `sales/eu/: \S+/namespace is missing`,
		`sales/orders: it is also named sales/twin`, `sales/eu/refunds: the lifecycle rule "tidy"`,
	} {
		require.Regexp(t, want, r.Err)
	}
	require.Contains(t, r.Out, `is missing","name":"sales/lost"}`)
}

func TestTableRollbackReachesEveryEarlierState(t *testing.T) {
	l := startLake(t)
	table := l.load(orders)
	l.put("lake", lakeKey(table.Location)+"/metadata/00002-unmarked.metadata.json")
	at1 := l.nextSecond()
	for id := range int64(3) {
		l.commit(2+id, orders, refunds)
	}
	at4 := l.nextSecond()
	l.run(2, "table rollback lake --yes")
	l.run(2, "table rollback lake --yes --to tomorrow")
	before := l.keys("lake")
	require.Contains(t, l.run(0, "table rollback lake --to", at1).Out, "would roll back sales/orders")
	require.Equal(t, before, l.keys("lake"))

	r := l.run(0, "table rollback lake/sales/eu --yes --to", strings.Replace(at1, "Z", ".999Z", 1))
	require.Contains(t, r.Err, "the beginning of its second: "+at1)
	l.requireAt(1, refunds)
	l.requireAt(4, orders)
	require.NotContains(t, l.run(0, "table rollback lake --yes --to", at1).Out, "refunds")
	require.Contains(t, l.run(0, "table rollback lake --yes --to", at1).Out, "nothing to roll back")

	at1Again := l.nextSecond()
	l.commit(5, orders, refunds)
	at5 := l.nextSecond()
	l.commit(6, orders, refunds)
	l.Restart()
	for to, want := range map[string]int64{at1: 1, at4: 4, at1Again: 1, at5: 5} {
		l.run(0, "table rollback lake --yes --to", to)
		l.requireAt(want, orders, refunds)
	}
}

func TestTableRollbackSelectsOneTable(t *testing.T) {
	l := startLake(t)
	const namesake, items icebergtest.Name = "sales/eu", "sales/items"
	l.create(namesake, items)
	l.commit(1, namesake)
	l.commit(1, items)
	to := l.nextSecond()
	for _, name := range []icebergtest.Name{orders, refunds, namesake, items} {
		l.commit(2, name)
	}
	l.put("lake", "sales/.iceberg/entries/garbled")
	l.run(0, "table rollback lake/sales/orders --yes --to", to)
	l.requireAt(1, orders)
	l.requireAt(2, refunds, namesake, items)

	require.Contains(t, l.run(0, "table rollback lake/sales/eu --to", to).Err, "--table selects the table")
	l.run(0, "table rollback lake/sales/eu --table --yes --to", to)
	l.requireAt(1, namesake)
	l.requireAt(2, refunds, items)

	l.run(3, "table rollback lake/sales/missing --yes --to", to)
	l.run(2, "table rollback lake/sales --table --yes --to", to)
	l.run(8, "table rollback lake/sales/garbled --yes --to", to)
	l.write("sales/.iceberg/entries/twin", harness.Get(t, l.AWS(), "lake", "sales/.iceberg/entries/items"))
	require.Contains(t, l.run(8, "table rollback lake/sales/items --yes --to", to).Err, "also named sales/twin")
	l.requireAt(2, items)
}

func TestTableRollbackNamesWhatItSkips(t *testing.T) {
	l := startLake(t)
	_, err := l.AWS().PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: new("lake"), VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	l.create("sales/dropped", "sales/expired", "sales/old", "sales/pruned")
	l.commit(1, "sales/expired")
	require.NoError(t, l.catalog.Commit(t.Context(), icebergtest.SetProperty("write.metadata.previous-versions-max", "1"), "sales/pruned"))
	pruned := l.load("sales/pruned").MetadataLocation
	to := l.nextSecond()
	l.create("sales/young")
	l.commit(2, orders, "sales/expired")
	l.commit(2, "sales/pruned")
	l.run(0, "rm", l.load("sales/expired").ManifestList(1), pruned)
	l.call(http.MethodDelete, icebergtest.Name("sales/dropped").Path(), nil)
	l.call(http.MethodPost, "tables/rename", map[string]icebergtest.Name{"source": "sales/old", "destination": "sales/new"})
	for _, line := range []string{"table rollback lake --to", "table rollback lake --yes --to"} {
		r := l.run(8, line, to)
		for _, want := range []string{
			"sales/young: it has no metadata file", "sales/dropped: it was dropped", "sales/old: it was renamed",
			"sales/expired: its snapshot of that time cannot be read", "sales/pruned: the files after",
		} {
			require.Contains(t, r.Err, want)
		}
	}
	l.requireAt(1, orders)
	l.requireAt(2, "sales/expired", "sales/pruned")
}

func TestTableRollbackKeepsAConcurrentCommit(t *testing.T) {
	l := startLake(t)
	at1 := l.nextSecond()
	l.commit(2, orders)
	racing := l.through(ordersEntry, func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		assert.NoError(t, l.catalog.Commit(r.Context(), icebergtest.SetProperty("raced", "yes"), orders))
		store.ServeHTTP(w, r)
	})
	require.Contains(t, racing.run(8, "table rollback lake --yes --to", at1).Err, "sales/orders: it was changed during the rollback")
	require.Equal(t, "yes", l.load(orders).Properties["raced"])

	// The failed rollback is no part of the history, and a lost response is no conflict.
	afterRace := l.nextSecond()
	l.commit(3, orders)
	lossy := l.through(ordersEntry, func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		store.ServeHTTP(httptest.NewRecorder(), r)
		w.WriteHeader(http.StatusBadGateway)
	})
	lossy.run(0, "table rollback lake --yes --to", afterRace)
	l.requireAt(2, orders)
	require.Equal(t, "yes", l.load(orders).Properties["raced"])
}

func TestTableRollbackRepairsHalfOfACommit(t *testing.T) {
	l := startLake(t)
	entry := harness.Get(t, l.AWS(), "lake", ordersEntry)
	at1 := l.nextSecond()
	l.commit(2, orders, refunds)
	l.write(ordersEntry, entry)
	l.run(0, "rm", l.load(refunds).MetadataLocation)
	l.run(0, "table rollback lake --yes --to", at1)
	l.requireAt(1, orders, refunds)

	repaired := l.nextSecond()
	l.commit(3, orders, refunds)
	l.run(0, "table rollback lake --yes --to", repaired)
	l.requireAt(1, orders, refunds)
}

func TestTableRollbackRefusesAForkedHistory(t *testing.T) {
	l := startLake(t)
	entry := harness.Get(t, l.AWS(), "lake", ordersEntry)
	l.commit(2, orders)
	l.commit(3, orders)
	l.nextSecond()
	l.write(ordersEntry, entry)
	l.commit(4, orders)
	to := l.nextSecond()
	l.commit(5, orders)
	require.Contains(t, l.run(8, "table rollback lake --yes --to", to).Err, "sales/orders: either ")
	l.requireAt(5, orders)
}

func TestTableRollbackAfterAPromotion(t *testing.T) {
	primary := startLake(t)
	n := harness.Start(t, lakeOptions)
	standby := lake{primary.with("MINIKV_ENDPOINT", n.REST).with("MINIKV_S3_ENDPOINT", n.S3), n.Iceberg("lake")}
	standby.Node = n
	keys := " --remote-access-key " + harness.RootUser + " --remote-secret-key " + harness.RootPassword
	standby.run(0, "replicate standby lake "+primary.S3+keys)
	primary.run(0, "replicate primary lake --enable-versioning "+standby.S3+keys)
	complete := regexp.MustCompile(`complete up to (\S+Z)`)
	at1 := primary.nextSecond()
	harness.Eventually(t, time.Minute, "the standby's stored time", func() error {
		out := standby.CLI(t, "status").Out
		if m := complete.FindStringSubmatch(out); m == nil || m[1] < at1 {
			return errors.New(out)
		}
		return nil
	})

	// An object with SSE-C is not replicated, so the commit overtakes its manifest list.
	table := primary.load(orders)
	key := []byte(strings.Repeat("k", 32))
	sum := md5.Sum(key)
	_, err := primary.AWS().PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: new("lake"), Key: new(lakeKey(table.ManifestList(2))), Body: strings.NewReader("manifests"),
		SSECustomerAlgorithm: new("AES256"), SSECustomerKey: new(base64.StdEncoding.EncodeToString(key)),
		SSECustomerKeyMD5: new(base64.StdEncoding.EncodeToString(sum[:])),
	})
	require.NoError(t, err)
	require.NoError(t, primary.catalog.Commit(t.Context(), table.Append(2), orders, refunds))
	harness.Eventually(t, time.Minute, "the commit at the standby", func() error {
		table, err := standby.catalog.Load(t.Context(), orders)
		if err == nil && table.Current != 2 {
			return fmt.Errorf("it has snapshot %d", table.Current)
		}
		return err
	})
	require.Contains(t, standby.run(8, "table rollback lake --yes --to", at1).Err, "AccessDenied")
	primary.Kill()

	promoted := standby.run(0, "replicate promote lake --consistent=false").Out
	require.Regexp(t, complete, promoted)
	require.Contains(t, standby.run(8, "table ls lake").Err, "sales/orders: the manifest list")
	standby.run(0, "table rollback lake --yes --to", complete.FindStringSubmatch(promoted)[1])
	standby.requireAt(1, orders, refunds)
	standby.run(0, "table ls lake")
	standby.commit(3, orders, refunds)
}

func TestTableRollbackInstallsNoStateOfAnotherTimeOrCopy(t *testing.T) {
	l := startLake(t)
	l.call(http.MethodPost, "namespaces/sales/register", map[string]string{"name": "copy", "metadata-location": l.load(refunds).MetadataLocation})
	l.commit(7, "sales/copy")
	l.commit(2, orders)
	deleted := l.load(orders).MetadataLocation
	to := l.nextSecond()
	l.commit(3, orders)
	l.commit(4, refunds)
	l.commit(5, refunds)
	l.run(0, "rm", deleted)

	l.run(0, "table rollback lake/sales/eu --yes --to", to)
	l.requireAt(1, refunds)
	require.Contains(t, l.run(8, "table rollback lake --yes --to", to).Err, "sales/orders: the files after")
	l.requireAt(3, orders)
}
