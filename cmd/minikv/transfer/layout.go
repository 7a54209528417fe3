package transfer

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"

	"minikv/internal/client/s3client"
)

const mib = 1 << 20

// commonPartSizes lists the part sizes that popular clients use, in MiB. The first four are the
// defaults of the AWS CLI and boto3, the AWS SDKs and rclone, mc, and s3cmd.
var commonPartSizes = []int64{8, 5, 16, 15, 64, 10, 128, 32, 100, 50, 25, 20, 12, 6, 7, 48, 256, 512, 1024}

// guessesMax limits the number of guessed layouts for an object whose part sizes the source does
// not report. Each guess reads the object again.
const guessesMax = 4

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
			return yield(s3client.EvenLayout(size, length))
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
