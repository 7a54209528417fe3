package objects

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/gateway/auth/iam"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// If a version is deleted before its first byte is read, Open reads the new version instead of
// failing.
func TestOpenRetriesWhenVersionIsReplaced(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(100, 1))
	calls := 0
	_, r, err := w.Open(context.Background(), ownerAsk(iam.GetObject, "k"), GetRequest{WantBody: true}, func(obj *Object) (uint64, uint64, error) {
		if calls++; calls == 1 { // overwrite the object and delete its old blobs
			w.vol.blobs = map[object.BlobID][]byte{}
			w.mustPut(t, "k", pattern(200, 2))
		}
		return 0, obj.Size, nil
	})
	require.NoError(t, err)
	require.Equal(t, 2, calls)
	require.Equal(t, uint64(200), r.Len())
	var got bytes.Buffer
	_, err = r.WriteTo(&got)
	require.NoError(t, err)
	require.NoError(t, r.Close())
	require.Equal(t, pattern(200, 2), got.Bytes())
}

func TestOpenFailsIfVersionKeepsChanging(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	calls := 0
	w.mustPut(t, "k", pattern(100, 1))
	_, _, err := w.Open(context.Background(), ownerAsk(iam.GetObject, "k"), GetRequest{WantBody: true}, func(obj *Object) (uint64, uint64, error) {
		calls++
		w.mustPut(t, "k", pattern(200, 2))
		w.vol.blobs = map[object.BlobID][]byte{}
		return 0, obj.Size, nil
	})
	require.Equal(t, errs.Unavailable, errs.KindOf(err))
	require.Equal(t, openTriesMax, calls)
}

// Blobs that are missing while their version still exists cause an error, never "no such key" (I6).
func TestLostBytesAreUnavailable(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(100, 1))
	w.vol.blobs = map[object.BlobID][]byte{}
	_, err := w.read("k", 0, 100)
	require.Equal(t, errs.Unavailable, errs.KindOf(err))
	w.vol.onRead = func(object.BlobID) error { return errs.E("mem", errs.Corrupt, "") }
	_, err = w.read("k", 0, 100)
	require.Equal(t, errs.Corrupt, errs.KindOf(err))
}

// multipart stores a multipart object with parts of the given sizes, and returns its key and data.
func (w *fixture) multipart(t testing.TB, id byte, sizes ...int) (key string, want []byte) {
	t.Helper()
	up := w.upload(id, 0, 0)
	for i, n := range sizes {
		b := pattern(n, i)
		want = append(want, b...)
		res, err := w.PutPart(context.Background(), PutPartRequest{UploadTarget: up, Number: uint32(3*i + 1), Body: bodyOf(b)})
		require.NoError(t, err)
		require.Equal(t, digest.Of(digest.CRC64NVME, b), DigestChecksum(res.Checksums[0]))
		require.Equal(t, int64(5), res.ModifiedMs)
	}
	_, err := w.CompleteUpload(context.Background(), CompleteRequest{UploadTarget: up})
	require.NoError(t, err)
	return string(up.Key()), want
}

func TestRangesOfParts(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	var sizes []int
	for i := range 300 {
		sizes = append(sizes, i*37%2500)
	}
	key, want := w.multipart(t, 1, sizes...)
	rapid.Check(t, func(rt *rapid.T) {
		off := rapid.IntRange(0, len(want)).Draw(rt, "off")
		n := rapid.IntRange(0, min(len(want)-off, 300000)).Draw(rt, "n")
		got, err := w.read(key, uint64(off), uint64(n))
		if err != nil || !bytes.Equal(want[off:off+n], got) {
			rt.Fatalf("range differs: %v", err)
		}
		// A wrong offset hint costs an extra query, but the data is still correct.
		obj, err := w.Stat(context.Background(), ownerAsk(iam.GetObject, object.Key(key)), GetRequest{WantBody: true, Offset: uint64(len(want) - off)})
		if err != nil {
			rt.Fatal(err)
		}
		r, err := obj.openRange(context.Background(), uint64(off), uint64(n))
		if err != nil {
			rt.Fatal(err)
		}
		defer r.Close()
		var b bytes.Buffer
		if _, err := r.WriteTo(&b); err != nil || !bytes.Equal(want[off:off+n], b.Bytes()) {
			rt.Fatalf("range differs: %v", err)
		}
	})
}

