package s3api

import (
	"encoding/hex"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

func writeConditions(c *s3.WriteConditions) *metapb.Conditions {
	if !c.Any() {
		return nil
	}
	out := &metapb.Conditions{IfNoneMatchAny: c.IfNoneMatchAny, IfMatchModifiedS: c.ModifiedSeconds, IfMatchSize: c.Size,
		IfModifiedSinceS: c.ModifiedSince, IfUnmodifiedSinceS: c.UnmodifiedSince}
	out.IfMatchAny, out.IfMatch = objects.MatchOf(c.IfMatch)
	return out
}

func tagsPB(tags []s3.Tag) []*metapb.Pair {
	var out []*metapb.Pair
	for _, t := range tags {
		out = append(out, &metapb.Pair{Name: t.Key, Value: t.Value})
	}
	return out
}

func tagsOf(pairs []*metapb.Pair) []s3.Tag {
	out := make([]s3.Tag, 0, len(pairs))
	for _, p := range pairs {
		out = append(out, s3.Tag{Key: p.Name, Value: p.Value})
	}
	return out
}

// pickChecksum returns the checksum in sums that has algorithm a, or zero if there is none.
func pickChecksum(sums []*metapb.Checksum, a digest.Algorithm) digest.Checksum {
	for _, s := range sums {
		if digest.Algorithm(s.GetAlgorithm()) == a {
			return objects.DigestChecksum(s)
		}
	}
	return digest.Checksum{}
}

// uploadIDText formats an upload ID for clients, as 32 hexadecimal digits.
func uploadIDText(id []byte) string { return hex.EncodeToString(id) }

// parseUploadID parses an upload ID. A malformed ID cannot name an upload, so the error is
// errs.NoSuchUpload.
func parseUploadID(s string) (id objects.UploadID, err error) {
	if n, err := hex.Decode(id[:], []byte(s[:min(len(s), 2*len(id))])); err != nil || n != len(id) || len(s) != 2*len(id) {
		return id, errs.E("gateway.parseUploadID", errs.NoSuchUpload, "")
	}
	return id, nil
}
