package sql

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

func TestExactNumbersAmongFloatsKeepTheirDigits(t *testing.T) {
	for text, double := range map[string]bool{
		"0": true, "-12.50": true, "999999999999999": true, "0.30000000000000004": true, "100.0000000000000000": true,
		"0.000000000000000000": true, "9007199254740993": false, "0.12345678901234567891": false, "123456789012345.678": false,
		"100000000000000000000000": false,
	} {
		var c columnType
		c.observe(plan.Decimal, text)
		c.observe(plan.Float, "0.5")
		c.observe(plan.Int, "1")
		if got, _ := c.settle(); (got == connect.Float64Schema) != double {
			t.Errorf("%s: %v", text, got)
		}
	}
}
