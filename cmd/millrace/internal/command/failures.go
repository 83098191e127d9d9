package command

import (
	"errors"
	"fmt"
)

// Failures collects the errors of a command that continues after each one.
type Failures []error

func (f *Failures) Add(format string, args ...any) { *f = append(*f, fmt.Errorf(format, args...)) }

// Error returns one error of one sentence for each failure, and nil when there was none.
func (f Failures) Error() error { return errors.Join(f...) }
