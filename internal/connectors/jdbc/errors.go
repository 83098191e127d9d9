package jdbc

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// errorClass says what a task does after an error.
type errorClass int

const (
	badRecord errorClass = iota // the sink rejects the record
	transient                   // the task tries again
	fatal                       // the task fails: a table, a privilege or a password is missing
)

// classedError is an error of the connector itself, with its class.
type classedError struct {
	class errorClass
	error
}

func (e *classedError) Unwrap() error { return e.error }

func errorf(class errorClass, format string, args ...any) error {
	return &classedError{class, fmt.Errorf(format, args...)}
}

func classify(err error) errorClass {
	if own, ok := errors.AsType[*classedError](err); ok {
		return own.class
	}
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return postgresClass(serverErr)
	}
	if serverErr, ok := errors.AsType[*mywire.Error](err); ok {
		return mysqlClass(serverErr)
	}
	if errors.Is(err, mywire.ErrNoRow) {
		return fatal
	}
	return transient // the connection
}

func mysqlClass(serverErr *mywire.Error) errorClass {
	// A trigger's SIGNAL may have any number and state. The class 45 is for that alone, and no server sends numbers this high.
	const ownNumbers = 20_000
	if string(serverErr.SQLState[:2]) == "45" {
		return badRecord
	}
	switch serverErr.Number {
	case 1265, 1364, 1366, 1369, 1526, 1644, 3819: // truncated, no default, wrong value, CHECK OPTION, no partition, SIGNAL, CHECK
		return badRecord
	case 1059, 1118, 1166, 1267, 1300, 3157, 3854, 3988: // a long name, a large row, a wrong name, wrong characters, deep JSON
		return badRecord
	case 1021, 1040, 1041, 1114, 1203, 1205, 1226, 1412, 1615: // resources, a lock wait, a table that changed
		return transient
	case 1036, 1180, 1290, 1836, 1874, 3024, 3100, 4031: // a failed commit, read-only after a failover, timeouts
		return transient
	}
	switch string(serverErr.SQLState[:2]) {
	case "22", "23":
		return badRecord
	case "08", "40", "70": // connection, deadlock, KILL
		return transient
	}
	if serverErr.Number >= ownNumbers {
		return badRecord
	}
	return fatal
}

// mysqlCode returns the number of an error of MySQL, and 0 for any other.
func mysqlCode(err error) uint16 {
	if serverErr, ok := errors.AsType[*mywire.Error](err); ok {
		return serverErr.Number
	}
	return 0
}

const featureNotSupported = "0A000"

// postgresClass goes by the class of the SQLSTATE.
func postgresClass(serverErr *pgconn.PgError) errorClass {
	switch serverErr.Code[:min(2, len(serverErr.Code))] {
	case "22", "23", "27", "44", "54", "P0": // data, constraints, triggers, WITH CHECK OPTION, sizes, PL/pgSQL
		return badRecord
	case "08", "40", "53", "55", "57", "58": // connection, rollback, resources, locks, shutdown, system
		return transient
	}
	switch {
	case serverErr.Routine == "exec_stmt_raise", serverErr.Routine == "ExecWithCheckOptions": // RAISE with a code of the user's choice; row-level security
		return badRecord
	case serverErr.Code == featureNotSupported && serverErr.Routine == "RevalidateCachedQuery": // a table has changed under a prepared query
		return transient
	case serverErr.Code == "25006": // read-only: the server is a standby after a failover
		return transient
	case serverErr.Code == "25P03", serverErr.Code == "25P04": // idle_in_transaction_session_timeout, transaction_timeout
		return transient
	}
	return fatal
}

func sqlState(err error) string {
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return serverErr.Code
	}
	return ""
}

// withoutValues drops the message of an error of the database, which may quote values or parts of the query. The class stays.
func withoutValues(err error) error {
	if code := mysqlCode(err); code != 0 {
		return errorf(classify(err), "the database returned error %d; its message is hidden", code)
	}
	serverErr, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	text := "the database returned SQLSTATE " + serverErr.Code
	for _, part := range [][2]string{{"table", serverErr.TableName}, {"column", serverErr.ColumnName}, {"constraint", serverErr.ConstraintName}} {
		if part[1] != "" {
			text += fmt.Sprintf(", %s %q", part[0], part[1])
		}
	}
	return errorf(classify(err), "%s; its message is hidden, and is in the log of the database", text)
}
