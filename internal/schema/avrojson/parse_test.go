package avrojson

import (
	"strings"
	"testing"
)

func TestADecimalWithAQuotedNumberIsNamed(t *testing.T) {
	for attributes, want := range map[string]string{
		`"precision":"10","scale":2`: `the decimal of price has the precision "10"`,
		`"precision":10,"scale":"2"`: `the decimal of price has the scale "2"`,
		`"precision":1,"scale":2`:    "scale 2 exceeds precision 1",
	} {
		_, err := Parse(`{"type":"record","name":"R","fields":[{"name":"price","type":["null",{"type":"bytes","logicalType":"decimal",` +
			attributes + `}]}]}`)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", attributes, err)
		}
	}
}
