//go:build e2e && long

package miniofolder

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

const (
	sseS3      = "X-Amz-Server-Side-Encryption: AES256"
	sseKMS     = "X-Amz-Server-Side-Encryption: aws:kms"
	kmsName    = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id: my-key"
	fullObject = "X-Amz-Checksum-Type: FULL_OBJECT"
)

var kmsContext = "X-Amz-Server-Side-Encryption-Context: " + base64.StdEncoding.EncodeToString([]byte(`{"team":"<é&>"}`))

// content returns n bytes that compress to about half.
func content(seed uint64, n int) []byte {
	data := harness.Noise(seed, n)
	for chunk := range slices.Chunk(data, 256) {
		clear(chunk[(len(chunk)+1)/2:])
	}
	return data
}

func tagging(key, value string) string {
	return "<Tagging><TagSet><Tag><Key>" + key + "</Key><Value>" + value + "</Value></Tag></TagSet></Tagging>"
}

func partsWithGaps() map[int][]byte {
	return map[int][]byte{1: content(1, harness.PartMin+1), 3: content(3, harness.PartMin), 7: content(7, 1000)}
}

// requireCompositeChecksum checks the parts of an object from fillFormats.
func requireCompositeChecksum(c client) {
	var attributes struct {
		Parts []struct {
			PartNumber, Size int
			ChecksumCRC32C   string
		} `xml:"ObjectParts>Part"`
	}
	c.decode(c.must("GET", "formats/parts?attributes", nil, "X-Amz-Object-Attributes: ObjectParts"), &attributes)
	parts := partsWithGaps()
	uploadedAs := slices.Sorted(maps.Keys(parts))
	require.Len(c.t, attributes.Parts, len(parts))
	var sums []byte
	for i, p := range attributes.Parts {
		require.Equal(c.t, i+1, p.PartNumber, "an object's parts are numbered without gaps")
		require.Equal(c.t, len(parts[uploadedAs[i]]), p.Size)
		require.Equal(c.t, checksum("CRC32C", parts[uploadedAs[i]]), p.ChecksumCRC32C)
		sums, _ = base64.StdEncoding.AppendDecode(sums, []byte(p.ChecksumCRC32C))
	}
	r := c.must("HEAD", "formats/parts", nil, "X-Amz-Checksum-Mode: ENABLED")
	require.Equal(c.t, checksum("CRC32C", sums)+"-3", r.header.Get("X-Amz-Checksum-Crc32c"))
}

// fillFormats stores objects in each of the ways in which MinIO encodes them.
func fillFormats(c client, release string) {
	c.put("formats", "")
	parts := partsWithGaps()
	for name, headers := range map[string][]string{"plain": nil, "s3": {sseS3}, "kms": {sseKMS, kmsName, kmsContext}} {
		for _, suffix := range []string{"", ".txt"} {
			for _, size := range []int{0, 1, 5000, 128<<10 - 1, 128 << 10, 128<<10 + 1, 1<<20 - 1, 1 << 20, 1<<20 + 1} {
				c.must("PUT", fmt.Sprintf("formats/%s/%d%s", name, size, suffix), content(uint64(size), size), headers...)
			}
		}
		for _, key := range []string{"&<é\f \\f+%", "slash/", "x/xl.meta"} {
			c.put("formats/"+name+"/"+key, "", headers...)
		}
		c.upload("formats/"+name+"/one-part", map[int][]byte{1: parts[7]}, "SHA256", headers...)
		for _, algorithm := range []string{"CRC32", "CRC32C", "SHA1", "SHA256", "CRC64NVME"} {
			c.must("PUT", "formats/"+name+"/"+algorithm, parts[7], append(headers, checksumHeader(algorithm, parts[7]))...)
		}
	}
	c.upload("formats/parts", parts, "CRC32C")
	c.upload("formats/parts.txt", parts, "", sseS3)
	c.must("PUT", "formats/indexed.txt", content(9, 9<<20))
	delete(parts, 3)
	c.upload("formats/two-parts", parts, "", sseKMS, kmsName)
	c.must("PUT", "formats/copy-of-parts", nil, "X-Amz-Copy-Source: formats/two-parts")
	if release == newest {
		c.upload("formats/full-checksum", parts, "CRC32", fullObject)
	}
	c.put("formats/headers", "text", "Content-Type: text/html; charset=utf-8", "Content-Encoding: br", "Content-Language: de",
		`Content-Disposition: attachment; filename="a b"`, "Cache-Control: max-age=5", "Expires: Wed, 21 Oct 2099 07:28:00 GMT",
		"X-Amz-Meta-Mixed_Case: One, two", "X-Amz-Tagging: a=b%20c&empty=")
	c.must("POST", "formats/incomplete?uploads", nil)
}

