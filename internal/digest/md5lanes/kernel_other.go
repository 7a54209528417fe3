//go:build !amd64 || purego

package md5lanes

func supported() []kernel { return nil }

func (kernel) blocks(*[4][lanes]uint32, *[lanes]*byte, int) { panic("md5lanes: no SIMD kernel") }
