package cdc

import "cmp"

// position is the position of a change in PostgreSQL's WAL or MySQL's binlog. The events of a snapshot have the zero value.
//
// The log interleaves transactions, but a row's lock keeps the changes of that row in order, and so does a table's lock for TRUNCATE.
type position struct {
	Connector string `json:"connector"`
	Server    int64  `json:"server,omitempty"` // of MySQL
	Committed int64  `json:"committed"`        // in µs
	File      string `json:"file,omitempty"`   // of MySQL's binlog
	Offset    int64  `json:"offset"`
}

func (p position) known() bool { return p.Offset != 0 }

// before reports whether the change at p is certainly the earlier one. The offset and the time must agree on that, because a clock can
// go back, and a restored or upgraded database can begin with lower offsets.
func (p position) before(q position) bool {
	order := cmp.Or(cmp.Compare(len(p.File), len(q.File)), cmp.Compare(p.File, q.File), cmp.Compare(p.Offset, q.Offset))
	return p.Connector == q.Connector && p.Server == q.Server && p.Committed <= q.Committed && order < 0
}

// stamp tells which of two events of a row is the newer one.
type stamp struct {
	Log       position `json:"log,omitzero"`
	Partition int32    `json:"partition"` // of the captured topic
	Written   int64    `json:"written"`   // in µs, by the connector's clock
}

func (s stamp) millis() int64 { return s.Written / 1000 }

// superseded reports whether an event is older than one that was applied before it. Either a connector has repeated it after a crash, or
// the other event has overtaken it in another partition.
func (s stamp) superseded(applied stamp) bool {
	if s.Log.known() && applied.Log.known() {
		return s.Log.before(applied.Log)
	}
	return s.Partition != applied.Partition && s.Written < applied.Written
}

// following returns the stamp to store for an event. A snapshot keeps the position of the last change, whose predecessors may be repeated.
func (s stamp) following(applied stamp) stamp {
	if !s.Log.known() {
		s.Log = applied.Log
	}
	return s
}
