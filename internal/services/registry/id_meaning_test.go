package registry_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/dev/tenancytest"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

func TestAnImportedIDKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	i := start(t, kafkatest.Start(t), nil)
	state := func(attributes, fields string) string {
		return fmt.Sprintf(`{"schema":%q%s}`, `{"type":"enum","name":"State",`+attributes+`}`, fields)
	}
	const paid, reordered = `"symbols":["PAID"]`, `"symbols":["OPEN","PAID"]`
	const list = `{"schema":"{\"type\":\"array\",\"items\":\"State\"}","id":2,"references":[{"name":"State","subject":"state","version":-1}]}`
	for _, step := range []struct{ method, path, body, refusal string }{
		{"PUT", "/mode", `{"mode":"IMPORT"}`, ""},
		{"POST", "/subjects/state/versions", state(paid, `,"id":1,"version":1`), ""},
		{"POST", "/subjects/state/versions", state(reordered, `,"id":9,"version":1`), "has the id 1"},
		{"POST", "/subjects/list/versions", list, ""},
		{"POST", "/subjects/state/versions", state(paid, `,"id":1,"version":1`), ""},
		{"POST", "/subjects/twin/versions", state(paid, `,"id":1,"version":1`), ""},
		{"POST", "/subjects/state/versions", state(reordered, `,"id":9,"version":1`), "id 2 refers to version 1"},
		{"POST", "/subjects/twin/versions?maxId=x", state(reordered, `,"id":9,"version":1`), "maxId must be"},
		{"POST", "/subjects/twin/versions", state(reordered, `,"id":9,"version":1`), ""},
		{"GET", "/schemas/ids/1", "", ""},
		{"PUT", "/mode", `{"mode":"READWRITE"}`, ""},
		{"POST", "/subjects/other/versions?maxId=99", state(paid, ""), "maxId must be"},
		{"POST", "/subjects/state/versions", state(paid+`,"doc":"The same encoding."`, ""), ""},
		{"POST", "/subjects/state/versions", state(reordered, ""), "id 2 refers to version -1"},
		{"POST", "/subjects/state/versions", state(`"symbols":["PAID","OPEN"]`, ""), ""},
		{"DELETE", "/subjects/list", "", ""},
		{"POST", "/subjects/state/versions", state(reordered, ""), "id 2 refers to version -1"},
		{"POST", "/subjects/state/versions?force=true", state(reordered, ""), ""},
	} {
		status, answer := i.do(t, step.method, step.path, step.body)
		if (status == http.StatusOK) != (step.refusal == "") || !strings.Contains(answer, step.refusal) {
			t.Fatalf("%+v: %d %s", step, status, answer)
		}
	}
}

func TestAProtobufSchemaThatIsStoredWithItsMapsFirst(t *testing.T) {
	t.Parallel()
	i := start(t, kafkatest.Start(t), nil)
	order := func(body, fields string) string {
		return fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q%s}`, `syntax = "proto3"; message Order {`+body+`}`, fields)
	}
	cart := func(version int) string {
		return fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q,"references":[{"name":"o.proto","subject":"s","version":%d}]}`,
			`syntax = "proto3"; import "o.proto"; message Cart { Order order = 1; }`, version)
	}
	const paid, tags = `message Paid {}`, `map<string, string> tags = 1;`
	for _, step := range []struct{ method, path, body, want string }{
		{"POST", "/subjects/s/versions", order(tags+paid, ""), `"id":1`},
		{"POST", "/subjects/s", order(paid+tags, ""), `"id":1`},
		{"POST", "/subjects/s?normalize=true", order(paid+tags, ""), `"id":1`},
		{"PUT", "/mode?force=true", `{"mode":"IMPORT"}`, "IMPORT"},
		{"POST", "/subjects/s/versions", order(paid+tags, `,"id":1,"version":1`), `"id":1`},
		{"PUT", "/mode", `{"mode":"READONLY"}`, "READONLY"},
		{"POST", "/subjects/s/versions", order(paid+tags, ""), `"id":1`},
		{"PUT", "/mode", `{"mode":"READWRITE"}`, "READWRITE"},
		{"POST", "/subjects/s/versions", order(paid+tags, ""), `"id":2`},
		{"POST", "/subjects/s", order(paid+tags, ""), `"id":2`},
		{"POST", "/subjects/s", order(tags+paid, ""), `"id":1`},

		// A producer of an older version keeps its id.
		{"POST", "/subjects/evolved/versions", order(tags+paid, ""), `"id":1`},
		{"POST", "/subjects/evolved/versions", order(tags+paid+"message Sent {}", ""), `"id":3`},
		{"POST", "/subjects/evolved/versions", order(paid+tags, ""), `"id":1`},

		// A serializer looks its imports up first, and so refers to their reordered versions.
		{"POST", "/subjects/cart/versions", cart(1), `"id":4`},
		{"POST", "/subjects/cart", cart(2), `"id":4`},
		{"POST", "/subjects/s/versions", order(paid+tags+"int32 n = 2;", ""), `"id":5`},
		{"POST", "/subjects/cart/versions", cart(3), `"id":6`},
		{"POST", "/subjects/cart/versions", cart(2), `"id":4`},
	} {
		if status, answer := i.do(t, step.method, step.path, step.body); status != http.StatusOK || !strings.Contains(answer, step.want) {
			t.Fatalf("%+v: %d %s", step, status, answer)
		}
	}
}

