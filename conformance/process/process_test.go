package process

import "testing"

func TestAnUnboundPortIsNotReturnedAgain(t *testing.T) {
	before := lastPort.Load()
	first := FreeAddr(t)
	lastPort.Store(before) // as in another process that has drawn the same start
	if second := FreeAddr(t); second == first {
		t.Errorf("%s was returned twice", first)
	}
}
