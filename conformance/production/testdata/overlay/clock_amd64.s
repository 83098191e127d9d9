#include "textflag.h"

TEXT ·redirectClockGettime(SB),NOSPLIT,$0
	MOVQ	runtime·vdsoClockgettimeSym(SB), AX
	MOVQ	AX, ·realClockGettime(SB)
	LEAQ	clockGettime<>(SB), AX
	MOVQ	AX, runtime·vdsoClockgettimeSym(SB)
	RET

// clockGettime has C's calling convention: DI is the clock (0 wall, 1 monotonic), and SI points to a timespec.
TEXT clockGettime<>(SB),NOSPLIT|NOFRAME,$0
	PUSHQ	DI
	PUSHQ	SI
	PUSHQ	SI // aligns the stack
	MOVQ	·realClockGettime(SB), AX
	CALL	AX
	POPQ	SI
	POPQ	SI
	POPQ	DI
	MOVQ	·clock(SB), CX
	MOVQ	(CX)(DI*8), DX
	LEAQ	·ignoredSeconds(SB), CX
	SUBQ	(CX)(DI*8), DX
	ADDQ	DX, (SI)
	RET
