package finding

import (
	"sync"
	"time"
)

// haste has the divisor of each Code that is hastened, as an int.
var haste sync.Map

// Hasten divides the delay, Linger and EventRetention of a code in the whole process, until undo is called. It is for tests that cannot
// run under a false clock.
func Hasten(code Code, by int) (undo func()) {
	haste.Store(code, by)
	return func() { haste.Delete(code) }
}

// hastened returns one of the code's times as it holds now.
func (c Code) hastened(d time.Duration) time.Duration {
	if by, ok := haste.Load(c); ok {
		return d / time.Duration(by.(int))
	}
	return d
}
