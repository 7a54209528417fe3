package vfs

import (
	"errors"
	"fmt"
	"io"
	"runtime/debug"
)

// mapper is a File that can be mapped into memory.
type mapper interface {
	Map(length int64) (b []byte, unmap func() error, err error)
}

// Map returns the first length bytes of f for reading. It maps them if the file system supports
// that, and otherwise reads them into memory. f may be closed before unmap is called, but b is
// invalid after unmap. Accessing mapped bytes that the disk cannot read causes a memory fault; see
// Guard.
func Map(f File, length int64) (b []byte, unmap func() error, err error) {
	if m, ok := f.(mapper); ok && length > 0 {
		if b, unmap, err = m.Map(length); err == nil {
			return b, unmap, nil
		}
	}
	b = make([]byte, length)
	if n, err := f.ReadAt(b, 0); n < len(b) {
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, nil, err
	}
	return b, func() error { return nil }, nil
}

// MapShared is like Map, for a file that is still being written and is read at random offsets.
// Later writes are visible in b, and page faults cause no readahead. b is nil if the file cannot be
// mapped.
func MapShared(f File, length int64) (b []byte, unmap func() error, err error) {
	m, ok := f.(mapper)
	if !ok || length <= 0 {
		return nil, nil, nil
	}
	if b, unmap, err = m.Map(length); err == nil {
		disableReadahead(b)
	}
	return b, unmap, err
}

// Guard calls read, which accesses mapped bytes. If that causes a memory fault, because of an I/O
// error or a truncated file, Guard returns an error instead of letting the process crash.
func Guard(read func()) (err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		err = FaultError(recover())
	}()
	read()
	return nil
}

// FaultError converts the result of recover into an error if it is a memory fault, and panics again
// with any other non-nil value. It is for code that handles faults without Guard.
func FaultError(recovered any) error {
	if recovered == nil {
		return nil
	}
	if a, ok := recovered.(interface {
		error
		Addr() uintptr
	}); ok {
		return fmt.Errorf("a mapped file cannot be read: %w", error(a))
	}
	panic(recovered)
}
