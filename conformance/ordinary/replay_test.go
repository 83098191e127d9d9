package ordinary

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The column refuses the first state of two orders, of which one is paid later. A row's xmin shows whether it is written again.
func deadLettersOfUpsertSink(s *setup) {
	target := s.newDatabase("copy", "CREATE TABLE orders (id int PRIMARY KEY, state varchar(8))")
	for _, change := range []struct {
		id    int
		state string
	}{{1, "awaiting payment"}, {2, "awaiting payment"}, {3, "new"}, {1, "paid"}} {
		record := &kgo.Record{Topic: s.name, Key: fmt.Appendf(nil, `{"id":%d}`, change.id),
			Value: fmt.Appendf(nil, `{"id":%d,"state":%q}`, change.id, change.state)}
		check(s.T, s.kafka.ProduceSync(s.Context(), record).FirstErr())
	}
	s.connector("sink", target.jdbcSink()+`topics=NAME table.name.format=orders insert.mode=upsert pk.mode=record_key errors.tolerance=all
		errors.deadletterqueue.topic.name=NAME_refused errors.deadletterqueue.topic.replication.factor=1`)
	target.expect(allOrders, "(1,paid) (3,new)")
	s.await("the number of dead letters", "2", func() string { return fmt.Sprint(len(s.records("NAME_refused"))) })
	const untouched = "SELECT xmin FROM orders WHERE id = 3"
	version := target.rows(untouched)
	target.exec("ALTER TABLE orders ALTER state TYPE text")
	s.millrace("", "connect replay NAME-sink --url "+s.worker)
	target.expect(allOrders, `(1,paid) (2,"awaiting payment") (3,new)`)
	target.expect(untouched, version)
}