func TestManyPartsAreReadInPages(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	sizes := make([]int, 2500)
	for i := range sizes {
		sizes[i] = 3
	}
	key, want := w.multipart(t, 1, sizes...)
	w.meta.queries = nil
	got, err := w.read(key, 0, uint64(len(want)))
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got))
	require.Len(t, w.meta.queries, 4, "the row with 32 parts, and three pages of up to 1,000")
	obj, err := w.Stat(context.Background(), ownerAsk(iam.GetObject, object.Key(key)), GetRequest{})
	require.NoError(t, err)
	page, err := obj.Parts(context.Background(), 1, 7)
	require.NoError(t, err)
	require.True(t, page.More)
	require.Len(t, page.Parts, 7)
	require.Equal(t, uint32(4), page.Parts[0].Number)
}

func TestPartNumbers(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	key, _ := w.multipart(t, 1, 10, 20, 30) // the part numbers are 1, 4 and 7
	for number, want := range map[uint32][2]uint64{1: {0, 10}, 2: {10, 20}, 3: {30, 30}} {
		obj, err := w.Stat(context.Background(), ownerAsk(iam.GetObject, object.Key(key)), GetRequest{PartNumber: number})
		require.NoError(t, err)
		off, n, err := obj.PartRange(number)
		require.NoError(t, err)
		require.Equal(t, want, [2]uint64{off, n})
	}
	for _, number := range []uint32{4, 7} {
		obj, err := w.Stat(context.Background(), ownerAsk(iam.GetObject, object.Key(key)), GetRequest{PartNumber: number})
		require.NoError(t, err)
		_, _, err = obj.PartRange(number)
		require.Equal(t, errs.InvalidPartNumber, errs.KindOf(err))
	}
	w.mustPut(t, "plain", pattern(5, 1))
	obj, err := w.Stat(context.Background(), ownerAsk(iam.GetObject, "plain"), GetRequest{PartNumber: 1})
	require.NoError(t, err)
	off, n, err := obj.PartRange(1)
	require.NoError(t, err)
	require.Equal(t, [2]uint64{0, 5}, [2]uint64{off, n})
	_, _, err = obj.PartRange(2)
	require.Equal(t, errs.InvalidPartNumber, errs.KindOf(err))
}

// A read fails, rather than returning shifted data, if the part rows have a gap or do not add up.
func TestDamagedPartRows(t *testing.T) {
	for name, damage := range map[string]func([]*metapb.PartRow) []*metapb.PartRow{
		"gap":           func(p []*metapb.PartRow) []*metapb.PartRow { return append(p[:1:1], p[2]) },
		"moved":         func(p []*metapb.PartRow) []*metapb.PartRow { p[1].Offset++; return p },
		"overlap":       func(p []*metapb.PartRow) []*metapb.PartRow { p[1].Offset--; return p },
		"slices short":  func(p []*metapb.PartRow) []*metapb.PartRow { p[1].Slices[0].Length--; return p },
		"slices gone":   func(p []*metapb.PartRow) []*metapb.PartRow { p[1].Slices = nil; return p },
		"ends early":    func(p []*metapb.PartRow) []*metapb.PartRow { return p[:2] },
		"not completed": func(p []*metapb.PartRow) []*metapb.PartRow { p[0].Completed = false; return p },
	} {
		t.Run(name, func(t *testing.T) {
			w := newFixture(t, 1000, Options{})
			key, want := w.multipart(t, 1, 10, 20, 30)
			id := string(w.meta.rows[key].BodyId)
			w.meta.parts[id] = damage(w.meta.parts[id])
			got, err := w.read(key, 0, uint64(len(want)))
			require.Error(t, err)
			require.True(t, bytes.HasPrefix(want, got))
		})
	}
}

// A slice that is too short would shift the rest of its part, so the read must fail even if its
// range ends within the part.
func TestDamagedSlices(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	key, want := w.multipart(t, 1, 100)
	p := w.meta.parts[string(w.meta.rows[key].BodyId)][0]
	run := p.Slices[0].Run
	p.Slices = []*metapb.Slice{{Run: run, Length: 50}, {Run: run, Offset: 50, Length: 50}}
	got, err := w.read(key, 10, 80)
	require.NoError(t, err)
	require.Equal(t, want[10:90], got)
	p.Slices[0].Length = 49
	_, err = w.read(key, 10, 80)
	require.Equal(t, errs.Corrupt, errs.KindOf(err))
}

