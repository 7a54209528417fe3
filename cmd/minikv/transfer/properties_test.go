package transfer

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/client/s3client"
)

func TestPropertiesAreDistinctAndDocumented(t *testing.T) {
	docs, err := os.ReadFile("../../../docs/guides/import-export.md")
	require.NoError(t, err)
	lossesOfFolders, err := os.ReadFile("../../../docs/guides/migrate-from-minio.md")
	require.NoError(t, err)
	seen := map[string]bool{}
	for _, prop := range properties {
		require.Contains(t, string(docs)+string(lossesOfFolders), "`"+prop.name+"`")
		require.False(t, seen[prop.name], prop.name)
		seen[prop.name] = true
		if of := prop.object; of != nil && of.value != nil {
			require.Regexp(t, "^[a-z]$", of.code, "the other fields of a mark have capitals")
			require.False(t, seen[of.code], of.code)
			require.Equal(t, of.write == nil, of.assign == nil, prop.name)
			seen[of.code] = true
		}
	}
}

func TestMarksNameTheirSource(t *testing.T) {
	r, p := &run{}, &pair{source: "ours"}
	copyFrom := func(source string) *Object {
		o := &Object{Entry: Entry{Key: "k", ETag: "abc", Size: 3}, listedETag: "abc", source: source, Metadata: map[string]string{"a": "b"}}
		o.Metadata = markedMetadata(o)
		return o
	}
	require.True(t, r.isDeletableCopy(p, copyFrom("ours")))
	require.False(t, r.isDeletableCopy(p, copyFrom("theirs")))
	for what, change := range map[string]func(*Object){
		"another key":    func(o *Object) { o.Key = "other" },
		"other bytes":    func(o *Object) { o.ETag = "def" },
		"other metadata": func(o *Object) { o.Metadata["a"] = "c" },
	} {
		o := copyFrom("ours")
		change(o)
		require.False(t, r.isDeletableCopy(p, o), what)
	}

	earlier := copyFrom("")
	earlier.Metadata[markName] = "abc 8254c329a92850f6" // a mark without fields, as earlier releases wrote it
	require.True(t, r.isReplaceableCopy(p, earlier))
	require.False(t, r.isDeletableCopy(p, earlier), "its source is unknown")
}

func TestRecordKeepsTheNewestFacts(t *testing.T) {
	rec := parseRecord([]byte("damaged"))
	for i := range 20_000 {
		rec.remember(fmt.Sprint(i), "v", factMarker, digest("source"))
	}
	text, err := rec.text()
	require.NoError(t, err)
	require.Less(t, len(text), 256<<10)
	for key, want := range map[string]bool{"0": false, "12000": true, "19999": true} {
		_, known := parseRecord(text).recall(key, "v", factMarker)
		require.Equal(t, want, known, key)
	}
}

func TestQuickPassSkipsOnlyUnchangedKeys(t *testing.T) {
	at := time.Unix(1e9, 0)
	there := []Entry{{ETag: "a", Size: 1, Modified: at}}
	for _, c := range []struct {
		here Entry
		skip bool
	}{
		{Entry{ETag: "a", Size: 1, Modified: at.Add(time.Second)}, true},
		{Entry{ETag: "random", Size: 1, Modified: at.Add(time.Hour)}, true},
		{Entry{ETag: "a", Size: 1, Modified: at.Add(-time.Second)}, false}, // the source's metadata was replaced after the copy
		{Entry{ETag: "b", Size: 1, Modified: at.Add(time.Second)}, false},
		{Entry{ETag: "b", Size: 2, Modified: at.Add(time.Hour)}, false},
		{Entry{Marker: true, Modified: at.Add(time.Hour)}, false},
	} {
		require.Equal(t, c.skip, unchangedListing(there, []Entry{c.here}), "%+v", c.here)
	}
	require.False(t, unchangedListing(there, nil))
}

func TestRegionIsDerivedFromAWSHost(t *testing.T) {
	for host, want := range map[string]string{
		"s3.amazonaws.com":                                      " true",
		"s3.eu-central-1.amazonaws.com":                         "eu-central-1 true",
		"s3-us-west-2.amazonaws.com":                            "us-west-2 true",
		"s3.us-gov-west-1.amazonaws.com":                        "us-gov-west-1 true",
		"s3-fips.us-east-2.amazonaws.com":                       "us-east-2 false",
		"s3.dualstack.eu-west-1.amazonaws.com":                  "eu-west-1 false",
		"s3.cn-north-1.amazonaws.com.cn":                        "cn-north-1 false",
		"bucket.vpce-1a2b-5e6f.s3.eu-west-1.vpce.amazonaws.com": "eu-west-1 false",
		"minio-123.eu-west-1.elb.amazonaws.com":                 " false",
		"ec2-1-2-3-4.compute-1.amazonaws.com":                   " false",
		"s3.amazonaws.com.example.org":                          " false",
	} {
		region, public := s3client.AWSHost(host)
		require.Equal(t, want, fmt.Sprint(region, " ", public), host)
	}
	in := (&S3{url: &url.URL{Host: "s3.eu-central-1.amazonaws.com"}}).createInput("b", Bucket{})
	require.EqualValues(t, "eu-central-1", in.CreateBucketConfiguration.LocationConstraint)
	require.Nil(t, (&S3{url: &url.URL{Host: "s3.us-east-1.amazonaws.com"}}).createInput("b", Bucket{}).CreateBucketConfiguration)
}

func TestCanonicalDocuments(t *testing.T) {
	rule := func(s string) string {
		return canonicalLifecycle(document("LifecycleConfiguration", "<Rule>"+s+"</Rule>"))
	}
	days := "<Expiration><Days>3</Days></Expiration>"
	require.Equal(t, rule("<Prefix>a</Prefix>"+days), rule(days+"\n<ID>x</ID><Filter><And><Prefix>a</Prefix></And></Filter>"))
	require.NotEqual(t, rule(days), rule("<Prefix>a</Prefix>"+days))
	require.NotEqual(t, rule(days), rule(strings.Replace(days, "</Days>", "</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>", 1)))
	require.Empty(t, canonicalXML(document("PublicAccessBlockConfiguration", leaf("BlockPublicAcls", "false"))))
	require.NotEmpty(t, canonicalXML(document("NotificationConfiguration", "<EventBridgeConfiguration/>")))

	require.Equal(t,
		canonicalPolicy(`{"Statement":{"Effect":"Allow","Principal":"*","Action":["b","a"],"Resource":"r"}}`),
		canonicalPolicy(`{"Statement":[{"Sid":"","Effect":"Allow","Principal":{"AWS":["*"]},"Action":["a","b"],"Resource":["r"]}]}`))
}
