package mysql

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
)

// replication is what the server had replicated at the start of the last session. It is part of stored offsets.
type replication struct {
	// Applied is MariaDB's gtid_slave_pos, the result of readTraces for MySQL, or nil. Without it: 1. the connector stops, 2. the server
	// replicates without log_slave_updates, 3. it becomes the primary again, and its log continues as if nothing were missing.
	Applied *string `json:"applied,omitempty"`
	// OwnOnly says that the server lacked log_slave_updates. Without it: 1. and 2. as above, 3. the server gets the option, and looks
	// like any replica.
	OwnOnly bool `json:"own_only,omitempty"`
}

// isNew reports whether Applied is known, and lacks an entry.
func (r replication) isNew(entry string) bool {
	return r.Applied != nil && !slices.Contains(strings.Split(*r.Applied, ","), entry)
}

func (h *logHistory) replication() replication {
	entries := slices.Clone(h.traces)
	for _, g := range h.applied {
		entries = append(entries, g.String())
	}
	r := replication{OwnOnly: !h.server.logsReplicated()}
	if h.server.mariaDB || r.OwnOnly {
		r.Applied = new(strings.Join(entries, ","))
	}
	return r
}

// noteReplication takes the history of a session's server, whose log continues from the position.
//
// A MariaDB that has got log_slave_updates may have replicated before that, or only afterwards. Only the numbers of the logged
// transactions tell which. So the position keeps its former state until the stream has checked them up to the horizon.
func (s *stream) noteReplication(h *logHistory) {
	now := h.replication()
	gained := s.OwnOnly && !now.OwnOnly && s.Log.isOf(h.server)
	if gained && slices.ContainsFunc(h.applied, func(g binlog.GTID) bool { return s.isNew(g.String()) }) {
		s.unchecked = &now
	} else {
		s.replication = now
	}
}

// checkNumber checks the first event of a transaction. The sequence number of its GTID must follow one that was read, or that was
// replicated before.
func (s *stream) checkNumber(e *binlog.Event) error {
	if s.unchecked == nil || s.gtids == nil || e.GTID.Number <= 1 {
		return nil
	}
	previous := e.GTID
	previous.Number--
	applied, _ := binlog.ParseGTIDSet(*s.Applied) // an edited one counts as empty
	if s.gtids.Has(previous) || applied.Has(previous) {
		return nil
	}
	return s.gap(e.At, "the server has replicated before it got log_slave_updates, so its log lacks transactions before "+e.GTID.String())
}

// isInterrupted reports whether the position's server is in a state in which rows change without a trace in its log.
//
// A promoted primary that is read-only for a moment looks like a stopped replica. With OwnOnly, a later session sees whether it was one.
func (p *position) isInterrupted(s server, channels []channel) bool {
	runs := s.on("wsrep_on") || slices.ContainsFunc(channels, func(c channel) bool { return c.running })
	unlogged := !s.logsReplicated() && s.replicates(channels) && (runs || !p.OwnOnly)
	return p.Log.isOf(s) && !s.isReader() && (!s.on("log_bin") || unlogged)
}

// traceless returns a sentence if the server could replicate without logging, and show nothing of it afterwards.
func (s server) traceless() string {
	if s.gtids || s.logsReplicated() {
		return ""
	}
	return "The server has neither GTIDs nor log_replica_updates. If it is a replica for a time while the connector is away, " +
		"those changes can be lost without a sign. Set gtid_mode=ON, or put log_replica_updates into its option file and restart it."
}
