package task

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/transform"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

// chainOf makes the transforms of a text such as "Flatten delimiter=_ | ReplaceField$Value exclude=a". Custom stands for a user's transform,
// which copies v to amount and drops all headers.
func chainOf(t *testing.T, text string) (steps []Step) {
	for part := range strings.SplitSeq(text, " | ") {
		words, props := strings.Fields(part), map[string]string{}
		if words[0] == "Custom" {
			steps = append(steps, Step{Apply: transformFunc(func(r *connect.Record) (bool, error) {
				v, _ := r.Value.Field("v")
				r.Value, r.Headers = connect.Free(map[string]any{"id": 1, "v": v.Int(), "amount": v.Int()}), nil
				return true, nil
			})})
			continue
		}
		for _, setting := range words[1:] {
			key, value, _ := strings.Cut(setting, "=")
			props[key] = value
		}
		class, err := (&plugin.Set{Transforms: transform.Transforms}).Transform(words[0])
		if err != nil {
			t.Fatal(err)
		}
		config, err := class.Config.Parse(props)
		if err != nil {
			t.Fatal(err)
		}
		apply, err := class.New(config)
		if err != nil {
			t.Fatal(err)
		}
		steps = append(steps, Step{Class: class.Class, Apply: apply})
	}
	return steps
}

// markedEvent returns a change event whose header names one column. Its column wide is a struct that is null.
func markedEvent(header, column string) connect.Record {
	field := func(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }
	wide := connect.StructOf("", field("scale", connect.Int32Schema), field("value", connect.BytesSchema)).Optional()
	row := connect.StructOf("t.Value", field("id", connect.Int32Schema), field("v", connect.Int32Schema), field("body", connect.StringSchema),
		field("kind", connect.StringSchema), field("note", connect.StringSchema.Optional()), field("wide", wide),
		field("wide_too", connect.Int32Schema)).Optional()
	source := connect.StructOf("", field("kind", connect.StringSchema))
	event := connect.StructOf("t.Envelope", field("before", row), field("after", row), field("source", source), field("op", connect.StringSchema))
	body := "text"
	if header == envelope.UnchangedHeader {
		body = unavailable.Default
	}
	after := connect.StructValue(row, connect.Int32Value(1), connect.Int32Value(0), connect.StringValue(body), connect.StringValue("order"),
		connect.Value{}, connect.Value{}, connect.Int32Value(2))
	return connect.Record{Topic: "t", Key: connect.Int32(1), Headers: []connect.Header{{Key: header, Value: connect.String(column)}},
		Value: connect.Struct(event, connect.Value{}, after, connect.StructValue(source, connect.StringValue("db")), connect.StringValue("c"))}
}

