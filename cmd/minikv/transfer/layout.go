package transfer

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
)

const mib = 1 << 20

// commonPartSizes are the lengths of parts that clients use, in MiB: aws and boto3, SDKs and
// rclone, mc, s3cmd, and others.
var commonPartSizes = []int64{8, 5, 16, 15, 64, 10, 128, 32, 100, 50, 25, 20, 12, 6, 7, 48, 256, 512, 1024}

// guessesMax bounds how often an object is read because nobody tells the lengths of its parts.
const guessesMax = 4

// evenLayout cuts a size into parts of one length, of which the last may be shorter.
func evenLayout(size, length int64) []int64 {
	var parts []int64
	for ; size > length; size -= length {
		parts = append(parts, length)
	}
	return append(parts, size)
}

// givesPartCount says that parts of this length make so many of a size.
func givesPartCount(size, length int64, parts int) bool {
	return length > 0 && (size+length-1)/length == int64(parts)
}

// guessLayouts are even layouts that give a number of parts.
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

// multipartETag gives the ETag of an object from those of its parts.
func multipartETag(parts []string) string {
	h := md5.New()
	for _, p := range parts {
		sum, err := hex.DecodeString(p)
		if err != nil {
			return "" // no server of which that can be said
		}
		h.Write(sum)
	}
	return fmt.Sprintf("%x-%d", h.Sum(nil), len(parts))
}

// Limits of S3.
const (
	partsMax        = 10_000
	defaultPartSize = 64 * mib
)

// defaultLayout is for an object whose parts nobody knows; none: it goes in one piece.
func defaultLayout(size int64) []int64 {
	if size <= defaultPartSize {
		return nil
	}
	length := max(defaultPartSize, (size/partsMax+mib)/mib*mib)
	return evenLayout(size, length)
}
