package command

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// DurationFlag adds a flag for a duration. Unlike pflag's own, it accepts days, weeks and years.
func DurationFlag(flags *pflag.FlagSet, to *time.Duration, name string, byDefault time.Duration, usage string) {
	*to = byDefault
	flags.Var(DurationValue{to}, name, usage)
}

// DurationValue is the pflag.Value of a duration.
type DurationValue struct{ To *time.Duration }

// Type implements pflag.Value.
func (v DurationValue) Type() string { return "duration" }

// String implements pflag.Value. The help leaves out a default of "0".
func (v DurationValue) String() string {
	switch d := *v.To; {
	case d == 0:
		return "0"
	case d%amount.Day == 0:
		return fmt.Sprintf("%dd", d/amount.Day)
	}
	return v.To.String()
}

// Set implements pflag.Value.
func (v DurationValue) Set(text string) error {
	d, ok := amount.ParseDuration(text)
	if !ok {
		return errors.New("invalid duration or missing unit; write, for example, 30s, 5m, 12h or 7d")
	}
	*v.To = d
	return nil
}
