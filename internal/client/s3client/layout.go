package s3client

import "slices"

const (
	// PartsMax is S3's limit on the number of parts of an upload.
	PartsMax = 10_000

	mib             = 1 << 20
	defaultPartSize = 64 * mib // the smallest part size of DefaultLayout
)

// EvenLayout splits size into parts of the given length. The last part may be shorter.
func EvenLayout(size, length int64) []int64 {
	var sizes []int64
	for ; size > length; size -= length {
		sizes = append(sizes, length)
	}
	return append(sizes, size)
}

// DefaultLayout returns the part sizes for an object whose ETag cannot be preserved. It returns nil
// if the object is small enough for a single request.
func DefaultLayout(size int64) []int64 {
	if size <= defaultPartSize {
		return nil
	}
	return EvenLayout(size, max(defaultPartSize, (size/PartsMax+mib)/mib*mib))
}

// PartsOf returns consecutive parts with the given sizes.
func PartsOf(sizes []int64) (parts []Part) {
	var offset int64
	for _, size := range sizes {
		parts = append(parts, Part{Offset: offset, Size: size})
		offset += size
	}
	return parts
}

// areEven reports whether all parts have one size, apart from a smaller last one.
func areEven(parts []Part) bool {
	if len(parts) == 0 {
		return true
	}
	size, last := parts[0].Size, len(parts)-1
	return parts[last].Size <= size && !slices.ContainsFunc(parts[:last], func(p Part) bool { return p.Size != size })
}
