package avrojson

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/work"
)

// stored encodes a text in one form of JSON, and returns Avro's JSON of the record, which names the branch of each union.
func stored(t *testing.T, schema, text string, in input) string {
	s := schemaOf(t, schema)
	parsed := s.schema
	record, err := s.encodeWith(in, nil, []byte(text), new(work.Account))
	var v any
	if err == nil {
		_, err = parsed.Decode(record, &v, avro.TaggedUnions())
	}
	if err == nil {
		record, err = parsed.EncodeJSON(v, avro.TaggedUnions())
	}
	if err != nil {
		return err.Error()
	}
	return string(record)
}

func TestANumberGoesToTheFirstBranchThatHoldsIt(t *testing.T) {
	const all = `["null", "int", "long", "float", "double", "string"]`
	for _, c := range []struct{ union, number, branch string }{
		{all, `7`, "int"},
		{all, `2147483648`, "long"},
		{all, `0.5`, "float"},
		{all, `-0.0`, "float"},
		{all, `0.1`, "double"},
		{all, `1234567.89`, "double"},
		{all, `52.520008123`, "double"},
		{all, `1e40`, "double"},
		{`["null", "double", "long"]`, `9007199254740992`, "double"},
		{`["null", "double", "long"]`, `9007199254740993`, "long"},
		{`["null", "double", "long"]`, `1152921504606847000`, "long"},
		{`["float", "int"]`, `16777217`, "int"},
		{`["float", "long"]`, `3000000000000`, "long"},
		{`["int", "float"]`, `0.1`, "float"},
		{`["float", ` + money + `]`, `1234567.89`, "bytes"},
		{`[` + money + `, "double"]`, `19.90`, "bytes"},
		{`[` + money + `, "double"]`, `0.001`, "double"},
		{`[` + money + `, "long"]`, `123456789`, "long"},
	} {
		for _, in := range []input{readable, tableRow, avroJSON} {
			if got := stored(t, c.union, c.number, in); !strings.HasPrefix(got, `{"`+c.branch+`":`) {
				t.Errorf("%s of %s in the form %d is stored as %s; want the branch %s", c.number, c.union, in, got, c.branch)
			}
		}
	}
}

func TestAvrosJSONRoundsButInventsNoValue(t *testing.T) {
	for _, c := range []struct{ schema, text, want string }{
		{`"float"`, `16777217`, `1.6777216e+07`},
		{`["float", "double"]`, `0.123456789012345678901`, `{"double":0.12345678901234568}`},
		{`"float"`, `1e40`, `is too large for a float`},
		{record(`"double"`), `{"f":null}`, `f: a double cannot be null`},
		{`{"type": "array", "items": ["null", "double"]}`, `[null,"NaN"]`, `[null,{"double":"NaN"}]`},
	} {
		if got := stored(t, c.schema, c.text, avroJSON); !strings.Contains(got, c.want) {
			t.Errorf("%s of %s is stored as %s; want %s", c.text, c.schema, got, c.want)
		}
	}
}

func TestARowHasNoNumberForADateInAUnion(t *testing.T) {
	for union, want := range map[string]string{`[` + date + `, "long"]`: `{"long":20261224}`, `[` + date + `, "string"]`: "the field is a date"} {
		if got := stored(t, union, `20261224`, tableRow); !strings.Contains(got, want) {
			t.Errorf("%s gives %s; want %s", union, got, want)
		}
	}
}

func TestEveryPrintedFloatIsAccepted(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range 2000 {
		for bits, f := range map[int]float64{32: float64(math.Float32frombits(random.Uint32())), 64: math.Float64frombits(random.Uint64())} {
			if math.IsNaN(f) || math.IsInf(f, 0) {
				continue
			}
			for _, number := range []string{string(appendFloat(nil, f, bits)), strconv.FormatFloat(f, 'g', -1, 64), fmt.Sprintf("%.17g", f)} {
				if err := CheckFloat(number, bits); err != nil {
					t.Error(err)
				}
			}
		}
	}
}
