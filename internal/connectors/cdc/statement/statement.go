// Package statement finds the verb and the target tables of a statement in the log of MySQL or MariaDB.
//
// It has no grammar. The server has accepted each statement, so a few keywords tell all that change capture needs.
package statement

import "strings"

// Kind is what a statement does.
type Kind uint8

// The kinds.
const (
	Unknown Kind = iota // its tables are all names in it
	Inert               // changes no table that can be captured. It may have a password, so it is never published

	Begin
	Commit
	Rollback
	Savepoint
	RollbackTo
	XAStart
	XAEnd
	XAPrepare
	XACommit
	XACommitOnePhase
	XARollback

	Write // changes rows of some of its tables. Without tables it calls a routine, which may change any

	CreateTable
	AlterTable
	RenameTable
	DropTable
	Truncate
	DropDatabase
	Definition // of a database, view, trigger, routine, event or sequence
)

// Defines reports whether the kind is DDL of a database.
func (k Kind) Defines() bool { return k >= CreateTable }

// Session has the settings of the database session that affect how a statement is parsed.
type Session struct {
	Database  string
	SQLMode   uint64 // as in a query event
	MariaDB   bool
	LowerCase bool // lower_case_table_names=1
}

// Statement is what Parse has found.
type Statement struct {
	Kind     Kind
	Database string // of the first object that it names, or else the session's
	Tables   []Name
	Renames  []Rename // in the order in which they act
	Label    string   // a savepoint in lower case, or an XA transaction as X'6a',X'',1
	Unlogged bool     // it is DDL that may add or remove rows, for which the log has no events
	Replaces bool     // it is CREATE OR REPLACE TABLE

	ChangesKey bool     // it drops or adds the primary key
	Converts   bool     // it converts all text columns to another character set
	Columns    []Column // that ALTER TABLE changes
	Defaulted  []string // the columns of ALTER COLUMN … SET DEFAULT
	Optimized  []Name   // the tables of OPTIMIZE, which rebuilds them with the same rows

	Move    Move // of rows between a partition of the first table and Partner
	Partner Name
	Clears  Clearing
}

// Clearing is a way in which ALTER TABLE removes all rows of partitions.
type Clearing int

// The clearings.
const (
	NoClearing Clearing = iota
	DropPartition
	TruncatePartition
)

// Move is a way in which ALTER TABLE moves rows between a partition and another table.
type Move int

const (
	NoMove   Move = iota
	Exchange      // EXCHANGE PARTITION … WITH TABLE
	Detach        // MariaDB's CONVERT PARTITION … TO TABLE, which creates that table
	Attach        // MariaDB's CONVERT TABLE … TO PARTITION, which removes that table
)

// Column is the change of a column.
type Column struct {
	From, To string // its names before and after; "" if it is added or dropped
	Type     string // the first word of its type after MODIFY or CHANGE, in lower case
	Null     bool   // it is added, and is NULL in all existing rows
	Serial   bool   // MODIFY or CHANGE gives it AUTO_INCREMENT, which it may have had
	// Length and Scale are the numbers in the parentheses after Type, or 0.
	Length, Scale int
}

// Name names a table.
type Name struct{ Database, Table string }

func (n Name) String() string { return n.Database + "." + n.Table }

// Rename gives a table another name.
type Rename struct{ From, To Name }

// Migrates reports whether gh-ost or pt-online-schema-change puts its copy of a table in that table's place.
func (r Rename) Migrates() bool {
	// The second tool adds underscores until the name is free.
	extra, percona := strings.CutSuffix(r.From.Table, "_"+r.To.Table+"_new")
	return r.From.Database == r.To.Database && (r.From.Table == "_"+r.To.Table+"_gho" || percona && strings.Trim(extra, "_") == "")
}