// fillSettings creates buckets whose settings would change or refuse their objects, if those were
// simply uploaded again.
func fillSettings(c client) {
	c.put("locked", "", "X-Amz-Bucket-Object-Lock-Enabled: true")
	until := func(t time.Time) string {
		return "X-Amz-Object-Lock-Retain-Until-Date: " + t.UTC().Format(time.RFC3339)
	}
	soon, later := time.Now().Add(5*time.Second), time.Now().AddDate(1, 0, 0)
	c.put("locked/expired", "1", "X-Amz-Object-Lock-Mode: COMPLIANCE", until(soon))
	c.put("locked/free", "2")
	c.put("locked/compliance", "3", "X-Amz-Object-Lock-Mode: COMPLIANCE", until(later))
	c.put("locked/held", "4", "X-Amz-Object-Lock-Legal-Hold: ON")
	for _, key := range []string{"locked/cleared", "locked/extended"} {
		c.put(key, "5", "X-Amz-Object-Lock-Mode: GOVERNANCE", until(later), "X-Amz-Object-Lock-Legal-Hold: ON")
	}
	c.put("locked/cleared?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
	c.put("locked/cleared?retention", "<Retention></Retention>", "X-Amz-Bypass-Governance-Retention: true")
	c.put("locked/extended?retention", "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2090-01-01T00:00:00Z</RetainUntilDate></Retention>")
	c.put("locked?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"+
		"<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>3</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
	c.put("locked/default", "6")

	c.put("full", "")
	c.pad("full")
	c.must("PUT", "full/plain", content(1, 5000))
	c.put("full?encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"+
		"<SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>")
	c.must("PUT", "full/encrypted", content(2, 5000))
	c.put("full?tagging", tagging("owner", "ann"))
	c.put("full?lifecycle", "<LifecycleConfiguration><Rule><ID>logs</ID><Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter>"+
		"<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>")
	c.admin("PUT", "set-bucket-quota", url.Values{"bucket": {"full"}}, []byte(`{"quota":1000,"quotatype":"hard"}`), nil)

	c.put("empty", "")
	c.put("null-between", "")
	for _, status := range []string{"Enabled", "Suspended", "Enabled"} {
		c.versioning("null-between", status)
		c.put("null-between/object", status)
		c.put("null-between/marker", status)
		c.must("DELETE", "null-between/marker", nil)
	}
	harness.Eventually(c.t, patience, "the end of the retention", func() error {
		if time.Now().Before(soon) {
			return errors.New("not yet")
		}
		return nil
	})
}

// requireSettingsApply checks that the settings of fillSettings govern new requests.
func requireSettingsApply(c client) {
	for key, deleted := range map[string]bool{"expired": true, "free": true, "cleared": true, "compliance": false, "held": false, "default": false} {
		r := c.send("DELETE", "locked/"+key+"?versionId="+c.must("HEAD", "locked/"+key, nil).versionID(), nil)
		require.Equal(c.t, deleted, r.status == http.StatusNoContent, "%s: %s", key, r.body)
	}
	require.Contains(c.t, string(c.send("PUT", "full/more", []byte("more")).body), "Quota")
	const keyID = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
	require.Equal(c.t, c.put("empty/new", "new", sseKMS, kmsName).header.Get(keyID), c.must("HEAD", "formats/kms/1", nil).header.Get(keyID))
	require.Contains(c.t, string(c.must("GET", "full?encryption", nil).body), "AES256")
}

// randomBuckets are named after the state of their versioning at the end of a workload.
var randomBuckets = []string{"unversioned", "enabled", "suspended"}

// workload is a seeded sequence of random writes.
type workload struct {
	*rand.Rand
	keys int                 // in each bucket
	ids  map[string][]string // the versions that each key has had
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newWorkload(c client, keys int) *workload {
	for _, bucket := range randomBuckets {
		c.put(bucket, "")
	}
	c.versioning("enabled", "Enabled")
	return &workload{rand.New(rand.NewPCG(*seed, 0)), keys, map[string][]string{}}
}

func (w *workload) path() string {
	n := w.IntN(w.keys)
	return fmt.Sprint(pick(w.Rand, randomBuckets...), "/", []string{"dir/", "dir-", "dir", "deep/é &/", ""}[n%5], n, []string{"", ".txt"}[n%2])
}

// run sends n requests. Those that name a version or a source may find that it is gone.
func (w *workload) run(c client, n int) {
	for range n {
		path := w.path()
		some := path + "?versionId=" + pick(w.Rand, append([]string{"null"}, w.ids[path]...)...)
		data := content(w.Uint64(), w.IntN(pick(w.Rand, 2, 600, 5000, 20_000, 40_000, 300_000)))
		headers := slices.Concat(pick(w.Rand, nil, nil, []string{sseS3}, []string{sseKMS, kmsName}), []string{
			pick(w.Rand, "Content-Type: image/x-test", "X-Amz-Tagging: from=put", fmt.Sprint("X-Amz-Meta-N: ", len(data))),
		})
		var r response
		switch step := w.IntN(20); {
		case step < 6:
			r = c.must("PUT", path, data, headers...)
		case step < 9:
			r = c.must("PUT", path, data, append(headers, checksumHeader(pick(w.Rand, "CRC32", "SHA256"), data))...)
		case step < 10:
			r = c.upload(path, map[int][]byte{1: data}, pick(w.Rand, "", "CRC32C"), headers...)
		case step < 13:
			r = c.send("PUT", path, nil, append(headers, "X-Amz-Copy-Source: "+escape(pick(w.Rand, path, w.path(), w.path())),
				"X-Amz-Metadata-Directive: "+pick(w.Rand, "COPY", "REPLACE"))...)
		case step < 15:
			r = c.must("DELETE", path, nil)
		case step < 17:
			c.send("DELETE", some, nil)
		case step < 19:
			c.send("PUT", some+"&tagging", []byte(tagging("n", fmt.Sprint(len(data)))))
		default:
			c.versioning("suspended", pick(w.Rand, "Enabled", "Suspended"))
		}
		if id := r.versionID(); id != "null" {
			w.ids[path] = append(w.ids[path], id)
		}
	}
	c.versioning("suspended", "Suspended")
}