// Each chain is divided between the source and the sink at every step. The row lacks the column unknown.
func TestAMarkFollowsItsColumnThroughTransforms(t *testing.T) {
	const (
		lost, unchanged = envelope.LostHeader, envelope.UnchangedHeader
		unwrap, replace = "ExtractNewRecordState | ", "ReplaceField$Value "
		outbox          = "EventRouter table.field.event.key=id route.by.field=kind table.field.event.payload=body"
		insert          = " | InsertField$Value static.field=o static.value=x"
	)
	for _, c := range []struct{ header, column, chain, settings, stopsAt string }{
		{lost, "v", unwrap + replace + "include=id,v renames=v:amount", "", "amount"},
		{lost, "v", unwrap + replace + "renames=v:amount", "field.include.list id,amount", "amount"},
		{lost, "v", unwrap + replace + "renames=v:amount", "fields.whitelist id,amount", "amount"},
		{lost, "v", unwrap + replace + "renames=v:amount | " + replace + "include=id,amount", "", "amount"},
		{lost, "v", unwrap + replace + "renames=v:id,id:v | " + replace + "exclude=v", "", "id"},
		{lost, "v", unwrap + replace + "renames=v:amount", "field.exclude.list amount", ""},
		{lost, "v", unwrap + replace + "renames=v:amount | MaskField$Value fields=amount", "", ""},
		{lost, "v", unwrap + replace + "include=id,body" + insert, "", ""},
		{lost, "v", unwrap + replace + "exclude=v | HoistField$Value field=row", "", ""},
		{lost, "v", replace + "exclude=v", "", ""},
		{lost, "v", replace + "exclude=note", "", "v"},
		{lost, "v", replace + "include=after,op", "", "v"},
		{unchanged, "body", unwrap + replace + "include=id,body renames=body:text", "", "text"},
		{unchanged, "body", unwrap + replace + "renames=body:text", "fields.whitelist id", ""},
		{unchanged, "body", unwrap + "ExtractField$Value field=body", "", "body"},

		{lost, "v", "Flatten$Value delimiter=_ | " + replace + "include=after_v renames=after_v:amount", "", "amount"},
		{lost, "v", "Flatten$Value | " + replace + "include=after.id", "", ""},
		{lost, "kind", "Flatten$Value", "", "after.kind"},
		{lost, "wide", unwrap + "Flatten$Value delimiter=_", "", "wide_scale,wide_value"},
		{lost, "v", unwrap + "HoistField$Value field=row | " + replace + "include=row", "field.include.list row", "v"},
		{lost, "v", unwrap + "HoistField$Value field=row | Flatten$Value | " + replace + "include=row.v", "", "row.v"},
		{lost, "v", "ExtractField$Value field=after | " + replace + "include=id", "", ""},
		{lost, "v", "ExtractField$Value field=after", "", "v"},
		{lost, "v", unwrap + "ExtractField$Value field=id | HoistField$Value field=x", "", ""},
		{lost, "v", unwrap + "ExtractField$Value field=v | HoistField$Value field=x | " + replace + "include=x", "", "v"},
		{lost, "note", unwrap + "ExtractField$Value field=note", "", "note"},
		{lost, "v", unwrap + "Sql select=id,v | " + replace + "renames=v:amount", "field.include.list amount", "amount"},
		{lost, "v", unwrap + "Sql select=id" + insert, "", ""},
		{lost, "v", unwrap + "Sql where=id=2 unmatched=tombstone | ExtractField$Value field=v", "", ""},

		{lost, "v", outbox, "", ""},
		{lost, "body", outbox, "", "body"},
		{lost, "v", outbox + " table.fields.additional.placement=v:header", "", "v"},
		{lost, "v", outbox + " table.fields.additional.placement=v:envelope:amount | " + replace + "include=amount", "", "v"},

		{lost, "v", unwrap + "ValueToKey fields=v | " + replace + "exclude=v", "", "v"},
		{lost, "v", unwrap + "ValueToKey fields=v | ExtractField$Key field=v | " + replace + "include=id", "", "v"},
		{lost, "v", unwrap + "ValueToKey fields=v", "field.exclude.list v", "v"},
		{lost, "v", unwrap + "ValueToKey fields=id | ExtractField$Key field=id | " + replace + "include=id", "", ""},
		{lost, "v", unwrap + "HeaderFrom$Value fields=v headers=h operation=copy | " + replace + "exclude=v", "", "v"},
		{lost, "v", "ExtractNewRecordState add.fields=after.v | " + replace + "exclude=v", "", "v"},
		{lost, "kind", "ExtractNewRecordState route.by.field=kind | " + replace + "exclude=kind", "", "kind"},
		{lost, "v", unwrap + "Custom | " + replace + "include=id,amount", "", "v"},
		{lost, "v", unwrap + replace + "exclude=v | Custom", "", ""},

		{lost, "unknown", unwrap + replace + "exclude=v", "", "unknown"},
		{lost, "unknown", replace + "include=after,op", "", "unknown"},
		{lost, "unknown", unwrap + replace + "include=id" + insert, "", ""},
		{lost, "unknown", outbox, "", ""},
	} {
		steps := chainOf(t, c.chain)
		for inSource := range len(steps) + 1 {
			s := &sink{Sink: &Sink{Spec: Spec{Config: connect.Config{}.With(strings.Fields(c.settings)...), Steps: steps[inSource:]}}}
			for _, key := range []string{"field.include.list", "field.exclude.list", "fields.whitelist"} {
				s.Class.Config = append(s.Class.Config, connect.Optional(key, "", ""))
			}
			original := markedEvent(c.header, c.column)
			if keep, err := (&Spec{Steps: steps[:inSource]}).transform(t.Context(), &original); !keep {
				t.Fatalf("%s: %v", c.chain, err)
			}
			record := original
			if keep, err := s.transform(t.Context(), &record); !keep {
				t.Fatalf("%s: %v", c.chain, err)
			}
			if got := strings.Join(s.lostFields(original, &record), ","); got != c.stopsAt {
				t.Errorf("%s; %s; %d steps in the source: the sink stops at %q, want %q", c.chain, c.settings, inSource, got, c.stopsAt)
			}
		}
	}
}

func TestASinkStopsAtAMarkThatItsChainCannotSee(t *testing.T) {
	for chain, value := range map[string]connect.Datum{
		"DropHeaders headers=" + envelope.LostHeader:                    connect.Free(map[string]any{"v": 0}),
		"HoistField$Value field=line | ReplaceField$Value include=line": connect.String(`{"v":0}`),
		"Flatten$Value | ReplaceField$Value include=after.v":            connect.Free(map[string]any{"after": map[string]any{"v": 0}, "v": 1}),
	} {
		original := connect.Record{Value: value, Mark: connect.NewMark(&connect.TopicPartition{Topic: "in"}, 7),
			Headers: []connect.Header{{Key: envelope.LostHeader, Value: connect.String("v")}}}
		s, record := &sink{Sink: &Sink{Spec: Spec{Steps: chainOf(t, chain)}}}, original
		if _, err := s.transform(t.Context(), &record); err != nil || s.lostFields(original, &record) == nil {
			t.Errorf("%s: the sink does not stop: %v", chain, err)
		}
	}
}

func TestASinkKeepsNoStoredValueForANestedPlaceholder(t *testing.T) {
	for chain, stopsAt := range map[string]string{
		"ExtractNewRecordState":                              "",
		"ExtractNewRecordState | HoistField$Value field=doc": "body",
		"ReplaceField$Value renames=after:row":               "body",
	} {
		original := markedEvent(envelope.UnchangedHeader, "body")
		s, record := &sink{Sink: &Sink{Spec: Spec{Steps: chainOf(t, chain)}}, task: keepingTask{keeps: true}}, original
		if _, err := s.transform(t.Context(), &record); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(s.lostFields(original, &record), ","); got != stopsAt {
			t.Errorf("%s: the sink stops at %q, want %q", chain, got, stopsAt)
		}
	}
}
