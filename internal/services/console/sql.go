package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// The bounds of a query, besides the time and the bytes of a search.
const (
	sqlMemory      = 64 << 20
	sqlRows        = 1000
	maxSQLResponse = 32 << 20 // bytes of its texts as JSON, whose escapes can take six times the memory of the rows
	// sqlFree is the memory that a query may use without reserving it from the pool. It covers the first responses of the brokers, and a small
	// result.
	sqlFree = sqlMemory/16 + footprint.FreeBytes
)

var errSQL = fault{http.StatusBadRequest, "INVALID_SQL"}

// sqlView is the answer of POST /api/sql.
type sqlView struct {
	Columns    []sqlColumn `json:"columns"`
	Rows       [][]*string `json:"rows"` // texts, since JavaScript would round numbers
	Complete   bool        `json:"complete"`
	Incomplete []string    `json:"incomplete"` // the reasons
	Notes      []string    `json:"notes"`
	Read       int64       `json:"read"`
	Total      int64       `json:"total"`
	Bytes      int64       `json:"bytes"`
	Ms         int64       `json:"ms"`
	Summary    string      `json:"summary"`
}

type sqlColumn struct {
	Name string `json:"name"`
	Type string `json:"type"` // of the values that are not null; mixed if they differ
}

// runSQL answers a select. It waits in the queue of the searches.
func (c *Console) runSQL(r *call) (any, error) {
	var request struct {
		Statement string `json:"statement"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if err := enter(r.ctx, c.searches); err != nil {
		return nil, err
	}
	defer func() { <-c.searches }()
	cfg, loan := c.queryConfig(r.ctx, r), sqlReservation{pool: work.Process().Records}
	cfg.Reserve = loan.reserve
	defer func() { context.AfterFunc(r.ctx, loan.repay) }() // the rows stay in memory until the answer is written
	q, err := query.Prepare(r.ctx, cfg, request.Statement)
	if err != nil {
		return nil, sqlProblem(err)
	}
	a, err := q.Collect(r.ctx)
	if err != nil {
		return nil, sqlProblem(err)
	}
	return newSQLView(q.Columns(), a), nil
}

// sqlReservation is a query's share of the memory pool for the queries and pipelines of the process. It never waits for memory, because queries
// that each hold a part of the pool could deadlock.
type sqlReservation struct {
	pool  *work.Pool
	bytes int64
}

func (l *sqlReservation) reserve(bytes int64) error {
	need := bytes - sqlFree - l.bytes
	if need <= 0 {
		return nil
	}
	if need = max(need, footprint.FreeBytes/4); !l.pool.TryAcquire(need) {
		return &work.Exhausted{What: "memory for all queries and pipelines", Limit: amount.Bytes(l.pool.Size())}
	}
	l.bytes += need
	return nil
}

func (l *sqlReservation) repay() { l.pool.Release(l.bytes) }

// queryConfig lets a query read what the user may read, within the bounds of a search.
func (c *Console) queryConfig(ctx context.Context, r *call) query.Config {
	cfg := query.Config{Client: c.client, Budget: scan.Budget{Time: searchTime, Bytes: searchBytes, Memory: sqlMemory}, Rows: sqlRows}
	if schemas := c.decoder(); schemas != nil {
		cfg.Schemas, cfg.SchemaByGUID = schemas.ParseID, schemas.ParseGUID
		cfg.SchemaHistory = decode.HistoryOf(schemas)
	}
	cfg.SchemaByName = c.subjectFinder(r)
	cfg.Admit = func(topic string) (func(*record.Record), error) {
		if err := r.require(readTopic, topic); err != nil {
			return nil, err
		}
		mask := c.masker(ctx, r, topic)
		return func(read *record.Record) {
			if mask != nil {
				mask(read)
			}
			hideInternals(read)
		}, nil
	}
	return cfg
}

func sqlProblem(err error) error {
	if known, is := errors.AsType[*problem](err); is {
		return known
	}
	_, mistake := errors.AsType[*syntax.Error](err)
	if _, failure := errors.AsType[*query.Failure](err); mistake || failure {
		return errSQL.with("%v", err)
	}
	return scanProblem(err)
}

func newSQLView(columns []string, a *query.Result) sqlView {
	v := sqlView{Rows: make([][]*string, len(a.Rows)), Complete: len(a.Incomplete) == 0, Incomplete: append([]string{}, a.Incomplete...),
		Notes: append([]string{}, a.Notes...), Read: a.Read, Total: a.Total, Bytes: a.Bytes, Ms: a.Took.Milliseconds(), Summary: a.Summary()}
	none := plan.Null.String()
	for _, name := range columns {
		v.Columns = append(v.Columns, sqlColumn{name, none})
	}
	remaining := maxSQLResponse
	for i, row := range a.Rows {
		v.Rows[i] = make([]*string, len(row))
		for k, value := range row {
			if value.Kind == plan.Null {
				continue
			}
			text := value.String()
			if !utf8.ValidString(text) {
				text = escaped([]byte(text))
			}
			if remaining -= quotedLength(text); remaining < 0 {
				why := fmt.Sprintf("The rows have more than %s of text; select fewer or shorter columns.", amount.Bytes(maxSQLResponse))
				v.Rows, v.Complete, v.Incomplete = v.Rows[:i], false, append(v.Incomplete, why)
				return v
			}
			v.Rows[i][k] = &text
			if column := &v.Columns[k]; column.Type == none {
				column.Type = value.Kind.String()
			} else if column.Type != value.Kind.String() {
				column.Type = "mixed"
			}
		}
	}
	return v
}

// quotedLength returns about the length of a text in JSON.
func quotedLength(text string) int {
	n := len(text)
	for _, c := range []byte(text) {
		switch {
		case c == '"' || c == '\\' || c == '\n' || c == '\r' || c == '\t':
			n++
		case c < ' ':
			n += len(`\u0000`) - 1
		}
	}
	return n
}