func TestPutPartOfMissingUploadDoesNotReadBody(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	body := Body{Reader: neverRead{t}, Size: 10}
	_, err := w.PutPart(context.Background(), PutPartRequest{UploadTarget: UploadTarget{Permit: ownerPermit(iam.PutObject, "k")}, Number: 1, Body: body})
	require.Equal(t, errs.NoSuchUpload, errs.KindOf(err))
}

type neverRead struct{ t *testing.T }

func (n neverRead) Read([]byte) (int, error) {
	n.t.Error("the body was read")
	return 0, nil
}

func TestPartChecksums(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	b := pattern(3000, 1)
	body := bodyOf(b)
	body.Want = []uint32{uint32(digest.SHA256)}
	up := w.upload(1, uint32(digest.SHA256), uint32(digest.Composite))
	res, err := w.PutPart(context.Background(), PutPartRequest{UploadTarget: up, Number: 1, Body: body})
	require.NoError(t, err)
	require.Len(t, res.Checksums, 1)
	require.Equal(t, digest.Of(digest.SHA256, b), DigestChecksum(res.Checksums[0]))

	body = Body{Reader: neverRead{t}, Size: 10, Want: []uint32{uint32(digest.CRC32)}}
	_, err = w.PutPart(context.Background(), PutPartRequest{UploadTarget: up, Number: 1, Body: body})
	require.Equal(t, errs.InvalidRequest, errs.KindOf(err), "another algorithm than the upload's")

	body = bodyOf(b)
	body.Want = []uint32{uint32(digest.CRC32)}
	res, err = w.PutPart(context.Background(), PutPartRequest{UploadTarget: w.upload(2, 0, 0), Number: 1, Body: body})
	require.NoError(t, err)
	require.Len(t, res.Checksums, 2, "the upload asked for none: CRC64NVME is computed besides")
	require.Equal(t, digest.Of(digest.CRC64NVME, b), DigestChecksum(res.Checksums[0]))
	require.Equal(t, digest.Of(digest.CRC32, b), DigestChecksum(res.Checksums[1]))
}

func TestCopyPart(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	plain := pattern(5000, 9)
	w.mustPut(t, "plain", plain)
	parts, want := w.multipart(t, 1, 1000, 2000, 3000)
	up := w.upload(2, 0, 0)
	for _, c := range []struct {
		key    string
		src    []byte
		off, n uint64
		reads  bool
	}{
		{"plain", plain, 0, 5000, false},
		{"plain", plain, 0, 4999, true},
		{"plain", plain, 7, 100, true},
		{parts, want, 1000, 2000, false},
		{parts, want, 3000, 3000, false},
		{parts, want, 0, 6000, true},
		{parts, want, 999, 2, true},
		{parts, want, 100, 0, false},
	} {
		w.vol.reads = 0
		res, err := w.CopyPart(context.Background(), CopyPartRequest{
			UploadTarget: up, Number: 3, Source: CopySource{Permit: ownerPermit(iam.GetObject, object.Key(c.key))}, Range: &[2]uint64{c.off, c.n},
		})
		require.NoError(t, err)
		require.Equal(t, c.reads, w.vol.reads > 0, "%+v", c)
		h := digest.NewHasher(digest.Options{MD5: true})
		h.Write(c.src[c.off : c.off+c.n])
		sums := h.Sums()
		h.Release()
		require.Equal(t, sums.MD5, res.ETag)
		require.Equal(t, digest.Of(digest.CRC64NVME, c.src[c.off:c.off+c.n]), DigestChecksum(res.Checksums[0]))
		cmd := w.meta.commands[len(w.meta.commands)-1].GetCopyPart()
		require.Equal(t, w.meta.rows[c.key].Version, cmd.Source.Expect)
		require.Equal(t, [2]uint64{c.off, c.n}, [2]uint64{cmd.Offset, cmd.Length})
		require.Equal(t, uint32(3), cmd.Number)
	}
	copyOf := func(key object.Key, rng *[2]uint64) error {
		_, err := w.CopyPart(context.Background(), CopyPartRequest{UploadTarget: up, Number: 1, Source: CopySource{Permit: ownerPermit(iam.GetObject, key)}, Range: rng})
		return err
	}
	require.Equal(t, errs.Invalid, errs.KindOf(copyOf("plain", &[2]uint64{1, 5000})))
	require.Equal(t, errs.NoSuchKey, errs.KindOf(copyOf("absent", nil)))
	require.NoError(t, copyOf("plain", nil))
}

