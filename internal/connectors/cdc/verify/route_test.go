package verify

import (
	"context"
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mysql"
	"github.com/millrace-io/millrace/internal/connectors/cdc/postgres"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

type frameReader struct {
	capture.TableReader
	frame *envelope.Frame
}

func (r frameReader) Frame() *envelope.Frame { return r.frame }

func TestATopicNamedLikeThePrefixMayHaveRows(t *testing.T) {
	for _, c := range []struct {
		class, schemaChanges string
		dialect              *envelope.Dialect
		hasRows              bool
	}{
		{postgres.Source.Class, "true", envelope.PostgreSQL, true},
		{mysql.Source.Class, "false", envelope.MySQL, true},
		{mysql.Source.Class, "true", envelope.MySQL, false},
	} {
		source := connect.Config{}.With("topic.prefix", "orders", "include.schema.changes", c.schemaChanges)
		frame, err := envelope.New(source, c.dialect, connect.StructOf("Source"), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		feeds := func(context.Context) []jdbc.Feed {
			return []jdbc.Feed{{Connector: "other", Routes: map[string]string{"orders": "orders"}}}
		}
		s := session{Pipeline: &Pipeline{SourceClass: c.class, Source: source, Feeds: feeds}, ctx: t.Context()}
		s.connections = &connections{reader: frameReader{frame: frame}}
		if _, kept := s.otherFeeds(nil)[0].Routes["orders"]; kept != c.hasRows {
			t.Errorf("%s with include.schema.changes=%s: the topic counts as a writer: %t", c.class, c.schemaChanges, kept)
		}
	}
}