func TestAmbiguousProtobufIndexesAreRefused(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	log := new(tenancytest.Log)
	i := start(t, c, func(cfg *registry.Config) { cfg.Log = log.Logger() })
	const messages, tags = "message Refunded { int32 refunded = 1; } message Paid { int32 paid = 1; } ", "map<string, string> tags = 1; "
	for id, order := range []struct {
		body      string
		index     byte // of Refunded, in zigzag encoding
		ambiguous bool
	}{{messages + tags, 0, false}, {tags + messages, 2, true}} {
		request := fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q}`, `syntax = "proto3"; message Order {`+order.body+`}`)
		if status, answer := i.do(t, "POST", fmt.Sprintf("/subjects/s%d/versions", id), request); status != http.StatusOK {
			t.Fatalf("%d %s", status, answer)
		}
		if warned := log.Has("WARN", "Order.Refunded"); warned != order.ambiguous {
			t.Errorf("%s: the registry has warned: %t", order.body, warned)
		}
		record := []byte{0, 0, 0, 0, byte(id + 1), 4, 0, order.index, 8, 100}
		for setting, want := range map[string]string{"": "protobuf.index.counts.maps", "true": "refunded", "false": "paid"} {
			if !order.ambiguous {
				want = "refunded"
			}
			for reader, got := range messageOf(t, i.url, setting, record) {
				if !strings.Contains(got, want) {
					t.Errorf("%s: with the setting %q, %s reads %s; want %s", order.body, setting, reader, got, want)
				}
			}
		}
	}
}

// messageOf returns the fields or the error that each reader of message indexes gives for a record.
func messageOf(t *testing.T, url, countsMaps string, record []byte) map[string]string {
	t.Helper()
	settings := connect.Config{}.With("schema.registry.url", url, "protobuf.index.counts.maps", countsMaps)
	converter, errConverter := convert.Protobuf.New(settings, connect.ForValue)
	schemas, errSchemas := serde.Dial(settings.Map())
	if err := errors.Join(errConverter, errSchemas); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	if d, err := converter.Decode("t", nil, record); err == nil {
		got["the converter"] = d.Value.String()
	} else if got["the converter"] = err.Error(); !errors.Is(err, connect.ErrFatal) {
		t.Errorf("errors.tolerance would skip the record: %v", err)
	}
	text, err := schemas.DecodeJSON(t.Context(), record)
	if got["serde"] = string(text); err != nil {
		got["serde"] = err.Error()
	}
	opened := decode.New(t.Context(), schemas.ParseID).Read(decode.ValuePart, record, nil)
	got["consume and SQL"] = fmt.Sprint(string(opened.Bytes), opened.Warning)
	return got
}
