// MD5 (RFC 1321) of eight inputs at once. Each register has one word of the state or of a block, for all lanes.
// Y0 to Y3 are the state, Y4 to Y7 its value before the block, and the stack has the block's sixteen words.

// LOAD puts 16 bytes of two lanes into the halves of a register.
#define LOAD(at, low, high, x, y) \
	VMOVDQU     at(low)(BX*1), x; \
	VINSERTI128 $1, at(high)(BX*1), y, y

// FOUR_WORDS transposes 16 bytes of each lane into four words on the stack.
#define FOUR_WORDS(at) \
	LOAD(at, R8, R12, X8, Y8);    \
	LOAD(at, R9, R13, X9, Y9);    \
	LOAD(at, R10, SI, X10, Y10);  \
	LOAD(at, R11, DI, X11, Y11);  \
	VPUNPCKLDQ  Y9, Y8, Y12;      \
	VPUNPCKHDQ  Y9, Y8, Y13;      \
	VPUNPCKLDQ  Y11, Y10, Y8;     \
	VPUNPCKHDQ  Y11, Y10, Y9;     \
	VPUNPCKLQDQ Y8, Y12, Y10;     \
	VPUNPCKHQDQ Y8, Y12, Y11;     \
	VPUNPCKLQDQ Y9, Y13, Y12;     \
	VPUNPCKHQDQ Y9, Y13, Y13;     \
	VMOVDQU     Y10, (8*at)(SP);    \
	VMOVDQU     Y11, (8*at+32)(SP); \
	VMOVDQU     Y12, (8*at+64)(SP); \
	VMOVDQU     Y13, (8*at+96)(SP)

// STEP is a = b + (a + mix(b, c, d) + word + sine) <<< shift. Each mix leaves its result in Y8.
#define STEP(mix, a, b, c, d, step, word, shift) \
	VPBROADCASTD (4*(step))(DX), Y9;    \
	VPADDD       (32*word)(SP), Y9, Y9; \
	VPADDD       Y9, a, a;              \
	mix(b, c, d);                       \
	VPADDD       Y8, a, a;              \
	ROTATE(a, shift);                   \
	VPADDD       b, a, a

#define FOUR_STEPS(mix, first, w0, w1, w2, w3, s0, s1, s2, s3) \
	STEP(mix, Y0, Y1, Y2, Y3, first, w0, s0);   \
	STEP(mix, Y3, Y0, Y1, Y2, first+1, w1, s1); \
	STEP(mix, Y2, Y3, Y0, Y1, first+2, w2, s2); \
	STEP(mix, Y1, Y2, Y3, Y0, first+3, w3, s3)

// PASS is the body of both functions. They have loaded the state's address into AX, the inputs' into BX, and the length into CX.
#define PASS \
	LEAQ     ·sines(SB), DX; \
	MOVQ     0(BX), R8;      \
	MOVQ     8(BX), R9;      \
	MOVQ     16(BX), R10;    \
	MOVQ     24(BX), R11;    \
	MOVQ     32(BX), R12;    \
	MOVQ     40(BX), R13;    \
	MOVQ     48(BX), SI;     \
	MOVQ     56(BX), DI;     \
	XORQ     BX, BX;         \
	VMOVDQU  0(AX), Y0;      \
	VMOVDQU  32(AX), Y1;     \
	VMOVDQU  64(AX), Y2;     \
	VMOVDQU  96(AX), Y3;     \
	VPCMPEQD Y14, Y14, Y14;  \
