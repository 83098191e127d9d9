package example

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/registry/format"
)

func TestAnExampleFollowsEachFormOfAReference(t *testing.T) {
	check := func(schema format.Parsed, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Of(schema, "", time.Time{}); got != `{"a":"X","b":"X"}` {
			t.Error(got, err)
		}
	}
	check(jsonschema.Parse(`{"definitions":{"Of<a/b>":{"anyOf":[{"const":"X"}]}},"properties":{
		"a":{"$ref":"#/definitions/Of%3Ca~1b%3E"},"b":{"$ref":"#/definitions/Of%3Ca~1b%3E/anyOf/0"}}}`, nil))
	check(avro.Parse(`{"type":"record","name":"shop.R","fields":[
		{"name":"a","type":{"type":"enum","name":"E","namespace":"","symbols":["X"]}},{"name":"b","type":"E"}]}`, nil, avro.Options{}))
}
