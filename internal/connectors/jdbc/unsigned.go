package jdbc

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// WritesUnsigned implements task.UnsignedWriter.
func (*sink) WritesUnsigned() {}

// checkUnsigned fails the task for a uint64 from 2^63 on that its column cannot hold. Half of all random ids are that large, so
// errors.tolerance=all would lose their records.
func (f *field) checkUnsigned(c *columnType) error {
	if !isUnsigned(f.value) || c.family == decimalNumber || c.holdsText() ||
		c.declared == "bigint" && strings.Contains(c.declaration, "unsigned") {
		return nil
	}
	return errorf(fatal, "the value is a uint64 of 2^63 or more, which a column of the type %s cannot hold; make it a DECIMAL(20), "+
		"or set value.converter.uint64.as.signed=true to get the negative number with the same bits", c.declared)
}

func isUnsigned(v connect.Value) bool {
	_, is := v.Unsigned()
	return is || slices.ContainsFunc(v.Items(), isUnsigned)
}