// CopyPart reads its source again if the source is replaced between the read and the proposal.
func TestCopyPartOfAChangingSource(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(100, 1))
	up := w.upload(2, 0, 0)
	w.meta.before = func(n int, cmd *metapb.Command) (*metapb.Result, error) {
		if n == 2 {
			row := w.meta.rows["k"]
			w.meta.rows["k"] = &metapb.ObjectRow{Version: []byte("new"), Size: row.Size, Etag: row.Etag, Checksum: row.Checksum, Run: row.Run}
			return nil, errs.E("fake", errs.SourceChanged, "")
		}
		return nil, nil
	}
	_, err := w.CopyPart(context.Background(), CopyPartRequest{UploadTarget: up, Number: 1, Source: CopySource{Permit: ownerPermit(iam.GetObject, "k")}})
	require.NoError(t, err)
	require.Equal(t, "new", string(w.meta.commands[2].GetCopyPart().Source.Expect))
}

// A copy whose source keeps being overwritten fails with errs.Unavailable, which clients retry,
// rather than with a failed precondition.
func TestCopiesOfASourceThatKeepsChanging(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(100, 1))
	up := w.upload(2, 0, 0)
	w.meta.before = func(int, *metapb.Command) (*metapb.Result, error) {
		return nil, errs.E("fake", errs.SourceChanged, "")
	}
	src := CopySource{Permit: ownerPermit(iam.GetObject, "k")}
	_, err := w.CopyPart(t.Context(), CopyPartRequest{UploadTarget: up, Number: 1, Source: src})
	require.Equal(t, errs.Unavailable, errs.KindOf(err))
	_, err = w.Copy(t.Context(), CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: src, Checksum: digest.SHA1})
	require.Equal(t, errs.Unavailable, errs.KindOf(err))
}

func TestCopy(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	b := pattern(3000, 1)
	w.mustPut(t, "k", b)
	w.vol.reads = 0
	w.meta.queries = nil
	_, err := w.Copy(context.Background(), CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: CopySource{Permit: ownerPermit(iam.GetObject, "k")}})
	require.NoError(t, err)
	require.Len(t, w.meta.queries, 2, "for the storage class, which is not copied, and for the encryption")
	last := func() *metapb.CopyObject { return w.meta.commands[len(w.meta.commands)-1].GetCopyObject() }
	require.False(t, last().ReplaceAttributes)
	require.Empty(t, last().Source.Expect)
	_, err = w.Copy(t.Context(), CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: CopySource{Permit: ownerPermit(iam.GetObject, "k")}, StorageClass: "STANDARD_IA"})
	require.NoError(t, err)
	require.Equal(t, "STANDARD_IA", last().Attributes.StorageClass)
	require.NotEmpty(t, last().Source.Expect, "its other attributes are those of one version")
	_, err = w.Copy(context.Background(), CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: CopySource{Permit: ownerPermit(iam.GetObject, "k")}, Checksum: digest.CRC64NVME})
	require.NoError(t, err)
	require.Zero(t, w.vol.reads, "the source has it")
	res, err := w.Copy(context.Background(), CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: CopySource{Permit: ownerPermit(iam.GetObject, "k")}, Checksum: digest.SHA1})
	require.NoError(t, err)
	require.Equal(t, digest.Of(digest.SHA1, b), DigestChecksum(res.Checksum))
	require.NotEmpty(t, last().Source.Expect)
}

// After errs.StaleBucket, a copy reauthorizes the permits of both its source and its destination.
func TestCopyReauthorizesSourceAndDestination(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(10, 1))
	w.meta.before = func(n int, _ *metapb.Command) (*metapb.Result, error) {
		if n == 2 || n == 3 {
			return nil, errs.E("fake", errs.StaleBucket, "")
		}
		return nil, nil
	}
	req := CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: CopySource{Permit: ownerPermit(iam.GetObject, "k")}}
	w.meta.bucket = &metapb.BucketRow{Id: theBucket.Id, Name: "b", Owner: "o", Revision: 2}
	_, err := w.Copy(context.Background(), req)
	require.NoError(t, err)
	last := w.meta.commands[3].GetCopyObject()
	require.Equal(t, uint64(2), last.Bucket.Revision)
	require.Equal(t, uint64(2), last.Source.Bucket.Revision)
}
