package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// `millrace connect move` cannot reach the database. It has the worker preview a plan with the first of these keys, and reads the
// others from the answer. An empty value means that there is nothing of the kind.
const (
	moveOffset   = "millrace.move.offset."  // followed by topic.prefix: the JSON of an offset
	moveGap      = "millrace.move.gap"      // why this connector cannot read some rows after the offset
	moveDDL      = "millrace.move.ddl"      // the last change of a captured table's definition after the offset
	moveBooleans = "millrace.move.booleans" // the columns that are numbers here, and may be booleans in Debezium
	moveRisk     = "millrace.move.risk"     // a sentence on how the server could lose changes without a sign
)

// plan returns the configuration of the one task.
func plan(ctx context.Context, c connect.Config, _ int) ([]connect.Config, error) {
	text, requested := c.Lookup(moveOffset + envelope.TopicPrefix.Get(c))
	if !requested {
		return []connect.Config{c}, nil
	}
	fields, err := connect.ParseFields([]byte(text))
	if err != nil {
		return nil, err
	}
	p, err := parsePosition(fields)
	if err != nil {
		return nil, err
	}
	b, err := readBacklog(ctx, c, &p)
	return []connect.Config{c.With(moveGap, b.gap, moveDDL, b.ddl, moveRisk, b.risk, moveBooleans, strings.Join(b.booleans, ", "))}, err
}

// backlog has what `millrace connect move` needs to know about the binlog after a position.
type backlog struct {
	format         *format
	gap, ddl, risk string
	booleans       []string
}

func readBacklog(ctx context.Context, c connect.Config, p *position) (b backlog, err error) {
	if b.format, err = newFormat(c, slog.New(slog.DiscardHandler)); err != nil {
		return b, err
	}
	chosen, err := (&task{Task: &capture.Task{Config: c}}).choose(ctx, p)
	if err != nil {
		return b, err
	}
	defer chosen.link.close()
	b.risk = chosen.link.server.traceless()
	if b.gap = chosen.missing; b.gap != "" {
		return b, nil
	}
	if converters, _ := c.Lookup("converters"); converters == "" {
		if err := b.findBooleans(ctx, chosen.link); err != nil {
			return b, err
		}
	}
	return b, b.scan(ctx, chosen.link, p, chosen.history.end())
}

func (b *backlog) findBooleans(ctx context.Context, l *link) error {
	rows, err := l.k.All(ctx, "SELECT table_schema, table_name, column_name FROM information_schema.columns WHERE column_type = 'tinyint(1)'")
	for _, row := range rows {
		if r := (relation{row[0], row[1]}); b.format.captures(r) && b.format.frame.CapturesColumn(r.Database, r.Name, row[2]) {
			b.booleans = append(b.booleans, r.String()+"."+row[2])
		}
	}
	return err
}

// scanBytes bounds the memory of a scan, which has no share of the worker's budget.
const scanBytes = 64 << 20

func (b *backlog) scan(ctx context.Context, l *link, p *position, end binlog.Position) error {
	o := binlog.Options{From: p.at, ToEnd: true}
	if l.server.gtids {
		o.After = p.gtids
	}
	o.Captures = func(database, table string) bool { return b.format.captures(relation{database, table}) }
	o.Reserve = func(bytes int) error {
		if bytes > scanBytes {
			return errors.New("let the connector pass that row first")
		}
		return nil
	}
	log, stop, err := l.dump(ctx, o)
	if err != nil {
		return err
	}
	defer stop()
	for parser := (&stream{server: l.server}); ; {
		switch e, err := log.Next(); {
		case ctx.Err() != nil:
			return fmt.Errorf("the log from %s to %s takes too long to read; let the connector catch up, "+
				"for which Debezium needs heartbeat.interval.ms if its tables are quiet", p.at, end)
		case err == io.EOF, err == nil && e.At.Compare(end) >= 0:
			return nil
		case err != nil:
			return err
		default:
			b.note(e, parser.parse(e))
		}
	}
}

func (b *backlog) note(e *binlog.Event, st statement.Statement) {
	at := slices.IndexFunc(st.Tables, func(n statement.Name) bool { return b.format.captures(relation{n.Database, n.Table}) })
	switch {
	case e.Kind == binlog.Unreadable:
		b.gap = fmt.Sprintf("at %s, in %s.%s, %s", e.At, e.Table.Database, e.Table.Name, e.Reason)
	case e.Kind == binlog.Incident:
		b.gap = fmt.Sprintf("at %s, %s", e.At, e.Reason)
	case st.Kind == statement.Write && (at >= 0 || len(st.Tables) == 0):
		b.gap = fmt.Sprintf("at %s, a session has logged a statement in place of its rows", e.At)
	case st.Kind == statement.DropDatabase && b.format.capturesDatabase(st.Database):
		b.ddl = fmt.Sprintf("the DDL of %s at %s", st.Database, e.At)
	case at >= 0 && st.Kind.Defines() && st.Kind != statement.Truncate:
		b.ddl = fmt.Sprintf("the DDL of %s at %s", st.Tables[at], e.At)
	}
}
