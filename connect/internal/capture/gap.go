package capture

import (
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"
)

// history is what a server says about its log.
type history struct {
	timeline int32
	end      lsn
	// switches is the history file of the timeline, if a position is of another one. A line is "TIMELINE\tITS END\tREASON".
	switches  string
	rewritten bool // see trail
}

// has reports whether the server's log is the one that was read up to a position. After a failover or a restore it may not be.
func (h history) has(p *position) bool {
	if h.rewritten {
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
func gap(p *position, s *slot, h history, strategy string) string {
	switch {
	case s == nil:
		return "does not exist"
	case s.lost:
		return "was invalidated by the server (see max_slot_wal_keep_size)"
	case !h.has(p):
		return "is on a server whose log does not have that position, as after a restore or a failover to a standby that was behind"
	case s.confirmed > p.commit && p.commit != 0 && (strategy == "trust_offset" || strategy == "" && p.Timeline != 0):
		return fmt.Sprintf("is already at %s, because it was created again or another client has read it", s.confirmed)
	}
	return ""
}
