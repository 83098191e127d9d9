package binlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// Options say what a Reader reads. Their functions run in the goroutine that calls Next.
type Options struct {
	ServerID uint32   // the server disconnects another replica with this id. Not used with ToEnd
	From     Position // used if After is nil
	After    *GTIDSet // asks for all transactions that are not in the set

	// ToEnd makes Next return io.EOF at the end of the log. A server that shuts down can end it earlier.
	ToEnd     bool
	Heartbeat time.Duration // how often an idle server sends a heartbeat
	Silence   time.Duration // how long the reader waits for a byte; 0 is for ever

	// Captures is asked at each table map whether to return the table's rows. With nil, all rows are returned.
	Captures func(database, table string) bool
	Queries  bool // return RowsQuery events

	// Reserve, if set, is called with the total memory that the reader is about to hold, whenever that changes. Less than 1 MiB counts as 0.
	Reserve func(bytes int) error
}

// seekFactor lengthens Options.Silence while the server looks for a GTID, since it may send nothing in that time.
const seekFactor = 20

// Dump asks the server for its log. It takes the connection over, and closes it on failure. The context covers only this call.
// If the server cannot send the log, Next returns its error.
func Dump(ctx context.Context, conn *mywire.Conn, o Options) (*Reader, error) {
	stream, err := o.request(ctx, conn)
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("asking for the binary log: %w", err)
	}
	return newReader(stream, conn.MariaDB(), o), nil
}

func (o Options) request(ctx context.Context, conn *mywire.Conn) (*mywire.Stream, error) {
	// The server's writes wait while Kafka is slow. Capability 4 is that of a replica that knows MariaDB's GTIDs.
	settings := fmt.Sprintf(`SET net_write_timeout = 3600, @mariadb_slave_capability = 4,
		@master_binlog_checksum = 'CRC32', @source_binlog_checksum = 'CRC32',
		@master_heartbeat_period = %d, @source_heartbeat_period = %[1]d`, o.Heartbeat.Nanoseconds())
	switch {
	case o.After == nil:
	case conn.MariaDB() && len(o.After.spans) > 0, !conn.MariaDB() && len(o.After.domains) > 0:
		return nil, errors.New("the position has GTIDs of another product; MySQL and MariaDB cannot continue each other's log")
	case conn.MariaDB(): // without the strict mode, a server that lacks the GTID goes on with a later one
		settings += ", @slave_gtid_strict_mode = 1, @slave_connect_state = " + mywire.String(o.After.String())
	}
	if err := conn.Exec(ctx, settings); err != nil {
		return nil, err
	}
	return conn.Stream(o.command(conn.MariaDB()))
}

// startsFar reports whether the offset is too large for the command. The reader then discards the file up to there.
func (o Options) startsFar() bool { return o.After == nil && o.From.Offset > math.MaxUint32 }

// command returns one of:
//
//	0x12 │ offset (4) │ flags (2) │ server id (4) │ file
//	0x1e │ flags (2) │ server id (4) │ length of a file's name (4) │ offset (8) │ length of the set (4) │ set
func (o Options) command(mariaDB bool) []byte {
	const (
		dump, dumpGTID = 0x12, 0x1e
		nonBlocking    = 1
		exactOffsets   = 2 // MySQL sends heartbeats with 64 bits. MariaDB sends annotations, whose lengths the reader must count
	)
	order := binary.LittleEndian
	flags, id := uint16(exactOffsets), o.ServerID
	if o.ToEnd {
		flags, id = flags|nonBlocking, 0
	}
	replica := order.AppendUint32(order.AppendUint16(nil, flags), id)
	from := o.From
	switch {
	case o.After != nil && !mariaDB:
		set := o.After.binary()
		out := append([]byte{dumpGTID}, replica...)
		out = order.AppendUint64(order.AppendUint32(out, 0), firstOffset)
		return append(order.AppendUint32(out, uint32(len(set))), set...)
	case o.After != nil:
		from = Position{}
	case o.startsFar():
		from.Offset = firstOffset
	}
	out := order.AppendUint32([]byte{dump}, uint32(max(from.Offset, firstOffset)))
	return append(append(out, replica...), from.File...)
}
