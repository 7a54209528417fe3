// Command asmgen writes the assembly of package md5lanes: the MD5 block function of RFC 1321 for
// eight streams at once, one in each 32-bit lane of a 256-bit register. Both kernels come from one
// description, and differ only in the instructions for the round function and the rotation.
package main

import (
	"math"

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

// Registers are assigned here, because avo's allocator may pick Y16 and above, which AVX2 lacks.
var (
	temp, sine, ones = reg.Y4, reg.Y5, reg.Y6
	rows             = [4]vector{reg.Y8, reg.Y9, reg.Y10, reg.Y11}
	pairs            = [4]vector{reg.Y12, reg.Y13, reg.Y14, reg.Y15}
)

// rounds describes the four rounds of 16 steps: the function of three state words, the message word
// of step i, and the rotations.
var rounds = [4]struct {
	function  func(b, c, d uint8) uint8
	word      func(i int) int
	rotations [4]uint8
}{
	{func(b, c, d uint8) uint8 { return b&c | ^b&d }, func(i int) int { return i }, [4]uint8{7, 12, 17, 22}},
	{func(b, c, d uint8) uint8 { return b&d | c&^d }, func(i int) int { return 5*i + 1 }, [4]uint8{5, 9, 14, 20}},
	{func(b, c, d uint8) uint8 { return b ^ c ^ d }, func(i int) int { return 3*i + 5 }, [4]uint8{4, 11, 16, 23}},
	{func(b, c, d uint8) uint8 { return c ^ (b | ^d) }, func(i int) int { return 7 * i }, [4]uint8{6, 10, 15, 21}},
}

// instructions are the two operations in which the kernels differ.
type instructions struct {
	addFunction func(round int, a, b, c, d vector) // adds the round's function of b, c and d to a
	rotate      func(a vector, bits uint8)
}

// avx2 implements the two operations with AVX2. It uses the state word b as late as possible,
// because b is the result of the previous step.
var avx2 = instructions{
	addFunction: func(round int, a, b, c, d vector) {
		switch round {
		case 0:
			build.VPXOR(c, d, temp)
			build.VPAND(b, temp, temp)
			build.VPXOR(d, temp, temp)
		case 1: // the two terms have no bit in common, so their OR is their sum
			build.VPANDN(c, d, temp)
			build.VPADDD(temp, a, a)
			build.VPAND(b, d, temp)
		case 2:
			build.VPXOR(c, d, temp)
			build.VPXOR(b, temp, temp)
		case 3:
			build.VPXOR(ones, d, temp)
			build.VPOR(b, temp, temp)
			build.VPXOR(c, temp, temp)
		}
		build.VPADDD(temp, a, a)
	},
	rotate: func(a vector, bits uint8) {
		build.VPSLLD(operand.U8(bits), a, temp)
		build.VPSRLD(operand.U8(32-bits), a, a)
		build.VPOR(temp, a, a)
	},
}

var avx512 = instructions{
	addFunction: func(round int, a, b, c, d vector) {
		// The immediate is a truth table. In its index, the destination is the highest bit, and
		// the first operand in Go's order is the lowest.
		const first, second, destination = 0xAA, 0xCC, 0xF0
		build.VMOVDQA(d, temp)
		build.VPTERNLOGD(operand.U8(rounds[round].function(second, first, destination)), c, b, temp)
		build.VPADDD(temp, a, a)
	},
	rotate: func(a vector, bits uint8) { build.VPROLD(operand.U8(bits), a, a) },
}

func main() {
	build.ConstraintExpr("!purego")
	sines := build.GLOBL("sines", build.RODATA|build.NOPTR)
	for i := range 64 {
		build.DATA(4*i, operand.U32(math.Abs(math.Sin(float64(i+1)))*(1<<32)))
	}
	kernel("blocksAVX2", avx2, sines)
	kernel("blocksAVX512", avx512, sines)
	build.Generate()
}

func kernel(name string, set instructions, sines operand.Mem) {
	build.TEXT(name, 0, "func(state *[4][8]uint32, data *[8]*byte, n int)")
	words := build.AllocLocal(16 * vectorBytes)
	state := operand.Mem{Base: build.Load(build.Param("state"), build.GP64())}
	pointers := operand.Mem{Base: build.Load(build.Param("data"), build.GP64())}
	n, offset := build.Load(build.Param("n"), build.GP64()), build.GP64()
	var data [lanes]operand.Mem
	for i := range data {
		data[i] = operand.Mem{Base: build.GP64(), Index: offset, Scale: 1}
		build.MOVQ(pointers.Offset(8*i), data[i].Base)
	}
	build.XORQ(offset, offset)
	a, b, c, d := reg.Y0, reg.Y1, reg.Y2, reg.Y3
	for i, v := range []vector{a, b, c, d} {
		build.VMOVDQU(state.Offset(i*vectorBytes), v)
	}
	build.VPCMPEQD(a, a, ones)

	build.Label("block")
	transpose(data, words)
	for i := range 64 {
		r := rounds[i/16]
		build.VPBROADCASTD(sines.Offset(4*i), sine)
		build.VPADDD(words.Offset(r.word(i)%16*vectorBytes), a, a)
		build.VPADDD(sine, a, a)
		set.addFunction(i/16, a, b, c, d)
		set.rotate(a, r.rotations[i%4])
		build.VPADDD(b, a, a)
		a, b, c, d = d, a, b, c
	}
	for i, v := range []vector{a, b, c, d} {
		build.VPADDD(state.Offset(i*vectorBytes), v, v)
		build.VMOVDQU(v, state.Offset(i*vectorBytes))
	}
	build.ADDQ(operand.U8(blockBytes), offset)
	build.CMPQ(offset, n)
	build.JB(operand.LabelRef("block"))
	build.VZEROUPPER()
	build.RET()
}

// transpose stores word j of the next block of all eight streams as the vector words[j].
func transpose(data [lanes]operand.Mem, words operand.Mem) {
	for j := 0; j < 16; j += 4 {
		for i := range rows { // load four words each of stream i and stream i+4
			build.VMOVDQU(data[i].Offset(4*j), rows[i].AsX())
			build.VINSERTI128(operand.U8(1), data[i+4].Offset(4*j), rows[i], rows[i])
		}
		for i := 0; i < 4; i += 2 {
			build.VPUNPCKLDQ(rows[i+1], rows[i], pairs[i])
			build.VPUNPCKHDQ(rows[i+1], rows[i], pairs[i+1])
		}
		for i := range 2 {
			low, high := rows[0], rows[1]
			build.VPUNPCKLQDQ(pairs[i+2], pairs[i], low)
			build.VPUNPCKHQDQ(pairs[i+2], pairs[i], high)
			build.VMOVDQU(low, words.Offset((j+2*i)*vectorBytes))
			build.VMOVDQU(high, words.Offset((j+2*i+1)*vectorBytes))
		}
	}
}
