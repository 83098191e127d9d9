package registry_test

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestARegistrationDoesNotPrintTheEarlierVersions(t *testing.T) {
	i := start(t, kafkatest.Start(t), nil)
	for language, schema := range map[string]string{
		"AVRO":     `{"type":"record","name":"R","fields":[` + numbered(100, `{"name":"fN","type":"string"}`, ",") + `],"doc":"%d"}`,
		"PROTOBUF": `syntax = "proto3"; message R {` + numbered(100, "string fN = N;", "") + ` reserved 10%d; }`,
		"JSON":     `{"properties":{` + numbered(100, `"fN":{"type":"string"}`, ",") + `},"title":"%d"}`,
	} {
		var allocated []int64
		for version := range 60 {
			body := fmt.Sprintf(`{"schemaType":%q,"schema":%q}`, language, fmt.Sprintf(schema, version+10))
			allocated = append(allocated, testrun.Allocated(func() {
				if status, answer := i.do(t, "POST", "/subjects/"+language+"/versions", body); status != 200 {
					t.Fatal(answer)
				}
			}))
		}
		if early, late := min(allocated[3], allocated[4], allocated[5]), min(allocated[57], allocated[58], allocated[59]); late > early*3/2 {
			t.Errorf("%s: version 5 allocates %d bytes, and version 60 allocates %d", language, early, late)
		}
	}
}

func TestALookupFollowsAReferenceThatHasChanged(t *testing.T) {
	i := start(t, kafkatest.Start(t), nil)
	send := func(method, path, body string, want int) {
		t.Helper()
		if status, answer := i.do(t, method, path, body); status != want {
			t.Fatalf("%s %s %s: %d %s", method, path, body, status, answer)
		}
	}
	colour := func(symbols string) string { return `{"type":"enum","name":"Colour","symbols":[` + symbols + `]}` }
	paint := func(colour string) string {
		return `{"type":"record","name":"Paint","fields":[{"name":"c","type":` + colour + `}]}`
	}
	schema := func(text string) string { return fmt.Sprintf(`{"schema":%q}`, text) }
	send("PUT", "/mode", `{"mode":"IMPORT"}`, 200) // an import keeps a reference to the latest version as it is
	send("POST", "/subjects/colour/versions", fmt.Sprintf(`{"id":1,"version":1,"schema":%q}`, colour(`"RED"`)), 200)
	send("POST", "/subjects/paint/versions",
		fmt.Sprintf(`{"id":2,"version":1,"schema":%q,"references":[{"name":"Colour","subject":"colour","version":-1}]}`, paint(`"Colour"`)), 200)
	send("POST", "/subjects/paint", schema(paint(colour(`"RED"`))), 200)
	send("POST", "/subjects/colour/versions", fmt.Sprintf(`{"id":3,"version":2,"schema":%q}`, colour(`"RED","BLUE"`)), 200)
	send("POST", "/subjects/paint", schema(paint(colour(`"RED","BLUE"`))), 200)
	send("POST", "/subjects/paint", schema(paint(colour(`"RED"`))), 404)
}
