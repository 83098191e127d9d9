package registry

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/registry/format"
)

// For generated schemas and for records that are partly damaged, a contract gives the verdict of fastavro, protobuf and jsonschema.
// CONTRACT_SCHEMAS is the number of schemas in each language.
func TestContractsAgreeWithPython(t *testing.T) {
	schemas := number(t, "CONTRACT_SCHEMAS", testrun.Size(100, 300))
	out, errOut, err := process.Run(30*time.Minute, python(t)[0], "-B", "drivers/python/verdicts.py", fmt.Sprint(testrun.Seed(t)), fmt.Sprint(schemas), "40")
	if err != nil {
		t.Fatalf("%v\n%s", err, errOut)
	}
	var validator validate.Validator
	verdicts := map[format.Type]map[bool]int{format.Avro: {}, format.Protobuf: {}, format.JSON: {}}
	for line := range strings.Lines(out) {
		var c struct {
			Language format.Type
			Schema   string
			Records  []struct {
				Value []byte
				Valid bool
			}
		}
		if err := json.Unmarshal([]byte(line), &c); err != nil {
			t.Fatal(err)
		}
		schema, err := validate.Compile(c.Language, c.Schema, nil)
		if err != nil {
			t.Errorf("%s: %v", c.Schema, err)
			continue
		}
		for _, r := range c.Records {
			found, err := validator.Validate(schema, validate.Value{Payload: r.Value}, validate.Limits{Bytes: 16 << 20, Steps: 1 << 24})
			if verdicts[c.Language][r.Valid]++; (found == nil && err == nil) != r.Valid {
				t.Errorf("%s %s\n%q is valid in Python: %v; here the violation is %v (%v)", c.Language, c.Schema, r.Value, r.Valid, found, err)
				break
			}
		}
	}
	for language, counts := range verdicts {
		t.Logf("%s: %d valid and %d invalid records", language, counts[true], counts[false])
		if min(counts[true], counts[false]) < schemas {
			t.Errorf("%s has too few records with each verdict", language)
		}
	}
}

// A contract accepts what Confluent's serializers write, with the id before the value or in a header, at once after they have registered it.
func TestContractsWithConfluentsSerializers(t *testing.T) {
	broker, url := upWithBroker(t)
	out, errOut, err := process.Run(5*time.Minute, python(t)[0], "-B", "drivers/python/contracts.py", broker, url)
	var want strings.Builder
	for _, topic := range []string{"avro", "protobuf", "json"} {
		for _, place := range []string{"prefix", "header"} {
			fmt.Fprintf(&want, "%s %s stored\n%[1]s %[2]s-truncated INVALID_RECORD\n", topic, place)
		}
		plain := "INVALID_RECORD"
		if topic == "json" {
			plain = "stored"
		}
		fmt.Fprintf(&want, "%s plain %s\n%[1]s tombstone stored\n", topic, plain)
	}
	if err != nil || out != want.String() {
		t.Errorf("%v\n%s\ngot:\n%s\nwant:\n%s", err, errOut, out, &want)
	}
}
