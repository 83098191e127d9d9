package jdbc

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// Feed is a JDBC sink connector with the topics that it consumes.
type Feed struct {
	Connector, Class string
	Config           connect.Config
	// Routes maps each topic to its name after the connector's transforms. It is nil if the topics or the configuration are unknown.
	Routes map[string]string
	// Renamers has, by topic, the CDC sources of the Connect cluster whose transforms may have chosen its name.
	Renamers map[string][]string
}

// AnyName stands for a name, or a part of one, that depends on the content of records.
const AnyName = "\x00"

// Feeds lists the JDBC sinks of a Connect cluster.
type Feeds func(context.Context) []Feed

// Worker is what a task gets from its worker beyond connect.SinkContext.
type Worker struct {
	Feeds        Feeds
	History      History
	Subscription Subscription
	Baselines    Baselines
	// CommitDone commits the offsets of the records that are done, before it returns. Only Put may call it.
	CommitDone func(context.Context) error
	// ConvertsKeys says that a transform may give a record digits.ChangedKeyHeader.
	ConvertsKeys bool
}

type workerKey struct{}

// WithWorker returns the context for connect.Sink.Open.
func WithWorker(ctx context.Context, w Worker) context.Context {
	return context.WithValue(ctx, workerKey{}, w)
}

// OtherWriter says that a table may have the rows of a second topic. It is zero if there is no such topic.
type OtherWriter struct {
	Reason  string
	Certain bool
}

// FindOtherWriter looks for a second topic that a sink writes to the table of a connector's topic. If another connector has a table of the
// same name, the databases tell whether it is the same one, because URLs can differ for one server.
func FindOtherWriter(ctx context.Context, feeds []Feed, connector, topic, table string) (found OtherWriter) {
	const clusterKey = "consumer.override.bootstrap.servers"
	at := slices.IndexFunc(feeds, func(f Feed) bool { return f.Connector == connector })
	if at < 0 {
		return OtherWriter{Reason: "the connector has been deleted"}
	}
	own := feeds[at]
	ownCluster, _ := own.Config.Lookup(clusterKey)
	identities := map[[2]string]string{}
	identify := func(f Feed, table string) string {
		key := [2]string{f.Connector, table}
		if _, queried := identities[key]; !queried {
			identities[key] = f.identify(ctx, table)
		}
		return identities[key]
	}
	for _, f := range feeds {
		if f.Routes == nil {
			found.Reason = "the tables of the connector " + f.Connector + " are unknown"
		}
		cluster, _ := f.Config.Lookup(clusterKey)
		for _, other := range slices.Sorted(maps.Keys(f.Routes)) {
			name := f.tableOf(other)
			if !mayName(name, table) && !own.trustsName(f, other, topic, table) {
				name = sourceField.ReplaceAllLiteralString(f.formatOf(other), AnyName)
			}
			if other == topic && cluster == ownCluster || !mayName(name, table) {
				continue
			}
			certain := !strings.Contains(name, AnyName)
			if !certain {
				name = table
			}
			if f.Connector != connector || name != table {
				ours, theirs := identify(own, table), identify(f, name)
				known := ours != "" && theirs != ""
				if known && ours != theirs {
					continue
				}
				certain = certain && known
			}
			if certain {
				return OtherWriter{fmt.Sprintf("the connector %s also writes the topic %s to the table", f.Connector, other), true}
			}
			found.Reason = fmt.Sprintf("the connector %s may also write the topic %s to the table", f.Connector, other)
		}
	}
	return found
}

// trustsName reports whether the name of a topic of some sink can be trusted to show its source table. That is not so if a source may have
// renamed it. The sink's own topics must also resemble the one whose table is known: they have its prefix and no other renamer, and that
// one's name does show its table.
func (f Feed) trustsName(of Feed, other, topic, table string) bool {
	if of.Connector != f.Connector {
		return len(of.Renamers[other]) == 0
	}
	prefix, _, _ := strings.Cut(topic, ".")
	foreign := slices.ContainsFunc(f.Renamers[other], func(source string) bool { return !slices.Contains(f.Renamers[topic], source) })
	return !foreign && strings.HasPrefix(other, prefix+".") && mayName(f.tableOf(topic), table)
}

// formatOf returns the table of a topic, with the placeholders for fields of the source still in it.
func (f Feed) formatOf(topic string) string {
	if f.Class != debeziumClass {
		return (&rowMapper{table: tableName.Get(f.Config)}).tableOf(f.Routes[topic])
	}
	return (&rowMapper{table: collection.Get(f.Config), events: &eventRules{}}).tableOf(f.Routes[topic])
}

// tableOf returns the table of a topic.
func (f Feed) tableOf(topic string) string { return withSourceOf(topic, f.formatOf(topic)) }

// withSourceOf replaces ${source.FIELD} in the name of a table. It takes the schema and the table from a topic of the form PREFIX.SCHEMA.TABLE.
func withSourceOf(topic, name string) string {
	if parts := strings.Split(topic, "."); len(parts) >= 3 {
		name = strings.NewReplacer("${source.schema}", parts[len(parts)-2], "${source.table}", parts[len(parts)-1]).Replace(name)
	}
	return sourceField.ReplaceAllLiteralString(name, AnyName)
}

// mayName reports whether a name, which may have AnyName in it, can mean a table. It ignores schemas and the case of letters.
func mayName(name, table string) bool {
	bare := func(name string) string { return strings.ToLower(name[strings.LastIndexByte(name, '.')+1:]) }
	parts := strings.Split(bare(name), AnyName)
	if len(parts) == 1 {
		return parts[0] == bare(table)
	}
	return strings.HasPrefix(bare(table), parts[0]) && strings.HasSuffix(bare(table), parts[len(parts)-1])
}

// identify returns a text that is equal for two connectors if they reach the same table, or "" if the database does not answer.
func (f Feed) identify(ctx context.Context, table string) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, t := f.open(ctx, table)
	if s == nil {
		return ""
	}
	defer s.Close()
	rows, err := s.db.selectAll(ctx, []*statement{s.db.identity(t, table)})
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%q", rows)
}

// open connects to the sink's database, and looks up a table. It returns nil if the database does not answer.
func (f Feed) open(ctx context.Context, table string) (*sink, *target) {
	open := newSink
	if f.Class == debeziumClass {
		open = newDebeziumSink
	}
	s, err := open(f.Config, detachedContext())
	if err != nil || s.db.dial(ctx) != nil {
		return nil, nil
	}
	t, err := s.db.lookUp(ctx, table)
	if err != nil {
		s.Close()
		return nil, nil
	}
	return s, t
}

func (s *postgresWriter) identity(t *target, _ string) *statement {
	const query = "SELECT extract(epoch FROM pg_postmaster_start_time()), current_database(), to_regclass($1)::oid"
	return &statement{table: t, head: query, args: [][]byte{[]byte(t.name)}}
}

func (s *mysqlWriter) identity(t *target, name string) *statement {
	database := "DATABASE()"
	if qualifier, _, qualified := strings.Cut(name, "."); qualified {
		database = mywire.String(qualifier)
	}
	return &statement{table: t, head: "SELECT @@hostname, @@port, @@server_id, " + database}
}
