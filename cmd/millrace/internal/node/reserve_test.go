//go:build unix

package node

import (
	"runtime/debug"
	"testing"
)

func TestReservedMemoryRaisesTheLimit(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	const budget, buffers = 64 << 20, 160 << 20
	defer LimitMemory(budget)()
	release := ReserveMemory(buffers)
	keepMemory(budget, buffers)
	with := debug.SetMemoryLimit(-1)
	release()
	keepMemory(budget, 0)
	if without := debug.SetMemoryLimit(-1); with != without+buffers {
		t.Errorf("the limit is %d with full buffers, and %d without them", with, without)
	}
}
