package main

import (
	"math"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// This file has the block function of RFC 1321. Both kernels come from one description, and differ
// only in the instructions for the round function and the rotation.

var temp, sine, ones = reg.Y4, reg.Y5, reg.Y6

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
		build.VMOVDQA(d, temp)
		build.VPTERNLOGD(operand.U8(rounds[round].function(second, first, destination)), c, b, temp)
		build.VPADDD(temp, a, a)
	},
	rotate: func(a vector, bits uint8) { build.VPROLD(operand.U8(bits), a, a) },
}

func md5Kernels() {
	sines := build.GLOBL("sines", build.RODATA|build.NOPTR)
	for i := range 64 {
		build.DATA(4*i, operand.U32(math.Abs(math.Sin(float64(i+1)))*(1<<32)))
	}
	md5Kernel("blocksAVX2", avx2, sines)
	md5Kernel("blocksAVX512", avx512, sines)
}

func md5Kernel(name string, set instructions, sines operand.Mem) {
	build.TEXT(name, 0, "func(state *[4][8]uint32, data *[8]*byte, n int)")
	words := build.AllocLocal(16 * vectorBytes)
	a, b, c, d := reg.Y0, reg.Y1, reg.Y2, reg.Y3
	args := begin([]vector{a, b, c, d})
	build.VPCMPEQD(a, a, ones)

	build.Label("block")
	args.transpose(func(j int, word vector) { build.VMOVDQU(word, words.Offset(j*vectorBytes)) })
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
	args.endBlock([]vector{a, b, c, d})
}
