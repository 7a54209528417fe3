package main

import (
	"math"
	"math/big"

	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// This file has the block function of FIPS 180-4, section 6.2.2, with AVX-512VL. That has enough
// registers for the state and the latest 16 words of the message schedule.

var schedule = [16]vector{
	reg.Y16, reg.Y17, reg.Y18, reg.Y19, reg.Y20, reg.Y21, reg.Y22, reg.Y23,
	reg.Y24, reg.Y25, reg.Y26, reg.Y27, reg.Y28, reg.Y29, reg.Y30, reg.Y31,
}

func sha256Kernel() {
	constants := roundConstants()
	byteSwap := build.GLOBL("byteSwap", build.RODATA|build.NOPTR)
	for i := range lanes {
		build.DATA(4*i, operand.U32(0x00010203+0x04040404*(i%4)))
	}
	build.TEXT("blocksSHA256", build.NOSPLIT, "func(state *[8][8]uint32, data *[8]*byte, n int)")
	v := []vector{reg.Y0, reg.Y1, reg.Y2, reg.Y3, reg.Y4, reg.Y5, reg.Y6, reg.Y7}
	args := begin(v)
	table := operand.Mem{Base: build.GP64()}
	build.LEAQ(constants, table.Base)

	build.Label("block")
	args.transpose(func(j int, word vector) { build.VPSHUFB(byteSwap, word, schedule[j]) })
	for t := range 64 {
		w := func(ahead int) vector { return schedule[(t+ahead)%16] }
		a, b, c, d := v[0], v[1], v[2], v[3]
		e, f, g, h := v[4], v[5], v[6], v[7]
		build.VPADDD_BCST(table.Offset(4*t), h, h)
		build.VPADDD(w(0), h, h)
		addLogic(destination&second|^uint8(destination)&first, e, f, g, h) // Ch
		addSigma(e, h, 6, 11, build.VPRORD, 25)
		build.VPADDD(h, d, d)
		addLogic(destination&second|destination&first|second&first, a, b, c, h) // Maj
		addSigma(a, h, 2, 13, build.VPRORD, 22)
		if t+16 < 64 { // word t is no longer needed, and becomes word t+16
			addSigma(w(1), w(0), 7, 18, build.VPSRLD, 3)
			build.VPADDD(w(9), w(0), w(0))
			addSigma(w(14), w(0), 17, 19, build.VPSRLD, 10)
		}
		v = []vector{h, a, b, c, d, e, f, g}
	}
	args.endBlock(v)
}

// roundConstants are the first 32 bits of the fractional parts of the cube roots of the primes.
func roundConstants() operand.Mem {
	table := build.GLOBL("cubeRoots", build.RODATA|build.NOPTR)
	for n, count := int64(2), 0; count < 64; n++ {
		if big.NewInt(n).ProbablyPrime(0) {
			_, fraction := math.Modf(math.Cbrt(float64(n)))
			build.DATA(4*count, operand.U32(fraction*(1<<32)))
			count++
		}
	}
	return table
}

// addLogic adds a function of x, y and z, given by its truth table, to sum.
func addLogic(truth uint8, x, y, z, sum vector) {
	build.VMOVDQA(x, rows[3])
	build.VPTERNLOGD(operand.U8(truth), z, y, rows[3])
	build.VPADDD(rows[3], sum, sum)
}

// addSigma adds the XOR of two rotations of x, and of a third rotation or shift, to sum.
func addSigma(x, sum vector, rotate1, rotate2 uint8, third func(...operand.Op), bits uint8) {
	build.VPRORD(operand.U8(rotate1), x, rows[0])
	build.VPRORD(operand.U8(rotate2), x, rows[1])
	third(operand.U8(bits), x, rows[2])
	build.VPTERNLOGD(operand.U8(first^second^destination), rows[2], rows[1], rows[0])
	build.VPADDD(rows[0], sum, sum)
}
