package objects

import (
	"minikv/internal/digest"
	"minikv/proto/metapb"
)

// ProtoChecksum converts a checksum to its metadata form. It returns nil for the zero checksum.
func ProtoChecksum(c digest.Checksum) *metapb.Checksum {
	if c.IsZero() {
		return nil
	}
	return &metapb.Checksum{Algorithm: uint32(c.Algorithm), Type: uint32(c.Type), Value: append([]byte(nil), c.Bytes()...), Parts: c.Parts}
}

// DigestChecksum is the inverse of ProtoChecksum. It returns the zero checksum for nil, and for an
// algorithm that this release does not know.
func DigestChecksum(p *metapb.Checksum) digest.Checksum {
	a := digest.Algorithm(p.GetAlgorithm())
	if !a.Valid() || len(p.GetValue()) != a.Size() {
		return digest.Checksum{}
	}
	c := digest.Checksum{Algorithm: a, Type: digest.Type(p.GetType()), Parts: p.GetParts()}
	copy(c.Sum[:], p.GetValue())
	return c
}

// RowETag returns the ETag of an object row.
func RowETag(row *metapb.ObjectRow) digest.ETag {
	return digest.ETagOf(row.GetEtag(), row.GetEtagParts())
}

// orDefault returns the algorithm a, or the default CRC64NVME if a is digest.None.
func orDefault(a digest.Algorithm) digest.Algorithm {
	if a == digest.None {
		return digest.CRC64NVME
	}
	return a
}

// checksumsToCompute returns the set of the algorithm to be recorded and the algorithms in
// Body.Want.
func checksumsToCompute(recorded digest.Algorithm, want []uint32) digest.Set {
	s := digest.SetOf(recorded)
	for _, a := range want {
		s = s.With(digest.Algorithm(a))
	}
	return s
}

// digestsOf builds the argument of Body.Check from the computed sums.
func digestsOf(sums *digest.Sums, want []uint32) Digests {
	d := Digests{Size: sums.Size, MD5: sums.MD5}
	for _, a := range want {
		if c := ProtoChecksum(sums.Checksum(digest.Algorithm(a))); c != nil {
			d.Checksums = append(d.Checksums, c)
		}
	}
	return d
}

// recordedChecksums returns the checksums to store with a part: first the one with the upload's
// algorithm, then the others that the client sent.
func recordedChecksums(sums *digest.Sums, own digest.Algorithm, want []uint32) []*metapb.Checksum {
	out := []*metapb.Checksum{ProtoChecksum(sums.Checksum(own))}
	done := digest.SetOf(own)
	for _, n := range want {
		if a := digest.Algorithm(n); a.Valid() && !done.Has(a) {
			done = done.With(a)
			out = append(out, ProtoChecksum(sums.Checksum(a)))
		}
	}
	return out
}
