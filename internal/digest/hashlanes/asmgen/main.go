// Command asmgen writes the assembly of package hashlanes: the block functions of MD5 and SHA-256
// for eight streams at once, one in each 32-bit lane of a 256-bit register.
package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

const (
	lanes       = 8
	vectorBytes = 32
	blockBytes  = 64
)

type vector = reg.VecPhysical

// Registers are assigned by hand, because avo's allocator may pick Y16 and above, which AVX2 lacks.
// transpose overwrites these.
var (
	rows  = [4]vector{reg.Y8, reg.Y9, reg.Y10, reg.Y11}
	pairs = [4]vector{reg.Y12, reg.Y13, reg.Y14, reg.Y15}
)

func main() {
	build.ConstraintExpr("!purego")
	md5Kernels()
	sha256Kernel()
	build.Generate()
}

// arguments are those of a kernel, in registers.
type arguments struct {
	state     operand.Mem
	data      [lanes]operand.Mem // the next block of each stream
	n, offset reg.Register
}

// begin loads the arguments, and the state words of all streams into the given vectors.
func begin(words []vector) (a arguments) {
	a.state = operand.Mem{Base: build.Load(build.Param("state"), build.GP64())}
	pointers := operand.Mem{Base: build.Load(build.Param("data"), build.GP64())}
	a.n, a.offset = build.Load(build.Param("n"), build.GP64()), build.GP64()
	for i := range a.data {
		a.data[i] = operand.Mem{Base: build.GP64(), Index: a.offset, Scale: 1}
		build.MOVQ(pointers.Offset(8*i), a.data[i].Base)
	}
	build.XORQ(a.offset, a.offset)
	for i, v := range words {
		build.VMOVDQU(a.state.Offset(i*vectorBytes), v)
	}
	return a
}

// endBlock adds the vectors to the state, and continues at the label "block" or returns.
func (a arguments) endBlock(words []vector) {
	for i, v := range words {
		build.VPADDD(a.state.Offset(i*vectorBytes), v, v)
		build.VMOVDQU(v, a.state.Offset(i*vectorBytes))
	}
	build.ADDQ(operand.U8(blockBytes), a.offset)
	build.CMPQ(a.offset, a.n)
	build.JB(operand.LabelRef("block"))
	build.VZEROUPPER()
	build.RET()
}

// transpose calls store with each vector that has word j of the next block of all eight streams.
func (a arguments) transpose(store func(j int, word vector)) {
	for j := 0; j < 16; j += 4 {
		for i := range rows { // load four words each of stream i and stream i+4
			build.VMOVDQU(a.data[i].Offset(4*j), rows[i].AsX())
			build.VINSERTI128(operand.U8(1), a.data[i+4].Offset(4*j), rows[i], rows[i])
		}
		for i := 0; i < 4; i += 2 {
			build.VPUNPCKLDQ(rows[i+1], rows[i], pairs[i])
			build.VPUNPCKHDQ(rows[i+1], rows[i], pairs[i+1])
		}
		for i := range 2 {
			low, high := rows[0], rows[1]
			build.VPUNPCKLQDQ(pairs[i+2], pairs[i], low)
			build.VPUNPCKHQDQ(pairs[i+2], pairs[i], high)
			store(j+2*i, low)
			store(j+2*i+1, high)
		}
	}
}

// The immediate of VPTERNLOGD is a truth table. A function of these three values computes it, for
// the operands in Go's order.
const first, second, destination = 0xAA, 0xCC, 0xF0
