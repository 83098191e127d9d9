package jdbc

import (
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

type lossHost struct {
	detached
	losses []connect.Loss
}

func (h *lossHost) ReportLoss(l connect.Loss) { h.losses = append(h.losses, l) }

func TestRoundingInAColumnOfTheUserIsANote(t *testing.T) {
	for name, c := range map[string]struct {
		open          func(connect.Config, *connect.SinkContext) (*sink, error)
		autoCreate    string
		scale         int
		managed, note bool
	}{
		"a sink that creates nothing":        {newSink, "false", 6, false, true},
		"a type that the sink never chooses": {newSink, "true", 0, false, true},
		"a type that it chooses":             {newSink, "true", 6, false, false},
		"a column without the comment":       {newDebeziumSink, "", 6, false, true},
		"a managed column":                   {newDebeziumSink, "", 6, true, false},
	} {
		host := &lossHost{}
		s, err := c.open(connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d", "auto.create", c.autoCreate),
			connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, host))
		if err != nil {
			t.Fatal(err)
		}
		at := columnType{time: true, rounds: true, scale: c.scale, managed: c.managed}
		s.tables["t"] = &target{columns: map[string]columnType{"at": at}}
		_, err = s.checkRounding(&statement{table: s.tables["t"], row: &row{table: "t"}}, &field{}, "at", &at, "00:00:00.1234567")
		if err != nil || len(host.losses) != 1 || host.losses[0].Expected != c.note {
			t.Errorf("%s: %+v, %v", name, host.losses, err)
		}
	}
}

func TestALostSRIDIsANote(t *testing.T) {
	host := &lossHost{}
	s, err := newDebeziumSink(connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d"),
		connect.NewSinkContext(slog.New(slog.DiscardHandler), "", 0, host))
	if err != nil {
		t.Fatal(err)
	}
	point := field{schema: connect.StructOf("io.debezium.data.geometry.Point"), value: connect.StringValue("(1,2)"), lacksSRID: true}
	err = s.checkGeometry(&row{table: "t"}, &point, "p", &target{})
	if err != nil || len(host.losses) != 1 || !host.losses[0].Expected {
		t.Errorf("%+v, %v", host.losses, err)
	}
}
