// Package partial has the error of a change that was applied in part.
package partial

import "fmt"

// Error says which part of a change was applied before the rest failed.
type Error struct {
	Applied string // a clause, such as "2 of 3 ACLs were created"
	Err     error
}

func (e *Error) Error() string { return fmt.Sprintf("%s, but the rest failed: %v", e.Applied, e.Err) }

func (e *Error) Unwrap() error { return e.Err }

// After returns the error of a change of which the part that the clause describes was applied. It returns nil if err is nil.
func After(err error, clause string, args ...any) error {
	if err == nil {
		return nil
	}
	return &Error{fmt.Sprintf(clause, args...), err}
}
