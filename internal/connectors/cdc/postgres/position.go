package postgres

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

type lsn = pglogrepl.LSN

// position is the source offset at which the task resumes. It is stored with Debezium's fields, under the partition {"server": topic.prefix}:
//
//	lsn_commit             all transactions that commit before it are written
//	txId, ts_usec          the last transaction that was begun
//	messageType            its last message: COMMIT if it is complete
//	lsn, lsn_proc          where that message is
//	lsn_events_processed   how many changes there are written; the rows of a COPY share an LSN
//	snapshot               INITIAL, with snapshot_completed=false, during the first snapshot
//	millrace               the JSON of [state], which Debezium ignores
//	millrace_shapes        the [shape] of each streamed table
type position struct {
	commit lsn
	xid    uint32
	micros int64
	kind   string
	last   lsn
	count  int64
	// initial is true until the first snapshot is complete.
	initial bool
	state
}

// state is the part of a position that Debezium lacks.
type state struct {
	// Timeline is 0 in a position that Debezium or a user has written.
	Timeline int32          `json:"timeline"`
	Trail    walFingerprint `json:"trail,omitzero"`
	// System and Major identify the database cluster and its version. They are empty in a position that an earlier release has written.
	System string `json:"system,omitempty"`
	Major  int    `json:"major,omitempty"`
	// LastCommit is the end of the last transaction that was received, for source.sequence. Keepalives do not move it.
	LastCommit lsn `json:"last_commit,omitempty"`
	// Tables are those whose changes were captured at the last listing, as sorted OIDs, and Filter is a checksum of the lists that chose them.
	Tables []uint32 `json:"tables,omitempty"`
	Filter uint32   `json:"filter,omitempty"`
	// Partitions are the logged partitions whose changes came under the names of those tables, sorted.
	Partitions []uint32 `json:"partitions,omitempty"`
	// Admissions are the transactions that had put those tables into the publication, or attached partitions to them, sorted.
	// Tables share them, so they take less space than an entry for each table.
	Admissions []uint32 `json:"admissions,omitempty"`
	// Unstreamed has the captured tables that Tables lacks. Without it: 1. a captured table waits for a primary key, 2. it gets one and
	// is published, 3. it looks like a table that was renamed from a name that was not captured.
	Unstreamed []uint32 `json:"unstreamed,omitempty"`
	// Horizon is the oldest transaction that was open at the last listing, or 0. Without it: 1. a table changes its owner, which the catalog
	// shows like a rename, 2. years later the user adds it to the lists, 3. it is held.
	Horizon uint32 `json:"horizon,omitempty"`
	// Hidden and Leaving describe the tables that were seen to match an exclusion or a mask: see hidden.go.
	Hidden  oidSet        `json:"hidden,omitempty"`
	Leaving []newlyHidden `json:"leaving,omitempty"`
	// SilencedNames has the names of the silenced tables. Without it: 1. a dump restores the database, 2. they have other OIDs.
	SilencedNames capture.NameSet `json:"silenced_names,omitempty"`
	// ExcludedRoots has the excluded partitioned tables, with true if a setting has named one of their partitions. Without it: 1. the user
	// excludes a table and its oldest partition, 2. that partition is dropped, 3. the others are silenced.
	ExcludedRoots map[uint32]bool `json:"excluded_roots,omitempty"`

	// FormerKeys has the keys of the latest dropped tables. Without it: 1. a table with REPLICA IDENTITY FULL changes, so the WAL does not
	// name its key, 2. it is dropped, 3. the task reads the change, and its record has no key and stops a sink.
	FormerKeys []formerKey `json:"former_keys,omitempty"`
	// RenamedTables and StrayNames have the tables and columns whose changes have had other names since the last listing. See noteNames.
	RenamedTables []uint32       `json:"renamed_tables,omitempty"`
	StrayNames    []unlistedName `json:"stray_names,omitempty"`
	// Protected lets masks and exclusions follow their columns through renames.
	Protected protections     `json:"protected,omitempty"`
	Layouts   capture.Layouts `json:"layouts,omitempty"`
	// moved is true until the first listing of another cluster, whose catalog was written by other transactions.
	moved bool
	// orphaned is true from a move that has dropped unfinished jobs until others take their place.
	orphaned bool
	// shapes stays encoded, because a position goes with each batch.
	shapes string

	capture.Snapshots[uint32]
	Runs runs `json:"runs,omitzero"`
}

func (s *state) fits() bool {
	return len((&position{state: *s}).fields().JSON()) <= capture.OffsetBytes
}

// job is the remaining work of the snapshot of a table, which is identified by its OID.
type job = capture.Job[uint32]

