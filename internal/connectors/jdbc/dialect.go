package jdbc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// dialect is a kind of database at the address of connection.url.
type dialect interface {
	database() string
	isReadOnly() bool
	// catalog lists tables and views on a connection of its own.
	catalog(ctx context.Context, c connect.Config) ([]catalogEntry, error)
	// integerColumns lists the columns of a table that have an integer type, on a connection of its own.
	integerColumns(ctx context.Context, c connect.Config, r relation) ([]string, error)
	// partition returns the name under which a table's offset is stored.
	partition(r relation, find func(connect.Fields) *connect.Partition) *connect.Partition
	reader(*source) reader
	writer(*sink) writer
}

// session is the connection of a task. It can be connected again after disconnect.
type session interface {
	dial(ctx context.Context) error
	connected() bool
	// disconnect also ends a query that is half read. It does nothing without a connection.
	disconnect() error
	quote(parts ...string) string
}

// reader is the session of a source. While a cursor has rows left, only disconnect may be called.
type reader interface {
	session
	// inspect returns the columns of l.from, and sets l.notNull, l.key and l.constrained.
	inspect(t *table, l *layout) ([]resultColumn, error)
	// origin identifies the table that has the first ordering column of a layout. It changes if that table is created again.
	origin(t *table, l *layout) (string, error)
	// hasRestartedIDs reports whether the database is known to give the next row an id that is not after the position of a table.
	hasRestartedIDs(t *table, l *layout) (bool, error)
	// spellings returns the names that a configured column may have among these, the preferred first.
	spellings(name string, among []resultColumn) []string
	// serialColumn finds the column that the database numbers.
	serialColumn(t *table) (string, error)
	// checkOrder reports what may make the order of a complete layout unreliable.
	checkOrder(t *table, l *layout) error
	// checkTimeDefaults returns localDefault for one of l.times that has no zone, and gets the server's local time by default.
	checkTimeDefaults(t *table, l *layout) error
	// serverOffsetAt returns how far the zone that other sessions have by default is east of UTC at a moment.
	serverOffsetAt(time.Time) (time.Duration, error)
	// idTerm and timeTerm return the SQL for a value of a position.
	idTerm(q *selection, text string) string
	timeTerm(q *selection, text string) string
	// textTerm returns the SQL for some text that a column of any type determines.
	textTerm(column string) string
	// query sends a statement that may have text of the user.
	query(t *table, sql string, args [][]byte) (cursor, error)
	now() (time.Time, error)
	// blockers returns the open transactions, and those that t.fence waits for. If it cannot tell yet, it sets t.next and
	// returns errNotYet.
	blockers(t *table) (open, awaited []transaction, err error)
}

var errNotYet = errors.New("the open transactions are not known yet")

// cursor is the result of a query.
type cursor interface {
	columns() []resultColumn
	// next returns a row in text form, which is valid until the next call. After the last row it ends the query and returns nil.
	next() ([][]byte, error)
}

// writer is the session of a sink.
type writer interface {
	session
	auditing
	// lookUp finds a table. If there is none, the result has the name to create.
	lookUp(ctx context.Context, name string) (*target, error)
	// references returns the foreign keys by which a deletion from a table changes other rows.
	references(ctx context.Context, t *target) ([]foreignKey, error)
	// hasCascade reports whether a foreign key of a table has an action that changes its rows.
	hasCascade(ctx context.Context, t *target) (bool, error)
	// links returns all foreign keys that the user can see.
	links(ctx context.Context) ([]link, error)
	// checkUnpublished fails if a new table in the default schema would be replicated to subscribers that lack it.
	checkUnpublished(ctx context.Context) error
	// respells reports whether other names than this one may reach a table that has it.
	respells(name string) bool
	// column finds the column of a field.
	column(t *target, field string) (string, bool)
	// newColumn returns the name and the type of a new column. keys is the number of columns in the primary key.
	newColumn(f field, keys int) (name, sqlType string)
	// constant returns the SQL for the value of a field as the default of a new column.
	constant(f field, sqlType string) (string, error)
	// definition returns the statement that creates a table with these columns and constraints, or adds the columns.
	definition(t *target, parts []string) string
	// define runs that statement. raced: the error may come from another task that made the same change.
	define(ctx context.Context, sql string) (raced bool, err error)
	// marking returns what gives a new column managedComment: a clause of its definition, or a further statement. The name is quoted.
	marking(t *target, column string) (clause, statement string)
	// widening returns the clause of ALTER TABLE with which a column holds all values of a field too, or "" if it needs none.
	widening(t *target, column string, f field) string
	// relaxation returns the clause of ALTER TABLE that allows NULL in a column.
	relaxation(column string, c columnType) string
	// term returns the SQL for the value of a field, and adds its arguments to the statement.
	term(st *statement, f field, column string) (string, error)
	// onConflict returns the clause that makes an INSERT an upsert. The names are quoted. guard is the result of collationGuard.
	onConflict(t *target, keys, others []string, guard string) (string, error)
	// transact commits what f sends, unless f fails.
	transact(ctx context.Context, f func() error) error
	// send runs statements in order, in few round trips. It sets their field matched.
	send(ctx context.Context, all []*statement) error
}

// auditing is what an Auditor needs of a writer.
type auditing interface {
	// printed returns the SQL for the text of a column, as in a rowdiff.Key.
	printed(t *target, column string) string
	// equality returns the condition that a column has exactly the value of a term, which may be NULL.
	equality(t *target, column, term string) string
	// beyond returns the condition for the rows after a key. The names are quoted.
	beyond(names, terms []string) string
	// digest returns the SQL for a hash of a text.
	digest(text string) string
	// number returns the SQL for an integer, and adds its argument to the statement.
	number(st *statement, n int) string
	// identity returns the query that tells a table from those with the same name on other servers, or in other databases or schemas.
	identity(t *target, name string) *statement
	// selectAll runs queries with the same columns, in few round trips, and returns their rows.
	selectAll(ctx context.Context, all []*statement) ([][]string, error)
}

func parseAddress(text string) (dialect, error) {
	text = strings.TrimPrefix(strings.TrimSpace(text), "jdbc:")
	kind, _, _ := strings.Cut(text, ":")
	switch kind {
	case "postgresql", "postgres":
		return parsePostgres(text)
	case "mysql", "mariadb":
		address, err := mywire.Parse(text)
		return &mysqlAddress{address}, err
	}
	return nil, fmt.Errorf("only PostgreSQL, MySQL and MariaDB are supported, not %q; "+
		"run Java's connector on a worker of Apache Kafka for other databases", kind)
}

// isMySQL reports whether connection.url names MySQL or MariaDB.
func isMySQL(c connect.Config) bool {
	d, _ := parseAddress(address.Get(c))
	_, is := d.(*mysqlAddress)
	return is
}

// redial is dial with the retries of connection.attempts.
func redial(ctx context.Context, t *connect.TaskContext, c connect.Config, db session) error {
	for attempt := 1; ; attempt++ {
		err := db.dial(ctx)
		if err == nil && attempt > 1 {
			t.Retrying(nil)
		}
		if err == nil || classify(err) != transient || attempt >= dialAttempts.Get(c) {
			return err
		}
		t.Retrying(err)
		if err := retry.Sleep(ctx, dialBackoff.Get(c)); err != nil {
			return err
		}
	}
}
