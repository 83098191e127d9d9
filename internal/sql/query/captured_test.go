package query_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

func change(op, after string) string {
	return `{"before":null,"after":` + after + `,"op":"` + op + `"}`
}

func TestCapturedHasTheRowsOfChangeEvents(t *testing.T) {
	m := start(t)
	m.write("eu.t", "1="+change("r", `{"id":1,"n":1}`), "2="+change("r", `{"id":2,"n":2}`), "3="+change("c", `{"id":3,"n":3}`),
		"1="+change("u", `{"id":1,"n":10}`), "2="+change("d", "null"), "3="+change("r", `{"id":3,"n":3}`))
	if a := m.is("select * from captured(eu.t) order by id", "[[1 1 10] [3 3 3]]", ""); len(a.Notes) > 0 {
		t.Error(a.Notes)
	}
	m.is("select count(*) from captured(eu.t)", "[[2]]", "")
	m.is("select count(*) from table(eu.t)", "[[3]]", "")
	m.is("select value from captured(eu.t) where n > 5", `[[{"id":1,"n":10}]]`, "")
	m.is("select n, op from captured(eu.t) c join stream(eu.t) s on s.after.id = id where id = 1 order by op", "[[10 r] [10 u]]", "")

	const truncate = `{"op":"t","source":{"connector":"mysql","db":"eu","table":"t"}}`
	m.produce(event("eu.t", "", truncate), event("eu.t", "4", change("c", `{"id":4,"n":4}`)))
	m.is("select id from captured(eu.t)", "[[4]]", "")

	row := "1=" + change("c", `{"id":1}`)
	m.write("other", row, truncate)
	m.is("select id from captured(other)", "[[1]]", "captured(other) may still have the removed rows")
	m.write("keyless", change("c", `{"id":1}`))
	m.is("select id from captured(keyless)", "[]", "leaves out the records without a key (1)")
	m.write("flat", row, `2={"id":2}`)
	m.is("select count(*) from captured(flat)", "[[1]]", "its value is no change event")
	m.write("trimmed", row, row)
	m.trim("trimmed", 0, 1)
	m.is("select id from captured(trimmed)", "[[1]]", "write captured(trimmed) with (history = 'partial')")
}

func TestCapturedKeepsAnUnchangedValueOrSaysThatItIsMissing(t *testing.T) {
	m := start(t)
	m.CreateTopic("t", 1)
	const placeholder, lacks = `{"n":2,"doc":"` + unavailable.Default + `"}`, "lack a value"
	m.produce(event("t", "1", change("c", `{"n":1,"doc":"long"}`)), event("t", "1", change("u", placeholder)),
		event("t", "1", change("u", `{"n":3,"doc":"custom"}`), envelope.UnchangedHeader+"=doc"))
	m.is("select n, doc from captured(t)", "[[3 long]]", "")
	m.is("select value from captured(t)", "*", lacks)

	m.produce(event("t", "2", change("u", placeholder)), event("t", "2", change("u", placeholder)))
	m.is("select n, doc from captured(t)", "[[3 long] [2 ]]", `(1), such as "doc" at offset 4`)
	m.is("select n from captured(t)", "[[3] [2]]", "")
	m.produce(event("t", "2", change("u", `{"n":0,"doc":"new"}`), envelope.LostHeader+"=n"))
	m.is("select doc from captured(t)", "[[long] [new]]", "")
	m.is("select sum(n) from captured(t)", "[[3]]", lacks)
	m.produce(event("t", "2", change("d", "null")))
	m.is("select sum(n) from captured(t)", "[[3]]", "")
}

func TestTableKeepsAnUnchangedValueOfAFlattenedEvent(t *testing.T) {
	m := start(t)
	m.CreateTopic("t", 1)
	const placeholder = `{"n":2,"doc":"` + unavailable.Default + `"}`
	m.produce(event("t", "1", `{"n":1,"doc":"long"}`), event("t", "1", placeholder, envelope.UnchangedHeader+"=doc"))
	m.is("select n from table(t) where doc = 'long'", "[[2]]", "")
	m.is("select value from table(t)", "[["+placeholder+"]]", "")

	m.produce(event("t", "2", `{"n":0,"doc":"new"}`, envelope.LostHeader+"=n"))
	m.is("select doc from table(t)", "[[long] [new]]", "")
	m.is("select sum(n) from table(t)", "[[2]]", "lack a value")
}

func TestAStreamIsIncompleteIfItComputesWithALostValue(t *testing.T) {
	m := start(t)
	m.CreateTopic("flat", 1)
	m.CreateTopic("events", 1)
	m.produce(event("flat", "1", `{"id":1,"n":0}`, envelope.LostHeader+"=n"),
		event("events", "1", change("c", `{"id":1,"n":0}`), envelope.LostHeader+"=n"))
	m.CreateTopic("nested", 1)
	m.CreateTopic("moved", 1)
	m.produce(event("nested", "1", `{"doc":{"id":1,"n":0}}`, envelope.LostHeader+"=n"),
		event("moved", "1", `{"amount":0}`, envelope.LostHeader+"="+envelope.MovedPrefix+"n"))
	for statement, problem := range map[string]string{
		"select doc.n from table(nested)": "lack a value", "select doc.id from table(nested)": "",
		"select amount from table(moved)": "lack a value", "select amount from moved": "lack a value", "select count(*) from moved": "",
		"select sum(n) from flat": "lack a value", "select sum(id) from flat": "", "select * from flat": "",
		"select sum(after.n) from events": "lack a value", "select sum(after.id) from events": "", "select after from events": "",
		"select sum(after.n) from table(events)": "lack a value", "select * from table(events)": "",
	} {
		m.is(statement, "*", problem)
	}
}
