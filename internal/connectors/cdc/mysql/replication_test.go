package mysql

import (
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
)

// The position is after transaction 10, and the server now has log_slave_updates. Its log has the transaction first and the next.
func TestAHoleInTheLogIsAGapIfTheServerHasJustGotTheOption(t *testing.T) {
	for _, x := range []struct {
		before replication
		first  int
		want   string
	}{
		{replication{new(""), true}, 11, "c 1=1, c 2=2"},
		{replication{new(""), true}, 13, "gap of all tables"},
		{replication{new("0-2-12"), true}, 13, "c 1=1, c 2=2"},
		{replication{new("0-1-14"), true}, 17, "gap of all tables"},
		{replication{new("0-1-18"), true}, 17, "c 1=1, c 2=2"}, // it has replicated nothing since
		{replication{new(""), false}, 13, "c 1=1, c 2=2"},      // a filter leaves holes too
	} {
		l := newPaperLog(server{id: 1, gtids: true, mariaDB: true, variables: pairsOf("log_slave_updates=ON")}, 1)
		p := position{at: l.end, gtids: new(sure(binlog.ParseGTIDSet("0-1-10")))}
		p.Log, p.replication = fileID{Name: l.end.File, Created: 1, Server: 1}, x.before
		l.log(x.first, "BEGIN", "t - 1=1", "COMMIT")
		l.log(x.first+1, "BEGIN", "t - 2=2", "COMMIT")
		h := &logHistory{server: l.server, applied: []binlog.GTID{{Server: 1, Number: uint64(x.first + 1)}}}
		b := newBench(benchConfig(), l, p.fields())
		b.noteReplication(h)
		b = newBench(b.config, l, b.offset()) // a restart forgets nothing
		b.noteReplication(h)
		b.expect(t, x.want)
		if b.OwnOnly != (len(b.topic) == 0) {
			t.Errorf("%+v: the offset is %v", x, b.offset())
		}
	}
}

func TestAServerWhoseReplicationMayLeaveNoTraceIsNamed(t *testing.T) {
	for variables, want := range map[string]int{"": 1, "gtid_mode=ON": 0, "log_replica_updates=ON": 0, "version=10.11.6-MariaDB": 0} {
		if got := (&serverInfo{server: serverWith(variables)}).losses(); len(got) != want {
			t.Errorf("%s: %q", variables, got)
		}
	}
}

func TestAPromotedPrimaryThatIsReadOnlyHasNoGap(t *testing.T) {
	running, stopped := []channel{{running: true}}, []channel{{}}
	for _, x := range []struct {
		variables     string
		channels      []channel
		ownOnly, want bool
	}{
		{"read_only=ON", stopped, true, false},
		{"read_only=ON", stopped, false, true},
		{"", running, true, true},
		{"wsrep_on=ON", nil, true, true},
		{"log_bin=OFF", nil, true, true},
		{"log_slave_updates=ON", running, false, false},
		{"server_id=2", running, true, false},
	} {
		var p position
		p.Log, p.OwnOnly = fileID{Server: 1}, x.ownOnly
		if got := p.isInterrupted(serverWith(x.variables), x.channels); got != x.want {
			t.Errorf("%+v: %t", x, got)
		}
	}
}