block:                       \
	FOUR_WORDS(0);           \
	FOUR_WORDS(16);          \
	FOUR_WORDS(32);          \
	FOUR_WORDS(48);          \
	VMOVDQA  Y0, Y4;         \
	VMOVDQA  Y1, Y5;         \
	VMOVDQA  Y2, Y6;         \
	VMOVDQA  Y3, Y7;         \
	FOUR_STEPS(MIX_F, 0, 0, 1, 2, 3, 7, 12, 17, 22);      \
	FOUR_STEPS(MIX_F, 4, 4, 5, 6, 7, 7, 12, 17, 22);      \
	FOUR_STEPS(MIX_F, 8, 8, 9, 10, 11, 7, 12, 17, 22);    \
	FOUR_STEPS(MIX_F, 12, 12, 13, 14, 15, 7, 12, 17, 22); \
	FOUR_STEPS(MIX_G, 16, 1, 6, 11, 0, 5, 9, 14, 20);     \
	FOUR_STEPS(MIX_G, 20, 5, 10, 15, 4, 5, 9, 14, 20);    \
	FOUR_STEPS(MIX_G, 24, 9, 14, 3, 8, 5, 9, 14, 20);     \
	FOUR_STEPS(MIX_G, 28, 13, 2, 7, 12, 5, 9, 14, 20);    \
	FOUR_STEPS(MIX_H, 32, 5, 8, 11, 14, 4, 11, 16, 23);   \
	FOUR_STEPS(MIX_H, 36, 1, 4, 7, 10, 4, 11, 16, 23);    \
	FOUR_STEPS(MIX_H, 40, 13, 0, 3, 6, 4, 11, 16, 23);    \
	FOUR_STEPS(MIX_H, 44, 9, 12, 15, 2, 4, 11, 16, 23);   \
	FOUR_STEPS(MIX_I, 48, 0, 7, 14, 5, 6, 10, 15, 21);    \
	FOUR_STEPS(MIX_I, 52, 12, 3, 10, 1, 6, 10, 15, 21);   \
	FOUR_STEPS(MIX_I, 56, 8, 15, 6, 13, 6, 10, 15, 21);   \
	FOUR_STEPS(MIX_I, 60, 4, 11, 2, 9, 6, 10, 15, 21);    \
	VPADDD   Y4, Y0, Y0;     \
	VPADDD   Y5, Y1, Y1;     \
	VPADDD   Y6, Y2, Y2;     \
	VPADDD   Y7, Y3, Y3;     \
	ADDQ     $64, BX;        \
	CMPQ     BX, CX;         \
	JB       block;          \
	VMOVDQU  Y0, 0(AX);      \
	VMOVDQU  Y1, 32(AX);     \
	VMOVDQU  Y2, 64(AX);     \
	VMOVDQU  Y3, 96(AX);     \
	VZEROUPPER

// Each mix uses b as late as it can, since the step before is still computing that. Y14 is all ones.
#define MIX_F(b, c, d) VPXOR c, d, Y8; VPAND b, Y8, Y8; VPXOR d, Y8, Y8
#define MIX_G(b, c, d) VPANDN c, d, Y9; VPAND b, d, Y8; VPOR Y9, Y8, Y8
#define MIX_H(b, c, d) VPXOR c, d, Y8; VPXOR b, Y8, Y8
#define MIX_I(b, c, d) VPXOR Y14, d, Y8; VPOR b, Y8, Y8; VPXOR c, Y8, Y8
#define ROTATE(a, shift) VPSRLD $(32-shift), a, Y9; VPSLLD $shift, a, a; VPOR Y9, a, a

// func passAVX2(s *states, inputs *[laneCount]*byte, length int)
TEXT ·passAVX2(SB), 0, $512-24
	MOVQ s+0(FP), AX
	MOVQ inputs+8(FP), BX
	MOVQ length+16(FP), CX
	PASS
	RET

#undef MIX_F
#undef MIX_G
#undef MIX_H
#undef MIX_I
#undef ROTATE

// The constants are truth tables, whose rows are numbered by the bits of d, b and c.
#define MIX_F(b, c, d) VMOVDQA d, Y8; VPTERNLOGD $0xb8, c, b, Y8
#define MIX_G(b, c, d) VMOVDQA d, Y8; VPTERNLOGD $0xca, c, b, Y8
#define MIX_H(b, c, d) VMOVDQA d, Y8; VPTERNLOGD $0x96, c, b, Y8
#define MIX_I(b, c, d) VMOVDQA d, Y8; VPTERNLOGD $0x65, c, b, Y8
#define ROTATE(a, shift) VPROLD $shift, a, a

// func passAVX512(s *states, inputs *[laneCount]*byte, length int)
TEXT ·passAVX512(SB), 0, $512-24
	MOVQ s+0(FP), AX
	MOVQ inputs+8(FP), BX
	MOVQ length+16(FP), CX
	PASS
	RET
