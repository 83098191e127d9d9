package restproxy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

func compareDecoders[T any](t *testing.T, text []byte) {
	t.Helper()
	var got, want T
	err, refusal := decodeJSON(text, &got), decodeWithReasons(text, &want)
	if refusal == nil && err != nil && avrojson.HasHalfPair(text) {
		return
	}
	if fmt.Sprint(err) != fmt.Sprint(refusal) || err == nil && !reflect.DeepEqual(got, want) {
		t.Fatalf("%s is %+v, %v; want %+v, %v", text, got, err, want, refusal)
	}
}

func TestOnePassReadsRequestsAsADecoderDoes(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range 3000 {
		tail := []string{"", "", " \n", "{}", "x"}[dice.IntN(5)]
		compareDecoders[produceRequest](t, samples.AlterJSON(dice,
			[]byte(`{"Value_Schema_ID":1,"key_schema":"s","records":[{"partition":1,"key":"k","value":{"a": 1}},{"VALUE":null}]}`+tail)))
		compareDecoders[recordV3](t, samples.AlterJSON(dice, []byte(`{"partition_id":1,"timestamp":"2026-01-02T03:04:05Z","originalSize":1,`+
			`"headers":[{"name":"n","value":"dg=="}],"key":{"type":"json","data":1},"value":{"schema_id":2,"data":"d"}}`+tail)))
	}
}

func TestJSONIsStoredWithoutWhiteSpace(t *testing.T) {
	for _, data := range []string{`1.50`, `"a b"`, `{"a b":"\" ","c":"\u00e9 <"}`, `{"a":"\\", "b":1}`, `["\"",	1]`, "[1,\r\n2]", `{"" :{}}`} {
		var want bytes.Buffer
		if err := json.Compact(&want, []byte(data)); err != nil {
			t.Fatal(err)
		}
		if got, err := plainJSON.encode([]byte(data)); string(got) != want.String() || err != nil {
			t.Errorf("%s is stored as %s, %v", data, got, err)
		}
	}
}
