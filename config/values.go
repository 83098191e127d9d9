package config

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// Values reads numbers out of settings, and collects what is wrong with them.
type Values struct {
	table *Table
	get   func(name string) string
	wrong []error
}

// Values returns a typed reader of the table's keys. get returns a key's text, or "" for its default.
func (t *Table) Values(get func(name string) string) *Values { return &Values{table: t, get: get} }

// Int64 returns a number, or 0 if the value is not a number.
func (v *Values) Int64(name string) int64 {
	text := v.get(name)
	if text == "" {
		k, _ := v.table.Lookup(name)
		text = *k.Default
	}
	n, err := ParseInt64(text)
	if err != nil {
		v.wrong = append(v.wrong, fmt.Errorf("%s: %w", name, err))
	}
	return n
}

// Duration returns a time that is given in a unit, the longest that there is where the number is too large.
func (v *Values) Duration(name string, unit time.Duration) time.Duration {
	return time.Duration(min(v.Int64(name), math.MaxInt64/int64(unit))) * unit
}

// Millis returns a time that is given in milliseconds.
func (v *Values) Millis(name string) time.Duration { return v.Duration(name, time.Millisecond) }

// Err returns what is wrong with the values that were read.
func (v *Values) Err() error { return errors.Join(v.wrong...) }
