package cli_test

import (
	"strings"
	"testing"
)

func TestViewCommands(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.cluster.CreateTopic("sales", 1)
	s.run(`{"region":"eu","amount":1.50}`+"\n"+`{"region":"us","amount":2,"note":null}`, "produce", "sales")
	const create = `view create revenue --key region --every 1h --format avro --stored=false ` +
		`select(region),sum(amount)"total",max(note)"note"from/**/stream(sales)group/**/by(1)`
	says, await := s.prints, s.comesToPrint
	says(create, 1, "declare it with --column note=TYPE")
	says(create+" --column note=text --dry-run", 0, "kind: MaterializedView", "every: 1h key: [region] columns: region: text total: numeric(38,2)")
	says("view list", 0, "There are no views")
	says(create+" --column note=text", 0, "The topic revenue has 2 rows", "Retention will delete records of sales")
	says(create+" --column note=text", 1, "already exists")
	says("view list", 0, "revenue running 2")
	says("view verify revenue", 0, "equals its query: 2 rows")

	s.run(`eu`, "produce", "log") // no source of the view
	s.run(`{"region":"eu","amount":0.001}`, "produce", "sales")
	says("view status revenue", 0, "Plan resident", "Rows 2", "Behind 1 offset")
	says("view verify revenue", 0, "equals its query: 2 rows") // up to the offsets that the view has read
	says("connect restart revenue", 0, "")
	await("view status revenue -o json", `"state":"blocked"`)
	await("connect list", "task 0 is blocked")
	says("connect explain revenue", 0, "It is blocked")
	says("view status revenue", 0, "The last refresh wrote nothing: the type numeric(38,2)")

	s.run(`{"region":"eu","amount":0.009}`, "produce", "sales")
	await("view status revenue", "0 offsets")
	await("view verify revenue -o json", `"result":"equal"`)
	says("connect pause revenue", 0, "")
	await("view status revenue", "paused")
	_, first, _ := s.command(`sql select(min(rowoffset)+1)"n"from"revenue"where(region='us') -o csv`)
	says("topic alter revenue --config cleanup.policy=compact,delete", 0, "")
	says("topic trim revenue --before "+strings.Fields(first)[1], 0, "")
	says("view verify revenue", 1, "1 missing, 0 changed, 0 extra")
	s.run(`{"region":"us","amount":1}`, "produce", "sales")
	says("view verify revenue", 1, "1 missing, 0 changed, 0 extra")

	says("topic alter revenue --config cleanup.policy=compact", 0, "")
	s.run(`{"region":`, "produce", "sales")
	says("connect resume revenue", 0, "")
	says("connect restart revenue", 0, "")
	await("view status revenue -o json", `"badRecords"`)
	says("connect skip revenue", 0, "Skipping the record at topic sales")
	await("view status revenue", "Skipped")
	await("view verify revenue", "equals its query")

	says("connect create c $DIR/sink.json", 0, "")
	says("view delete c", 1, "is no view")
	says("view delete revenue", 0, "Its topic stays")
	says("topic describe revenue", 0, "revenue")
}
