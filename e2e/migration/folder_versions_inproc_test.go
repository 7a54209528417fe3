//go:build !e2e

package migration

import (
	"crypto/md5"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/cmd/minikv/client"
	"minikv/e2e/internal/inproc"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/digest"
	"minikv/internal/testutil/foldertest"
)

// newFolderTarget returns a bucket whose keys are in MinIO's folder, each with the given versions.
// No worker copies them.
func newFolderTarget(t *testing.T, keys string, versions ...foldertest.Version) importTarget {
	x, f := newImportTarget(t), foldertest.New(foldertest.Layout{})
	f.Bucket("bkt", foldertest.Versioning("Enabled"))
	for key := range strings.FieldsSeq(keys) {
		f.Put("bkt", key, versions...)
	}
	admin, err := client.New(client.Config{Endpoint: "http://" + x.Node.RESTAddr().String(), AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret})
	require.NoError(t, err)
	x.Origins.UseFolder(origin.FolderOptions{Open: f.Open, Admin: admin, Log: zap.NewNop()})
	require.NoError(t, x.Origins.SetFolder(t.Context(), "bkt"))
	return x
}

func folderID(n int) string { return foldertest.VersionID(foldertest.UUID(n)) }

func TestVersionMarkersSurviveTheCopyFromAFolder(t *testing.T) {
	x := newFolderTarget(t, "k", foldertest.Version{UUID: foldertest.UUID(1)}, foldertest.Version{},
		foldertest.Version{UUID: foldertest.UUID(2), DeleteMarker: true})
	require.Equal(t, []string{folderID(2), "null", folderID(1)}, x.ids())
	require.Contains(t, x.get("?versions&max-keys=1"), "<NextVersionIdMarker>"+folderID(2))
	require.Contains(t, x.get("?versions&max-keys=2"), "<NextVersionIdMarker>null")
	pages := func() []string {
		const after = "?versions&key-marker=k&version-id-marker="
		return []string{x.get(after + folderID(2)), x.get(after + "null")}
	}
	before := pages()
	x.ok("PUT", "/k", "a write copies the key")
	require.Equal(t, before, pages())
}

func TestListingGetsPastAnUnreadableNullVersionInAFolder(t *testing.T) {
	x := newFolderTarget(t, "k", foldertest.Version{UUID: foldertest.UUID(1)},
		foldertest.Version{Data: []byte("tiered"), System: map[string]string{"transition-status": "complete"}})
	x.Expect("503 ServiceUnavailable", inproc.Root, "GET", "/bkt/k", "")
	require.Equal(t, []string{"null", folderID(1)}, x.ids())
}

func TestVersionInAFolderIsTheSourceOfCopies(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		parts := []foldertest.Part{{Number: 1, Data: []byte("one")}, {Number: 3, Data: []byte("three")}}
		x := newFolderTarget(t, "a b c", foldertest.Version{UUID: foldertest.UUID(1), Parts: parts, Encrypted: encrypted},
			foldertest.Version{UUID: foldertest.UUID(2), DeleteMarker: true})
		source := func(key string) []string {
			return []string{"x-amz-copy-source", "bkt/" + key + "?versionId=" + folderID(1)}
		}
		x.Expect("404 NoSuchKey", inproc.Root, "PUT", "/bkt/copy", "", "x-amz-copy-source", "bkt/a")
		for _, header := range [][]string{source("a"), append(source("b"), "x-amz-server-side-encryption", "aws:kms")} {
			h, _ := x.ok("PUT", "/copy", "", header...)
			require.Equal(t, folderID(1), h.Get("x-amz-copy-source-version-id"))
			require.Equal(t, "onethree", x.get("/copy"))
		}
		found, err := x.Objects.VerifyContents(t.Context(), objects.ContentsOptions{},
			func(w objects.WrongContent) error { return fmt.Errorf("%+v", w) }, func(objects.Contents) error { return nil })
		require.NoError(t, err)
		require.EqualValues(t, 5, found.Objects)
		h, text := x.ok("PUT", "/part?partNumber=1&uploadId="+x.BeginUpload(inproc.Root, "/bkt/part"), "", source("c")...)
		require.Equal(t, folderID(1), h.Get("x-amz-copy-source-version-id"))
		require.Contains(t, text, fmt.Sprintf("%x", md5.Sum([]byte("onethree"))))
	}
}

func TestAttributesOfAnObjectInAFolderHaveItsParts(t *testing.T) {
	crc := func(data string) string {
		sum := digest.Of(digest.CRC32, []byte(data))
		return string(sum.Bytes())
	}
	const flags = "\xc8\x01" // CRC32, multipart, with the checksum of each part
	x := newFolderTarget(t, "k", foldertest.Version{
		Parts:  []foldertest.Part{{Number: 1, Data: []byte("a")}, {Number: 3, Data: []byte("b")}},
		System: map[string]string{"crc": flags + crc(crc("a")+crc("b")) + "\x02" + crc("a") + crc("b")},
	})
	page := func(marker string) string {
		return x.get("/k?attributes", "x-amz-object-attributes", "ObjectParts,Checksum", "x-amz-max-parts", "1", "x-amz-part-number-marker", marker)
	}
	first, second := page("0"), page("1")
	require.Contains(t, first, "<IsTruncated>true")
	require.Contains(t, second, "<PartNumber>2<")
	require.Equal(t, "b", x.get("/k?partNumber=2"))
	x.ok("DELETE", "/k?tagging", "") // copies the key
	require.Equal(t, []string{first, second}, []string{page("0"), page("1")})
}
