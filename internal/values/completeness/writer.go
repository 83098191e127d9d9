package completeness

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// WriterHeader is the header that has the Writer of a record, a space, and the time in milliseconds at which the task has met the table.
// That time is the epoch of the records that precede the table's first break.
const WriterHeader = "__millrace.writer"

// Header returns the value of WriterHeader.
func (w Writer) Header(epoch int64) string { return string(w) + " " + strconv.FormatInt(epoch, 10) }

// Writer identifies the source that has written a record, because several may share a topic. Its text is a stored format:
//
//	5d41402a.7d793037a076.9e107d9d
//	origin   server       connector
//
// The origin is a hash of the topic prefix and the table's name, and the server is a hash of the database server's id and address. The
// last part is random. A connector stores all three, so they outlast a failover, a renamed table and a change of its settings.
//
// Debezium and release 0.10.0 write no such header. The Writer of their records has only the origin, which the event's field source gives.
type Writer string

// These stand for the writer of a record without the header.
const (
	UnreadOrigin Writer = ""  // the reader has not looked at the value
	NoOrigin     Writer = "-" // the value is no change event, as after ExtractNewRecordState
)

// Origin returns the writer of a record without the header. table has the names of the database, of the schema if any, and of the table.
func Origin(topicPrefix string, table ...string) Writer {
	parts := slices.DeleteFunc(slices.Clone(table), func(name string) bool { return name == "" })
	if topicPrefix == "" || len(parts) == 0 {
		return NoOrigin
	}
	return Writer(hash(topicPrefix, strings.Join(parts, "."))[:8])
}

// ServerPart returns the part of a Writer that stands for a database server.
func ServerPart(id, address string) string { return hash(id, address)[:12] }

func hash(a, b string) string {
	sum := sha256.Sum256([]byte(a + "\x00" + b))
	return hex.EncodeToString(sum[:])
}

// Named returns the writer that has an origin and the other two parts.
func (w Writer) Named(server, connector string) Writer {
	return w + Writer("."+server+"."+connector)
}

func (w Writer) isNamed() bool { return strings.Contains(string(w), ".") }

func (w Writer) origin() Writer {
	origin, _, _ := strings.Cut(string(w), ".")
	return Writer(origin)
}

// SharesTable reports whether two writers have read the same table of the same server, like a connector and its replacement.
func (w Writer) SharesTable(other Writer) bool {
	end := strings.LastIndexByte(string(w), '.')
	return end > 0 && strings.HasPrefix(string(other), string(w[:end+1]))
}

// IsForeignTo reports whether the records of a writer are known to be about another table than those of a named one.
func (w Writer) IsForeignTo(other Writer) bool { return other.isNamed() && !w.mayBe(other) }

// mayBe reports whether the records of a writer may be about the table of a named one.
func (w Writer) mayBe(named Writer) bool {
	return w == UnreadOrigin || w == NoOrigin || w == named.origin() || w.SharesTable(named)
}
