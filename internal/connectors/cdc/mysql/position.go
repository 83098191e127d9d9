package mysql

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// position is the source offset at which the task resumes. It is stored with Debezium's fields, under the partition {"server": topic.prefix}:
//
//	file, pos           a place between two transactions; all before it are written
//	gtids               all transactions that are written, if the server has GTIDs
//	ts_sec, server_id   the time and the origin of the last of them
//	millrace            the JSON of [state], which Debezium ignores
//	millrace_tables     the tables that are accounted for, as a [tableSet]
type position struct {
	at       binlog.Position
	gtids    *binlog.GTIDSet // nil: only the file counts
	seconds  int64
	serverID uint32
	// accounted has the captured tables that need no further snapshot job. A table enters when its snapshot is planned or the settings ask
	// for none, and when the log creates it. It leaves when it loses its name or leaves the lists, and at a gap while the catalog hides it.
	accounted tableSet
	state
}

// state is the part of a position that Debezium lacks.
type state struct {
	// Log identifies the file of the position. It is zero until the task has read from that file.
	Log fileID `json:"log,omitzero"`
	// Partial are the transactions that are written in part. After a failover another may come first, so there can be several.
	Partial   []partialTransaction `json:"partial,omitempty"`
	Inherited debeziumProgress     `json:"inherited,omitzero"`
	Prepared  []preparedXA         `json:"prepared,omitempty"`
	replication
	// Lists are nil in a position that Debezium or a user has written.
	Lists     *lists    `json:"lists,omitempty"`
	Creations creations `json:"creations,omitzero"`
	// FormerLists are the lists from before the user changed them. They are kept until the added tables have joined the capture. Without
	// them: 1. the user adds a table to the lists, 2. the task restarts before it has joined, 3. it looks like a table that was renamed
	// with sql_log_bin=0, and is held.
	FormerLists *lists `json:"former_lists,omitempty"`
	// Announced has the tables of a CREATE TABLE IF NOT EXISTS that are not accounted for. Without it they would be held in the same way.
	Announced capture.NameSet `json:"announced,omitempty"`
	protections
	// Joining says that tables are pending. Only `millrace connect move` reads it.
	Joining bool `json:"joining,omitempty"`
	// Initial is true until a snapshot of all tables is complete. Its jobs are those of Snapshot, and the log is read during them too.
	Initial bool `json:"initial,omitempty"`
	capture.Snapshots[relation]
}

// fileID distinguishes a binlog file from one of the same name on another server, or after a reset.
type fileID struct {
	Name    string `json:"name"`
	Created uint32 `json:"created"`
	Server  uint32 `json:"server"`
	UUID    string `json:"uuid,omitempty"` // of the server that it was read from; MariaDB has none
	// Interrupted says that the task has since found that server running without a complete log.
	Interrupted bool `json:"interrupted,omitempty"`
}

func (f fileID) isOf(s server) bool { return f != fileID{} && f.Server == s.id && f.UUID == s.uuid }

// partialTransaction is the written part of a transaction. It counts rows and not events, because a replica divides a transaction into different
// events.
type partialTransaction struct {
	ID   string `json:"id"`
	Rows int64  `json:"rows"` // that are written; DDL counts as one
}

// debeziumProgress is the part of a transaction that Debezium has already written: some events, and some rows of the next event.
type debeziumProgress struct {
	At     binlog.Position `json:"at"`
	Events int             `json:"events"`
	Rows   int             `json:"rows"`
}

// job is the remaining work of the snapshot of a table.
type job = capture.Job[relation]

// queue returns the jobs whose first one is to be copied now, or nil.
func (s *state) queue() *[]job {
	switch {
	case len(s.Snapshot) > 0:
		return &s.Snapshot
	case len(s.Incremental) > 0 && !s.Paused:
		return &s.Incremental
	}
	return nil
}

func (p *position) fits() bool { return len(p.fields().JSON()) <= capture.OffsetBytes }

