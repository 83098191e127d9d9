package query_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

func TestCapturedIsIncompleteFromABreakToTheEndOfASnapshot(t *testing.T) {
	m := start(t)
	const lacks, ids = "lacks a change of the table eu.t", "select id from captured(eu.t) order by id"
	m.CreateTopic("eu.t", 1)
	m.produce(writtenBy("o.s.c 1", "1", change("r", `{"id":1,"n":1}`)), writtenBy("o.s.c 1", "2", change("r", `{"id":2,"n":2}`)))
	m.CreateTopic(completeness.Topic, 1)
	topic, err := scan.Describe(t.Context(), m.Config.Client, "eu.t")
	if err != nil {
		t.Fatal(err)
	}
	s := completeness.State{Topic: "eu.t", Table: "eu.t", Writer: "o.s.c", Version: 1, Open: completeness.Changed, Columns: []string{"n"}}
	announce := func(id string) { m.produce(completeness.Announcement{State: s, TopicID: id}.Record()) }
	read := func(id string) *kgo.Record {
		return event("eu.t", id, change("r", `{"id":`+id+`,"n":0}`), completeness.Header+"="+s.String())
	}

	announce("of a former topic")
	m.is("select sum(n) from captured(eu.t)", "[[3]]", "")
	announce(topic.ID.String())
	m.is("select sum(n) from captured(eu.t)", "[[3]]", lacks)
	m.is(ids, "[[1] [2]]", "")

	s.Version, s.Open, s.Columns = 2, completeness.Truncated, nil
	m.produce(read("3"))
	m.is(ids, "[[1] [2] [3]]", lacks)
	s.Version, s.Epoch = 3, time.Now().Add(time.Hour).UnixMilli()
	m.produce(read("2"))
	m.is(ids, "[[1] [2] [3]]", lacks)
	s.Version, s.Floor, s.Open = 4, s.Epoch, 0
	m.produce(read("4"))
	m.is(ids, "[[2] [4]]", "")

	s.Version, s.Epoch, s.Floor = 5, s.Epoch+1, s.Epoch+1 // the snapshot of an empty table has no record
	announce(topic.ID.String())
	m.is(ids, "[]", "")
	m.is("select count(*) from captured(eu.t) with (history = 'partial')", "[[4]]", "")
}

func writtenBy(writer, id, value string) *kgo.Record {
	return event("eu.t", id, value, completeness.WriterHeader+"="+writer)
}

func TestASnapshotAndATruncationKeepTheRowsOfOtherSources(t *testing.T) {
	m := start(t)
	const ids = "select id from captured(eu.t) order by id"
	row := func(id int, db string) string {
		return fmt.Sprintf(`{"op":"c","before":null,"after":{"id":%d},"source":{"connector":"mysql","name":"eu","db":%q,"table":"t"}}`, id, db)
	}
	own := completeness.Origin("eu", "eu.t").Named("s", "c")
	other := completeness.Origin("eu", "us.t").Named("s", "d")
	m.CreateTopic("eu.t", 1)
	m.CreateTopic(completeness.Topic, 1)
	topic, err := scan.Describe(t.Context(), m.Config.Client, "eu.t")
	if err != nil {
		t.Fatal(err)
	}
	m.produce(event("eu.t", "1", row(1, "eu")), event("eu.t", "2", row(2, "us")), writtenBy(own.Header(1), "3", row(3, "eu")),
		writtenBy(other.Header(1), "4", row(4, "us")))

	later := time.Now().Add(time.Hour).UnixMilli()
	s := completeness.State{Topic: "eu.t", Table: "eu.t", Writer: own, Since: later, Version: later + 2, Epoch: later + 1, Floor: later + 1}
	m.produce(completeness.Announcement{State: s, TopicID: topic.ID.String()}.Record())
	m.is(ids, "[[1] [2] [4]]", "do not show whether they were removed")
	s.Heir = true
	m.produce(completeness.Announcement{State: s, TopicID: topic.ID.String()}.Record())
	m.is(ids, "[[2] [4]]", "")

	truncation := writtenBy(own.Header(later+3), "", `{"op":"t","source":{"connector":"mysql","name":"eu","db":"eu","table":"t"}}`)
	truncation.Key = nil
	m.produce(writtenBy(own.Header(later+3), "5", row(5, "eu")), truncation)
	m.is(ids, "[[2] [4]]", "")
}
