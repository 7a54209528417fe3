//go:build !purego

package md5lanes

import "golang.org/x/sys/cpu"

// supported lists the kernels that this processor can run, the fastest first.
func supported() (kernels []kernel) {
	if !cpu.X86.HasAVX2 {
		return nil
	}
	if cpu.X86.HasAVX512F && cpu.X86.HasAVX512VL {
		kernels = append(kernels, avx512)
	}
	return append(kernels, avx2)
}

func (k kernel) blocks(state *[4][lanes]uint32, data *[lanes]*byte, n int) {
	if k == avx512 {
		blocksAVX512(state, data, n)
	} else {
		blocksAVX2(state, data, n)
	}
}

// The kernels hash n bytes, a positive multiple of 64, of each of eight streams.

//go:noescape
func blocksAVX2(state *[4][8]uint32, data *[8]*byte, n int)

//go:noescape
func blocksAVX512(state *[4][8]uint32, data *[8]*byte, n int)
