package query_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

func TestCapturedIsIncompleteFromABreakToTheEndOfASnapshot(t *testing.T) {
	m := start(t)
	const lacks, ids = "lacks a change of the table eu.t", "select id from captured(eu.t) order by id"
	m.write("eu.t", "1="+change("r", `{"id":1,"n":1}`), "2="+change("r", `{"id":2,"n":2}`))
	m.CreateTopic(completeness.Topic, 1)
	topic, err := scan.Describe(t.Context(), m.Config.Client, "eu.t")
	if err != nil {
		t.Fatal(err)
	}
	s := completeness.State{Topic: "eu.t", Table: "eu.t", Version: 1, Open: completeness.Changed, Columns: []string{"n"}}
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
