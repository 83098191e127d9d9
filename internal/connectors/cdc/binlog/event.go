package binlog

// Kind says what an Event means.
type Kind uint8

// The kinds of events.
const (
	Other         Kind = iota // only moves the position: a table map, discarded rows, a rotation
	FileStart                 // comes first, even from the middle of a file. Time and ServerID are those of the file's creation
	PreviousGTIDs             // the transactions in earlier files
	Begin                     // a GTID event. MySQL then sends BEGIN, XA START or DDL as a Query; MariaDB sends neither of the first two
	Query                     // a statement
	RowsQuery                 // the statement that made the following rows
	Insert                    // one row
	Update                    // one row
	Delete                    // one row
	Commit                    // of a transactional engine; others end with a Query
	Prepare                   // XA PREPARE, or XA COMMIT ONE PHASE
	Unreadable                // rows of a captured table that the log does not have whole
	Incident                  // changes of any table may be missing
	Heartbeat                 // the server has sent or skipped all before At
)

func (k Kind) String() string {
	return [...]string{"Other", "FileStart", "PreviousGTIDs", "Begin", "Query", "RowsQuery", "Insert", "Update", "Delete", "Commit",
		"Prepare", "Unreadable", "Incident", "Heartbeat"}[k]
}

// Event is an event of the log, or one row of it. All events of a compressed transaction have the same At and End.
type Event struct {
	Kind     Kind
	Time     uint32   // in seconds
	ServerID uint32   // where the change was first made
	At       Position // its start; for a rotation, that of the new file
	End      int64    // the offset in At.File after it
	Index    int      // counts the events of the log from Begin, which has 0

	// Begin
	GTID       GTID
	Committed  int64 // MySQL: when the first server committed, in microseconds
	Standalone bool  // MariaDB: one statement follows, and no commit

	// Prepare, and MariaDB's Begin of either phase of an XA transaction
	XID      string // as in the server's statements: X'61',X'',1
	OnePhase bool

	// Query; RowsQuery has SQL and Truncated
	Database  string // the session's default
	SQL       []byte
	Truncated bool // SQL has only about the first MiB
	SQLMode   uint64
	Collation uint16 // of character_set_client
	Thread    uint32
	ErrorCode uint16

	// Insert, Update and Delete; Unreadable has Table
	Table         *Table
	Before, After [][]byte // the text of each column; NULL is nil
	Row           int      // counts the rows of one event of the log from 0

	Previous GTIDSet // PreviousGTIDs
	Reason   string  // Unreadable and Incident
}
