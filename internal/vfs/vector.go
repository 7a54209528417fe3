package vfs

// vectorWriter is a File that can write several buffers consecutively with one system call.
type vectorWriter interface {
	WriteVAt(bufs [][]byte, off int64) (int, error)
}

// WriteVAt writes the concatenation of bufs at off. It uses a vectored write if the file supports
// that, and otherwise writes the buffers one by one. It returns the number of bytes written, which
// is less than the total only with an error. It does not modify the buffers, which Pebble's
// File.Write is allowed to do.
func WriteVAt(f File, bufs [][]byte, off int64) (n int, err error) {
	if v, ok := f.(vectorWriter); ok {
		return v.WriteVAt(bufs, off)
	}
	for _, b := range bufs {
		m, err := f.WriteAt(b, off+int64(n))
		n += m
		if err != nil {
			return n, err
		}
	}
	return n, nil
}
