//go:build !amd64 || purego

package hashlanes

func supportedMD5() []kernel    { return nil }
func supportedSHA256() []kernel { return nil }
func hasSHAExtensions() bool    { return false }

func (kernel) blocks(*[wordsMax][lanes]uint32, *[lanes]*byte, int) {
	panic("hashlanes: no SIMD kernel")
}
