package capture

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Several changes can have one place in the log. A row that is too large for Kafka stops the task just after a chosen one.
func TestResumingAmongTheChangesOfOneLSN(t *testing.T) {
	t.Parallel()
	server, c := connect.StartPostgres(t), startCluster(t)
	w := c.worker("exactly.once.source.support", "enabled")
	stopped := func(offset string, write func(rig)) rig {
		r := rig{newDatabase(t, server), c, w}
		r.exec("CREATE TABLE a (id serial PRIMARY KEY, v bigserial, pad text DEFAULT repeat('x', 2000000))")
		r.put("max.batch.size=1", "message.prefix.exclude.list=drain")
		r.drain()
		write(r)
		r.says("has failed.*writing to topic")
		r.stop()
		stored := r.call("GET", "/offsets")
		for field := range strings.FieldsSeq(offset) {
			if !strings.Contains(stored, field+" ") {
				t.Fatalf("the offset lacks %s: %s", field, stored)
			}
		}
		r.put("column.exclude.list=public.a.pad")
		return r
	}
	afterFirstRow := func() rig {
		return stopped("messageType:INSERT lsn_events_processed:1", func(r rig) {
			rows := "first\n" + strings.Repeat("x", 2_000_000) + "\nthird\n"
			_, err := r.conn.PgConn().CopyFrom(t.Context(), strings.NewReader(rows), "COPY a (pad) FROM STDIN")
			check(t, err)
		})
	}
	r := afterFirstRow()
	r.resumesExactly()
	rows, place := c.records(r.name()+".public.a"), regexp.MustCompile(`"lsn":\d+`)
	if first, second := place.Find(rows[0].Value), place.Find(rows[1].Value); first == nil || string(first) != string(second) {
		t.Errorf("the rows are at %s and %s", first, second)
	}

	// A message has the LSN of the change after it. From a subtransaction, it may be sent second.
	r = stopped("messageType:MESSAGE lsn_events_processed:2", func(r rig) {
		r.exec(`BEGIN; INSERT INTO a (pad) VALUES (''); SAVEPOINT s; SELECT pg_logical_emit_message(true, 'once', ''); RELEASE s;
			INSERT INTO a (pad) VALUES (''); INSERT INTO a DEFAULT VALUES; COMMIT`)
	})
	r.resumesExactly()
	if n := len(c.records(r.name() + ".message")); n != 1 {
		t.Errorf("the message is written %d times", n)
	}

	if testrun.Long() {
		r = afterFirstRow()
		check(t, w.Stop(t, patience))
		r.w = c.workerIn(debezium(t))
		r.resumesExactly()
	}
}

func (r rig) resumesExactly() {
	r.call("PUT", "/resume")
	r.exec("INSERT INTO a (v) VALUES (777)")
	r.w.await(r.name(), "the last row", func() bool {
		records := r.c.records(r.name() + ".public.a")
		return strings.Contains(string(records[len(records)-1].Value), `"v":777`)
	})
	r.mirrorsExactly("a")
}
