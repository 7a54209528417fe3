//go:build !purego

package hashlanes

import (
	"github.com/klauspost/cpuid/v2"
	"golang.org/x/sys/cpu"
)

func hasAVX512() bool { return cpu.X86.HasAVX2 && cpu.X86.HasAVX512F && cpu.X86.HasAVX512VL }

// supportedMD5 lists the MD5 kernels that this processor can run, the fastest first.
func supportedMD5() (kernels []kernel) {
	if !cpu.X86.HasAVX2 {
		return nil
	}
	if hasAVX512() {
		kernels = append(kernels, avx512)
	}
	return append(kernels, avx2)
}

// supportedSHA256 lists the SHA-256 kernels that this processor can run.
func supportedSHA256() []kernel {
	if !hasAVX512() {
		return nil
	}
	return []kernel{sha256AVX512}
}

// hasSHAExtensions reports whether the processor has instructions for SHA-256. They are about as
// fast as full lanes, and need no other streams.
func hasSHAExtensions() bool { return cpuid.CPU.Supports(cpuid.SHA) }

func (k kernel) blocks(state *[wordsMax][lanes]uint32, data *[lanes]*byte, n int) {
	switch k {
	case sha256AVX512:
		blocksSHA256(state, data, n)
	case avx512:
		blocksAVX512((*[4][lanes]uint32)(state[:]), data, n)
	default:
		blocksAVX2((*[4][lanes]uint32)(state[:]), data, n)
	}
}

// The kernels hash n bytes, a positive multiple of 64, of each of eight streams.

//go:noescape
func blocksAVX2(state *[4][8]uint32, data *[8]*byte, n int)

//go:noescape
func blocksAVX512(state *[4][8]uint32, data *[8]*byte, n int)

//go:noescape
func blocksSHA256(state *[8][8]uint32, data *[8]*byte, n int)