var errOffsetFull = errors.New("the connector's offset cannot track this many snapshots; list fewer tables in table.include.list and " +
	"add the others later, or use another connector")

// ifItFits makes a change of tables, jobs and divergences. It takes that back if it fails, or if the offset could not be stored any more.
func (p *position) ifItFits(change func() error) error {
	before := *p
	before.Snapshot, before.Incremental, before.Divergences = slices.Clone(p.Snapshot), slices.Clone(p.Incremental), slices.Clone(p.Divergences)
	err := change()
	if err == nil && !p.fits() {
		err = fmt.Errorf("%d of %d tables need a snapshot: %w", len(p.Snapshot), len(p.accounted.hashes), errOffsetFull)
	}
	if err != nil {
		*p = before
	}
	return err
}

// leaveFile forgets the positions in a log that the server does not have. The GTIDs stay.
func (p *position) leaveFile() {
	p.Log = fileID{}
	for i := range p.Prepared {
		p.Prepared[i].At = binlog.Position{}
	}
}

// skipTo moves the position over log that the task has not read.
func (p *position) skipTo(f fence, now time.Time) {
	p.at, p.gtids, p.seconds = f.at, f.gtids, now.Unix()
	p.Log, p.Partial, p.Inherited, p.Prepared = fileID{}, nil, debeziumProgress{}, nil
	p.Creations = creations{}
}

func (p *position) fields() connect.Fields {
	own, _ := json.Marshal(p.state) // numbers and strings
	f := connect.Fields{"file": p.at.File, "pos": p.at.Offset, "ts_sec": p.seconds, "server_id": int64(p.serverID), "millrace": string(own)}
	f["millrace_tables"] = p.accounted.text
	if p.gtids != nil {
		f["gtids"] = p.gtids.String()
	}
	return f
}

func binlogPositionOf(f connect.Fields) binlog.Position {
	return binlog.Position{File: f.Text("file"), Offset: max(f.Int("pos"), firstEvent)}
}

func parsePosition(f connect.Fields) (p position, err error) {
	for _, name := range []string{"pos", "event", "row", "ts_sec", "server_id"} {
		if n, whole := f[name].(int64); (f[name] != nil || name == "pos") && (!whole || n < 0) {
			return p, fmt.Errorf("the field %s of the offset must be a whole number, and not negative", name)
		}
	}
	p = position{at: binlogPositionOf(f), seconds: f.Int("ts_sec"), serverID: uint32(f.Int("server_id"))}
	if p.at.File == "" {
		return p, errors.New("the field file of the offset must name a file of the binary log")
	}
	text, isText := f["gtids"].(string)
	gtids, err := binlog.ParseGTIDSet(text)
	switch {
	case err != nil:
		return p, fmt.Errorf("the field gtids of the offset: %w", err)
	case !isText && f["gtids"] != nil:
		return p, errors.New("the field gtids of the offset must be a string")
	case text != "" || isText && f["millrace"] != nil:
		p.gtids = &gtids
	}
	if f["millrace"] == nil {
		p.Initial = capture.SnapshotUnfinished(f)
		if f.Int("row") > 0 { // otherwise the field event may count what has followed a commit
			p.Inherited = debeziumProgress{p.at, int(f.Int("event")), int(f.Int("row"))}
		}
	} else if err := json.Unmarshal([]byte(f.Text("millrace")), &p.state); err != nil {
		return p, errors.New("the field millrace of the offset is not as the connector wrote it")
	}
	var intact bool
	if p.accounted, intact = parseTableSet(f.Text("millrace_tables")); !intact {
		return p, errors.New("the field millrace_tables of the offset is not as the connector wrote it")
	}
	if p.Log.Name != p.at.File { // a user has moved the position
		p.Log = fileID{}
	}
	return p, nil
}

func checkOffsets(c connect.Config, at map[*connect.Partition]connect.Fields) error {
	return capture.CheckOffsets(c, at, parsePosition)
}
