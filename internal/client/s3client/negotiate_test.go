package s3client

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

// Whichever headers a server refuses, an upload arrives with exactly the others, or not at all if
// one of them is not optional.
func TestOnlyRefusedFeaturesAreGivenUp(t *testing.T) {
	kinds := map[string]Kind{
		headerChecksum + "Crc32": Checksum, headerClass: Class, headerTags: Tags, headerACL: ACL,
		headerRedirect: Redirect, headerEncryption: Encryption,
	}
	names := []string{headerChecksum + "Crc32", headerClass, headerTags, headerACL, headerRedirect, headerEncryption,
		"If-None-Match", "X-Amz-Object-Lock-Mode"}
	var refused, stored []string
	var code string
	var puts int
	server := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		puts++
		sent := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return r.Header.Get(name) == "" })
		if slices.ContainsFunc(sent, func(name string) bool { return slices.Contains(refused, name) }) {
			refuse(w, map[string]int{"NotImplemented": 501, "InvalidArgument": 400}[code], code)
			return
		}
		stored = sent
		w.Header().Set("Etag", someETag)
	})
	rapid.Check(t, func(t *rapid.T) {
		refused = rapid.SliceOfDistinct(rapid.SampledFrom(names), rapid.ID).Draw(t, "refused")
		code = rapid.SampledFrom([]string{"NotImplemented", "InvalidArgument"}).Draw(t, "code")
		b, u := &Bucket{Client: server.Client, Name: "b"}, someUpload()
		u.Condition.Absent = true
		u.Digests = http.Header{names[0]: {"x"}}
		u.Header = http.Header{}
		for _, name := range []string{headerClass, headerTags, headerACL, headerRedirect, headerEncryption, "X-Amz-Object-Lock-Mode"} {
			u.Header.Set(name, "x")
		}
		u.Optional = Checksum | Class | Tags | ACL | Redirect | rapid.SampledFrom([]Kind{0, Encryption}).Draw(t, "accepted")
		var omitted Kind
		for _, name := range refused {
			omitted |= kinds[name]
		}
		stored = nil
		done, err := b.Upload(t.Context(), u)
		if omitted&^u.Optional != 0 || slices.Contains(refused, "X-Amz-Object-Lock-Mode") {
			require.Equal(t, code, Code(err))
			require.Empty(t, stored)
			require.Empty(t, b.Lacks())
			return
		}
		require.NoError(t, err)
		require.Equal(t, omitted, done.Omitted)
		require.ElementsMatch(t, names, slices.Concat(stored, refused))
		require.Len(t, b.Lacks(), len(refused))
		for range trialsToLack {
			puts = 0
			require.NoError(t, errorOf(b.Upload(t.Context(), u)))
		}
		puts = 0
		require.NoError(t, errorOf(b.Upload(t.Context(), u)))
		require.Equal(t, 1, puts, "the findings are remembered")
	})
}

func TestASingleRefusalGivesUpNothing(t *testing.T) {
	for status, code := range map[int]string{501: "NotImplemented", 412: "PreconditionFailed"} {
		var sent []string
		b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodHead {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			if sent = append(sent, r.Header.Get("If-None-Match")); len(sent) == 1 {
				refuse(w, status, code)
			}
			w.Header().Set("Etag", someETag)
		})
		u := someUpload()
		u.Condition.Absent = true
		require.NoError(t, errorOf(b.Upload(t.Context(), u)))
		require.Equal(t, []string{"*", "*"}, sent)
		require.Empty(t, b.Lacks())
	}
}

func TestAFeatureIsUsedAgainWhenTheServerStopsRefusingIt(t *testing.T) {
	for refusedUploads, lossesMax := range map[int]int{1: 1, trialsToLack: trialsToLack + recheckEvery - 1} {
		uploads, losses := 0, 0
		b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get(headerTags) != "" && uploads < refusedUploads {
				refuse(w, http.StatusBadRequest, "InvalidArgument")
			}
			w.Header().Set("Etag", someETag)
		})
		u := someUpload()
		u.Header, u.Optional = http.Header{headerTags: {"a=b"}}, Tags
		for ; uploads < 2*recheckEvery; uploads++ {
			done, err := b.Upload(t.Context(), u)
			require.NoError(t, err)
			if done.Omitted&Tags != 0 {
				losses++
			}
		}
		require.Equal(t, lossesMax, losses)
	}
}

// In a versioned bucket, Ceph 16 refuses every If-Match and ignores If-None-Match.
func TestWithoutConditionsEachWriteIsCheckedByHEAD(t *testing.T) {
	var requests []string
	b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, strings.TrimSpace(r.Method+" "+r.Header.Get("If-Match")))
		w.Header().Set("Etag", someETag)
		if r.Method == http.MethodHead {
			w.Header().Set("Content-Length", "1")
		}
		if r.Header.Get("If-Match") != "" {
			refuse(w, http.StatusPreconditionFailed, "PreconditionFailed")
		}
	})
	upload := func(c Condition) error {
		requests = nil
		u := someUpload()
		u.Condition = c
		return errorOf(b.Upload(t.Context(), u))
	}
	require.Equal(t, http.StatusPreconditionFailed, Status(upload(Condition{ETag: "other"})))
	require.Empty(t, b.Lacks(), "HEAD has not shown that the condition holds")

	require.NoError(t, upload(Condition{ETag: someETag}))
	require.Equal(t, []string{raceNote}, b.Lacks())
	for range trialsToLack {
		require.NoError(t, upload(Condition{ETag: someETag}))
	}
	require.Equal(t, []string{"HEAD", "PUT"}, requests)
	for _, unmet := range []Condition{{ETag: "other"}, {Absent: true}} {
		require.Equal(t, http.StatusPreconditionFailed, Status(upload(unmet)))
		require.Equal(t, []string{"HEAD"}, requests)
	}
}
