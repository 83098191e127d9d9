package capture

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The rows of a COPY share their places in the log. A bad row makes our task stop among them.
// Java's worker has no exactly-once support here, so it would resume at the position of an aborted transaction.
func TestHandBackToDebeziumInsideACopy(t *testing.T) {
	testrun.NeedsLong(t)
	c := startCluster(t)
	r := rig{newDatabase(t, connect.StartPostgres(t)), c, c.worker("exactly.once.source.support", "enabled")}
	r.exec("CREATE TABLE a (id serial PRIMARY KEY, v bigserial, n numeric(5,2) NOT NULL)")
	r.put("max.batch.size=10", "event.converting.failure.handling.mode=fail")
	r.drain()
	good := strings.Repeat("1\n", 255)
	_, err := r.conn.PgConn().CopyFrom(t.Context(), strings.NewReader(good+"NaN\n"+good), "COPY a (n) FROM STDIN")
	check(t, err)
	r.says("has failed.*column n")
	r.stop()
	r.put("decimal.handling.mode=string")
	offset := r.call("GET", "/offsets")
	if !strings.Contains(offset, "messageType:INSERT") {
		t.Fatalf("the offset is outside the transaction: %s", offset)
	}
	check(t, r.w.Stop(t, patience))
	r.w = c.workerIn(debezium(t))
	r.call("PUT", "/resume")
	r.exec("INSERT INTO a (n) VALUES (777)")
	r.w.await(r.name(), "the last row", func() bool {
		records := c.records(r.name() + ".public.a")
		return strings.Contains(string(records[len(records)-1].Value), `"777.00"`)
	})
	r.mirrorsExactly("a")
}
