package registry

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// reference is the URL of the reference registry.
func reference(t *testing.T) string {
	url := testrun.NeedsVariable(t, "REFERENCE_REGISTRY")
	return strings.TrimSuffix(url, "/")
}

// answer is what a registry says.
type answer struct {
	status int
	code   float64 // the error_code
	body   any
}

func tell(t *testing.T, base, method, path, body string) answer {
	t.Helper()
	request, err := http.NewRequest(method, base+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	client := http.Client{Timeout: time.Minute}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	a := answer{status: response.StatusCode}
	json.Unmarshal(text, &a.body)
	if object, ok := a.body.(map[string]any); ok {
		a.code, _ = object["error_code"].(float64)
	}
	return a
}

// newer are the fields that Confluent's registry has added since the version whose API the reference speaks.
var newer = []string{"guid", "schemaType", "subject", "version", "id", "schema", "references", "metadata", "ruleSet", "maxId", "deleted"}

// shape reports how an answer of ours lacks something of the reference's: a field, or a value of another type.
func shape(path string, ours, theirs any) string {
	switch theirs := theirs.(type) {
	case map[string]any:
		object, ok := ours.(map[string]any)
		if !ok {
			return path + " is no object"
		}
		for key, value := range theirs {
			if _, found := object[key]; !found {
				return path + "." + key + " is missing"
			}
			if wrong := shape(path+"."+key, object[key], value); wrong != "" {
				return wrong
			}
		}
		for key := range object {
			if _, found := theirs[key]; !found && !slices.Contains(newer, key) {
				return path + "." + key + " is ours alone"
			}
		}
	case []any:
		list, ok := ours.([]any)
		if !ok || len(list) != len(theirs) {
			return fmt.Sprintf("%s has %v, not %v", path, ours, theirs)
		}
		for i := range theirs {
			if wrong := shape(fmt.Sprintf("%s[%d]", path, i), list[i], theirs[i]); wrong != "" {
				return wrong
			}
		}
	default:
		if fmt.Sprintf("%T", ours) != fmt.Sprintf("%T", theirs) {
			return fmt.Sprintf("%s is %v, not %v", path, ours, theirs)
		}
	}
	return ""
}

// known are the differences that are meant, with the reason: where the reference is not like Confluent's registry, ours is.
// Each must be met.
var known = map[string]string{
	"GET /subjects/S: status 405, code 405; the reference has 405, 0":                                    "the reference says no code for a method that a path hasn't",
	"POST /subjects/S/versions: status 409, code 40901; the reference has 409, 409":                      "Confluent's code for incompatible schemas",
	"POST /subjects/P/versions: status 409, code 40901; the reference has 409, 409":                      "Confluent's code for incompatible schemas",
	"POST /subjects/J/versions: status 409, code 40901; the reference has 409, 409":                      "Confluent's code for incompatible schemas",
	"POST /subjects/S/versions: status 400, code 400; the reference has 400, 0":                          "the reference says no code for a body that is no JSON",
	"POST /subjects/S/versions: status 200, code 0; the reference has 500, 0":                            "a request without a schema means the latest one, to which it adds metadata",
	"GET /subjects/S/versions/0: status 422, code 42202; the reference has 404, 40402":                   "Confluent's code for what is no version",
	"GET /subjects/S/versions/x: status 422, code 42202; the reference has 404, 40402":                   "Confluent's code for what is no version",
	"POST /compatibility/subjects/S/versions/latest?verbose=true: .messages is ours alone":               "verbose answers have messages, also none",
	"GET /config/S: status 404, code 40408; the reference has 200, 0":                                    "a subject without a level of its own says so, unless defaultToGlobal is given",
	"PUT /config/S: .normalize is missing":                                                               "only what is set is told",
	"GET /mode/S: status 404, code 40409; the reference has 200, 0":                                      "a subject without a mode of its own says so, unless defaultToGlobal is given",
	"PUT /mode/S: status 422, code 42204; the reference has 422, 42201":                                  "Confluent's code for what is no mode",
	"DELETE /subjects/S/versions/1?permanent=true: status 404, code 40407; the reference has 409, 40407": "the status is the first three digits of the code",
	"DELETE /subjects/S/versions/1: status 404, code 40406; the reference has 409, 40406":                "the status is the first three digits of the code",
	"DELETE /subjects/S?permanent=true: status 404, code 40405; the reference has 409, 40405":            "the status is the first three digits of the code",
}

func quoted(schema, more string) string {
	text, _ := json.Marshal(schema)
	return `{"schema":` + string(text) + more + `}`
}

// The same requests get the same status, error code and shape.
func TestAnswersLikeTheReference(t *testing.T) {
	theirs, ours := reference(t), up(t)
	record := func(fields string) string { return quoted(`{"type":"record","name":"R","fields":[`+fields+`]}`, "") }
	a, b, c := record(`{"name":"a","type":"int"}`), record(`{"name":"a","type":"int"},{"name":"b","type":"int","default":1}`), record(`{"name":"c","type":"int"}`)
	prefix := fmt.Sprintf("t%d-", time.Now().UnixNano())
	met := make(map[string]bool)
	for _, line := range []string{
		"GET /schemas/types", "GET /config", "GET /mode", "GET /contexts", "GET /subjects/S", "GET /subjects/S/versions", "GET /subjects/S/versions/1", "GET /subjects/S/versions/latest", "GET /schemas/ids/999999999",
		"POST /subjects/S/versions " + a, "POST /subjects/S/versions " + a, "POST /subjects/S/versions " + b, "POST /subjects/S/versions " + c, `POST /subjects/S/versions {"schema":"{"}`, `POST /subjects/S/versions {"schema":"\"int\"","schemaType":"XML"}`, "POST /subjects/S/versions {", `POST /subjects/S/versions {"schema":""}`,
		"GET /subjects/S/versions", "GET /subjects/S/versions/1", "GET /subjects/S/versions/latest", "GET /subjects/S/versions/-1", "GET /subjects/S/versions/7", "GET /subjects/S/versions/0", "GET /subjects/S/versions/x", "GET /subjects/S/versions/1/schema", "GET /subjects/S/versions/1/referencedby",
		"POST /subjects/S " + a, "POST /subjects/S " + c, "POST /subjects/none " + a,
		"POST /compatibility/subjects/S/versions/latest " + b, "POST /compatibility/subjects/S/versions/latest " + c, "POST /compatibility/subjects/S/versions " + c, "POST /compatibility/subjects/S/versions/9 " + a, "POST /compatibility/subjects/S/versions/latest?verbose=true " + b, `POST /compatibility/subjects/S/versions/latest {"schema":"{"}`,
		"GET /config/S", "GET /config/S?defaultToGlobal=true", `PUT /config/S {"compatibility":"FULL"}`, "GET /config/S", `PUT /config/S {"compatibility":"SOME"}`, "DELETE /config/S", "GET /mode/S", `PUT /mode/S {"mode":"READONLY"}`, "GET /mode/S", `PUT /mode/S {"mode":"SOME"}`, "DELETE /mode/S",
		"POST /subjects/J/versions " + quoted(`{"type":"object","properties":{"a":{"type":"string"}}}`, `,"schemaType":"JSON"`), "POST /subjects/J/versions " + quoted(`{"type":"object","properties":{"a":{"type":"integer"}}}`, `,"schemaType":"JSON"`), "GET /subjects/J/versions/1",
		"POST /subjects/P/versions " + quoted(`syntax = "proto3"; message M { string a = 1; }`, `,"schemaType":"PROTOBUF"`), "POST /subjects/P/versions " + quoted(`syntax = "proto3"; message M { int32 a = 1; }`, `,"schemaType":"PROTOBUF"`), "GET /subjects/P/versions/1",
		"POST /subjects/Q/versions " + quoted(`{"type":"record","name":"Q","fields":[{"name":"r","type":"R"}]}`, `,"references":[{"name":"R","subject":"S","version":1}]`), "GET /subjects/Q/versions/1", "GET /subjects/S/versions/1/referencedby", "DELETE /subjects/S/versions/1", "DELETE /subjects/Q", "DELETE /subjects/Q?permanent=true",
		"DELETE /subjects/S/versions/9", "DELETE /subjects/S/versions/1?permanent=true", "DELETE /subjects/S/versions/1", "DELETE /subjects/S/versions/1", "GET /subjects/S/versions/1", "GET /subjects/S/versions/1?deleted=true", "GET /subjects/S/versions", "GET /subjects/S/versions?deleted=true", "DELETE /subjects/S/versions/1?permanent=true",
		"DELETE /subjects/S?permanent=true", "DELETE /subjects/S", "DELETE /subjects/S", "GET /subjects/S/versions", "DELETE /subjects/S?permanent=true", "DELETE /subjects/S?permanent=true", "DELETE /subjects/none",
	} {
		method, rest, _ := strings.Cut(line, " ")
		path, body, _ := strings.Cut(rest, " ")
		call := method + " " + path
		for _, name := range []string{"S", "J", "P", "Q", "none"} {
			path = strings.Replace(path+"/", "/"+name+"/", "/"+prefix+name+"/", 1)
			path = strings.Replace(strings.TrimSuffix(path, "/"), "/"+name+"?", "/"+prefix+name+"?", 1)
			body = strings.Replace(body, `"subject":"`+name+`"`, `"subject":"`+prefix+name+`"`, 1)
		}
		is, want := tell(t, ours, method, path, body), tell(t, theirs, method, path, body)
		said := ""
		switch {
		case is.status != want.status || is.code != want.code:
			said = fmt.Sprintf("status %d, code %v; the reference has %d, %v", is.status, is.code, want.status, want.code)
		case is.status == http.StatusOK:
			said = shape("", is.body, want.body)
		}
		if said == "" {
			continue
		}
		if difference := call + ": " + said; known[difference] != "" {
			met[difference] = true
		} else {
			t.Errorf("%q: %s", difference, body)
		}
	}
	for pattern := range known {
		if !met[pattern] {
			t.Errorf("the known difference %q was not met", pattern)
		}
	}
}

// Pairs of random schemas get the same verdict, or the difference is explained.
func TestVerdictsLikeTheReference(t *testing.T) {
	theirs, ours := reference(t), up(t)
	r := rand.New(rand.NewPCG(17, 4))
	for _, format := range []struct {
		name     string
		pairs    int
		generate func(*rand.Rand) (old, new string)
		explain  func(t *testing.T, old, new string, ours bool) string
	}{
		{"AVRO", number(t, "REGISTRY_PAIRS", 100), avroPair, explainAvro},
		{"JSON", number(t, "REGISTRY_PAIRS", 100), jsonPair, explainJSON},
		{"PROTOBUF", number(t, "REGISTRY_PAIRS", 100), protoPair, explainProto},
	} {
		explained, compatible := make(map[string]int), 0
		for n := range format.pairs {
			old, new := format.generate(r)
			subject := fmt.Sprintf("pair-%s-%d-%d", format.name, time.Now().UnixNano(), n)
			more := `,"schemaType":"` + format.name + `"`
			var verdicts [2]bool
			for i, base := range []string{ours, theirs} {
				if a := tell(t, base, "POST", "/subjects/"+subject+"/versions", quoted(old, more)); a.status != http.StatusOK {
					t.Fatalf("%s does not take %s: %v", base, old, a.body)
				}
				a := tell(t, base, "POST", "/compatibility/subjects/"+subject+"/versions/latest", quoted(new, more))
				body, _ := a.body.(map[string]any)
				verdict, ok := body["is_compatible"].(bool)
				if !ok {
					t.Fatalf("%s judges %s as %v", base, new, a.body)
				}
				verdicts[i] = verdict
			}
			if verdicts[0] {
				compatible++
			}
			if verdicts[0] == verdicts[1] {
				continue
			}
			if why := format.explain(t, old, new, verdicts[0]); why != "" {
				explained[why]++
				continue
			}
			t.Errorf("%s: compatible is %v, the reference says %v\nold %s\nnew %s", format.name, verdicts[0], verdicts[1], old, new)
		}
		t.Logf("%s: %d pairs, %d compatible; differences: %v", format.name, format.pairs, compatible, explained)
	}
}