// executeSignal changes the jobs as a signal asks, or not at all.
func (p *position) executeSignal(sig capture.Signal, tables listing) error {
	return p.ExecuteSignal(sig, p.scope(tables))
}

func (p *position) scope(tables listing) capture.Scope[uint32] {
	matching := func(expressions string) (oids []uint32, err error) {
		found, err := tables.matching(expressions)
		for _, t := range found {
			oids = append(oids, t.oid)
		}
		return oids, err
	}
	return capture.Scope[uint32]{Matching: matching, Fits: p.fits, Initial: p.initial}
}

// Values of messageType that are not changes.
const (
	kindBegin  = "BEGIN"
	kindCommit = "COMMIT"
)

// partial reports whether the transaction xid is written only in part.
func (p *position) partial() bool { return p.kind != "" && p.kind != kindCommit }

// skipTo moves the position forward over log that the connector has not read.
func (p *position) skipTo(at lsn) {
	if at > p.commit {
		p.commit, p.Trail.From, p.Trail.End = at, at, 0
	}
}

// move forgets the log of the former cluster. Unless the OIDs are known to be kept, it drops the jobs: after a restore from a dump, the
// OID of a job names no table, or another one.
func (p *position) move(keepsOIDs bool) {
	*p = position{initial: p.initial, state: p.state}
	p.Runs, p.Trail, p.LastCommit, p.moved = runs{}, walFingerprint{}, 0, true
	p.shapes, p.FormerKeys = "", nil
	p.Horizon, p.Leaving = 0, nil
	if !keepsOIDs {
		p.forgetOIDs()
	}
	if !keepsOIDs && len(p.Snapshot)+len(p.Incremental) > 0 {
		p.Snapshot, p.Incremental, p.orphaned = nil, nil, true
	}
}

// forgetOIDs leaves only the names of what is hidden.
func (s *state) forgetOIDs() {
	s.Held, s.Silenced, s.Hidden, s.ExcludedRoots = nil, nil, nil, nil
	s.Protected = slices.Clone(s.Protected)
	for i := range s.Protected {
		s.Protected[i].Table = 0
	}
}

func (p *position) fields() connect.Fields {
	own, _ := json.Marshal(p.state) // numbers and strings
	f := connect.Fields{"lsn_commit": int64(p.commit), "ts_usec": p.micros, "millrace": string(own)}
	last, kind := p.commit, kindCommit
	if p.partial() {
		last, kind, f["lsn_events_processed"] = p.last, p.kind, p.count
	}
	f["lsn"], f["lsn_proc"], f["messageType"] = int64(last), int64(last), kind
	if p.shapes != "" {
		f["millrace_shapes"] = p.shapes
	}
	if p.xid != 0 {
		f["txId"] = int64(p.xid)
	}
	if p.initial {
		f["snapshot"], f["snapshot_completed"] = "INITIAL", false
	}
	return f
}

func parsePosition(f connect.Fields) (p position, err error) {
	for _, name := range []string{"lsn", "lsn_proc", "lsn_commit", "lsn_events_processed", "txId"} {
		if n, whole := f[name].(int64); (f[name] != nil || name == "lsn") && (!whole || n < 0) {
			return p, fmt.Errorf("the field %s of the offset must be a whole number, and not negative", name)
		}
	}
	p = position{commit: lsn(f.Int("lsn_commit")), xid: uint32(f.Int("txId")), micros: f.Int("ts_usec"), last: lsn(f.Int("lsn"))}
	if p.xid != 0 && f["lsn_proc"] != nil {
		p.kind = f.Text("messageType")
	}
	if p.kind == "MESSAGE" && f["millrace"] == nil { // Debezium keeps the count of the change before
		p.count = 1
	} else if p.partial() && p.kind != kindBegin {
		p.count = max(1, f.Int("lsn_events_processed"))
	}
	if f["lsn_commit"] == nil && f["lsn_proc"] == nil { // of Debezium's snapshot, or of a user
		p.commit = p.last
	}
	p.shapes = f.Text("millrace_shapes")
	if _, err := parseShapes(p.shapes); err != nil {
		return p, errors.New("the field millrace_shapes of the offset is not as the connector wrote it")
	}
	p.initial = capture.SnapshotUnfinished(f)
	if f["millrace"] == nil {
		p.LastCommit = lsn(f.Int("lsn_commit"))
	} else if err := json.Unmarshal([]byte(f.Text("millrace")), &p.state); err != nil || !p.Runs.valid() {
		return p, errors.New("the field millrace of the offset is not as the connector wrote it")
	}
	return p, nil
}

func checkOffsets(c connect.Config, at map[*connect.Partition]connect.Fields) error {
	return capture.CheckOffsets(c, at, parsePosition)
}
