package transfer

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
)

const mib = 1 << 20

// commonPartSizes lists the part sizes that popular clients use, in MiB. The first four are the
// defaults of the AWS CLI and boto3, the AWS SDKs and rclone, mc, and s3cmd.
var commonPartSizes = []int64{8, 5, 16, 15, 64, 10, 128, 32, 100, 50, 25, 20, 12, 6, 7, 48, 256, 512, 1024}

// guessesMax limits the number of guessed layouts for an object whose part sizes the source does
// not report. Each guess reads the object again.
const guessesMax = 4

// evenLayout splits size into parts of the given length. The last part may be shorter.
func evenLayout(size, length int64) []int64 {
	var parts []int64
	for ; size > length; size -= length {
		parts = append(parts, length)
	}
	return append(parts, size)
}

// givesPartCount reports whether splitting size into parts of the given length results in that
// number of parts.
func givesPartCount(size, length int64, parts int) bool {
	return length > 0 && (size+length-1)/length == int64(parts)
}

// guessLayouts yields up to guessesMax likely lists of part sizes for an object with the given size
// and number of parts.
func guessLayouts(size int64, parts int) iter.Seq[[]int64] {
	return func(yield func([]int64) bool) {
		tried := []int64{}
		try := func(length int64) bool {
			if len(tried) == guessesMax || slices.Contains(tried, length) || !givesPartCount(size, length, parts) {
				return len(tried) < guessesMax
			}
			tried = append(tried, length)
			return yield(evenLayout(size, length))
		}
		if parts == 1 {
			try(size)
			return
		}
		for _, m := range commonPartSizes {
			if !try(m * mib) {
				return
			}
		}
		least := (size + int64(parts) - 1) / int64(parts)
		_ = try((least+mib-1)/mib*mib) && try(least)
	}
}

// multipartETag computes the ETag of a multipart object from the ETags of its parts.
func multipartETag(parts []string) string {
	h := md5.New()
	for _, p := range parts {
		sum, err := hex.DecodeString(p)
		if err != nil {
			return "" // The part's ETag is not an MD5 digest.
		}
		h.Write(sum)
	}
	return fmt.Sprintf("%x-%d", h.Sum(nil), len(parts))
}

// partsMax is S3's limit on the number of parts of an upload. defaultPartSize is the smallest part
// size of defaultLayout.
const (
	partsMax        = 10_000
	defaultPartSize = 64 * mib
)

// defaultLayout returns the part sizes for an object whose ETag cannot be preserved. It returns nil
// if the object is small enough for a single request.
func defaultLayout(size int64) []int64 {
	if size <= defaultPartSize {
		return nil
	}
	length := max(defaultPartSize, (size/partsMax+mib)/mib*mib)
	return evenLayout(size, length)
}
