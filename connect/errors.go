package connect

import "errors"

// The classes of errors, for errors.Is.
var (
	ErrRetriable = errors.New("a retry may help")
	ErrPoison    = errors.New("the record cannot be handled")
	ErrFatal     = errors.New("the task cannot continue with its settings")
)

type classed struct{ err, class error }

func (e *classed) Error() string   { return e.err.Error() }
func (e *classed) Unwrap() []error { return []error{e.err, e.class} }

// Retry marks an error as temporary: the worker makes the same call again, with the same input, after a back-off.
func Retry(err error) error { return mark(err, ErrRetriable) }

// Poison marks an error as that of one record: errors.tolerance decides whether the record is left out or the task fails.
func Poison(err error) error { return mark(err, ErrPoison) }

// Fatal marks an error of a converter or a transform as one that fails the task whatever errors.tolerance says. It is for a record that is
// valid, and that the task can handle once a setting has changed.
func Fatal(err error) error { return mark(err, ErrFatal) }

func mark(err, class error) error {
	if err == nil {
		return nil
	}
	return &classed{err, class}
}
