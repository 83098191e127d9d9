package postgres

import (
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"
)

// logHistory describes the history of a server's WAL.
type logHistory struct {
	system   string
	major    int
	timeline int32
	end      lsn
	// switches is the history file of the timeline, if a position is of another one. A line is "TIMELINE\tITS END\tREASON".
	switches  string
	rewritten bool // see walFingerprint
}

// elsewhere reports whether the server and the position belong to different database clusters.
func (h logHistory) elsewhere(p *position) bool { return p.System != "" && p.System != h.system }

// upgraded reports whether pg_upgrade has carried a slot over from the cluster of a position. It does so from version 17 on, and only
// if the slot has nothing left to send. It creates the slot right after it has begun a new segment of the log.
func (h logHistory) upgraded(p *position, s *slot) bool {
	const before = 4 * pageSize // what the server may have written in that segment by then
	return p.Major >= 17 && h.major > p.Major && s.intoSegment < before
}

// has reports whether the server's log is the one that was read up to a position. After a failover or a restore it may not be.
func (h logHistory) has(p *position) bool {
	if h.rewritten || h.elsewhere(p) {
		return false
	}
	for line := range strings.Lines(h.switches) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == fmt.Sprint(p.Timeline) {
			end, err := pglogrepl.ParseLSN(f[1])
			return err == nil && p.commit <= end
		}
	}
	return p.commit <= h.end
}

// gap says why a slot cannot deliver all changes after a position, or returns "". strategy is offset.mismatch.strategy.
func gap(p *position, s *slot, h logHistory, strategy string) string {
	switch {
	case s == nil:
		return "does not exist"
	case s.lost:
		return "was invalidated by the server (see " + s.lostBy() + ")"
	case h.elsewhere(p):
		if h.upgraded(p, s) || strategy != "" && strategy != "trust_offset" {
			return ""
		}
		return "is in another database cluster, and pg_upgrade has not carried it over " +
			"(if it was created there before the first write, nothing is missing: set offset.mismatch.strategy=trust_slot)"
	case !h.has(p):
		return "is on a server whose log does not have that position, as after a restore or a failover to a standby that was behind"
	case s.confirmed > p.commit && p.commit != 0 && (strategy == "trust_offset" || strategy == "" && p.Timeline != 0):
		return fmt.Sprintf("is already at %s, because it was created again or another client has read it", s.confirmed)
	}
	return ""
}
