package convert

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
)

// valueSteps is the work for one value, in addition to the bytes that it copies.
const valueSteps = 64

// brief truncates the path of a value that errors name, since each inner value copies it.
func brief(where string) string {
	const limit = 1000
	return where[:min(len(where), limit)]
}

// meter counts the memory and the work that one key, value, header or schema takes.
type meter struct{ work.Account }

// newMeter returns the meter for so many bytes of input. A converter has no context; it waits until another record is done.
func newMeter(size int) meter { return meter{footprint.Account(context.Background(), size)} }

// take charges memory before it is allocated.
func (m *meter) take(bytes int) error {
	if m.Take(bytes) {
		return nil
	}
	return m.Err()
}

// step charges work, as the bytes that it copies.
func (m *meter) step(steps int) error {
	if m.Step(steps) {
		return nil
	}
	return m.Err()
}

// embed charges the use of a schema within another one, which copies its text. So a type that is used twice at each level ends the parse.
func (m *meter) embed(s *connect.Schema, err error) (*connect.Schema, error) {
	if err != nil || s == nil {
		return s, err
	}
	return s, m.take(len(s.JSON()))
}

// close returns the memory to the process. If the account is exhausted, that replaces the error.
func (m *meter) close(err *error) {
	if m.Err() != nil {
		*err = fmt.Errorf("the record costs too much: %w", m.Err())
	}
	m.Reset()
}

// parseLazily is [connect.ParseJSON]. It refuses a text that would exceed the limit when a transform or a sink looks inside.
func (m *meter) parseLazily(text []byte) (connect.Datum, error) {
	const largestGrowth = 64
	if int64(len(text))*largestGrowth > m.Bytes {
		if size := footprint.JSON(text); int64(size) > m.Bytes {
			return connect.Datum{}, m.take(size)
		}
	}
	v, err := connect.ParseJSON(text)
	return connect.Datum{Value: v}, err
}

// parse is [connect.ParseJSONExact].
func (m *meter) parse(text []byte) (connect.Value, error) {
	if err := m.take(footprint.JSON(text)); err != nil {
		return connect.Value{}, err
	}
	return connect.ParseJSONExact(text)
}
