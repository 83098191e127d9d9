package sql

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// sessionTimeout is the least that a broker allows.
const sessionTimeout = 6 * time.Second

// connectWorker is a process of a group of workers.
type connectWorker struct {
	*process.Process
	url, file string
}

func (m mill) newWorker(t testing.TB, group string, settings ...string) *connectWorker {
	w := &connectWorker{url: "http://" + process.FreeAddr(t), file: filepath.Join(t.TempDir(), "worker.properties")}
	settings = append(settings, "bootstrap.servers="+m.kafka, "listeners="+w.url, "group.id="+group, "rest.advertised.host.name=127.0.0.1",
		"key.converter=JsonConverter", "value.converter=JsonConverter", "offset.storage.partitions=1", "status.storage.partitions=1",
		"scheduled.rebalance.max.delay.ms=0", fmt.Sprint("session.timeout.ms=", sessionTimeout.Milliseconds()), "heartbeat.interval.ms=500")
	for _, of := range []string{"config", "offset", "status"} {
		settings = append(settings, of+".storage.topic="+group+"-"+of, of+".storage.replication.factor=1")
	}
	must(0, os.WriteFile(w.file, []byte(strings.Join(settings, "\n")), 0o600))(t)
	w.start(t)
	return w
}

func (w *connectWorker) start(t testing.TB) {
	w.Process = process.Start(t, "the worker", exec.Command(node.Binary(t), "connect", "worker", w.file))
	w.AwaitPort(t, strings.TrimPrefix(w.url, "http://"), patience)
}

// run repeats a command until it succeeds, since the workers may be in a rebalance.
func (m mill) run(t testing.TB, w *connectWorker, input string, args ...string) (stdout string) {
	t.Helper()
	args = append(args, "-X", "bootstrap.servers="+m.kafka, "-X", "schema.registry.url=http://"+m.registry, "-X", "connect.url="+w.url)
	for deadline := time.Now().Add(patience); ; time.Sleep(500 * time.Millisecond) {
		stdout, stderr, err := node.Run(t, input, args...)
		if err == nil {
			return stdout
		}
		if time.Now().After(deadline) {
			t.Fatalf("millrace %s: %v\n%s%s", args, err, stdout, stderr)
		}
	}
}

// Each view has the columns k, n and total. Each of its statements has the row with the key 0, which no change concerns.
var viewStatements = map[string][]string{
	"by_region": {
		"select c.region as k, <N> as n, <T> as total from ORDERS o <J> CUSTOMERS c on c.id = o.customer_id " +
			"where (o.id = 0 or <W>) and c.region is not null group by 1",
		"select coalesce(c.region, 'none') as k, <N> as n, <T> as total from ORDERS o left join CUSTOMERS c on c.id = o.customer_id " +
			"group by 1 having min(o.id) = 0 or count(*) > <I>",
	},
	"by_order": {
		"select o.id::text as k, o.customer_id as n, o.amount as total from ORDERS o where o.id = 0 or <W>",
		"select o.id::text as k, rank() over (partition by o.status order by o.id) as n, o.amount * 2 as total from ORDERS o " +
			"where o.id = 0 or o.customer_id in (select c.id from CUSTOMERS c where c.region <> 'eu')",
	},
	"by_customer": {
		"select c.id::text as k, <N> as n, <T> as total from CUSTOMERS c left join ORDERS o on o.customer_id = c.id and <W> group by 1",
		"select c.id::text as k, (select count(*) from ORDERS o where o.customer_id = c.id) as n, null::numeric as total from CUSTOMERS c " +
			"where c.id = 0 or not exists (select 1 from ORDERS o where o.customer_id = c.id and <W>)",
	},
}

var viewParts = map[string][]string{
	"<N>": {"count(o.id)", "count(distinct o.status)", "max(o.id)", "count(*) filter (where o.status = 'paid')"},
	"<T>": {"sum(o.amount)", "min(o.amount)", "max(o.amount) - min(o.amount)", "round(avg(o.amount), 2)"},
	"<J>": {"join", "left join", "right join", "full join"},
	"<W>": {"o.status = 'paid'", "o.amount > 50", "o.status <> 'new' and o.id % 2 = 0", "o.amount is null"},
	"<I>": {"0", "5", "12"},
}

func randomViewStatement(dice *rand.Rand, view string) string {
	return symbol.ReplaceAllStringFunc(oneOf(dice, viewStatements[view]...), func(part string) string { return oneOf(dice, viewParts[part]...) })
}

func randomChange(dice *rand.Rand) string {
	id, customer := 1+dice.IntN(120), 1+dice.IntN(20)
	amount := oneOf(dice, "null", "0", fmt.Sprintf("%d.%02d", dice.IntN(100), dice.IntN(100)), fmt.Sprint(dice.IntN(100)))
	upsert := fmt.Sprintf("insert into orders values (%d, %d, '%s', %s) on conflict (id) do update "+
		"set customer_id = excluded.customer_id, status = excluded.status, amount = excluded.amount", id, customer,
		oneOf(dice, "new", "paid", "refunded"), amount)
	move := fmt.Sprintf("insert into customers values (%d, '%s') on conflict (id) do update set region = excluded.region", customer,
		oneOf(dice, regions...))
	return oneOf(dice, upsert, upsert, upsert, upsert, upsert, move, move, fmt.Sprint("delete from orders where id = ", id),
		fmt.Sprint("delete from customers where id = ", customer), fmt.Sprint("update orders set status = 'paid' where customer_id = ", customer),
		fmt.Sprintf("update orders set id = id + 1 where id = %d and not exists (select from orders where id = %d)", id, id+1))
}

const viewManifest = `
--- {apiVersion: millrace.io/v1, kind: MaterializedView, metadata: {name: %[1]s}, spec: {every: 500ms, format: %[2]s, key: [k],
  columns: {k: text, n: bigint, total: "numeric(18,2)"}, query: %[3]q}}
--- {apiVersion: kafka.strimzi.io/v1, kind: KafkaConnector, metadata: {name: %[1]s-sink}, spec: {class: JdbcSinkConnector, config: {
  topics: %[1]s, connection.url: %[4]q, connection.user: postgres, auto.create: true, insert.mode: upsert, pk.mode: record_key,
  delete.enabled: true, consumer.override.session.timeout.ms: 6000, consumer.override.heartbeat.interval.ms: 500, %[5]s}}}
`

// Changes in PostgreSQL go through CDC, views and JDBC sinks back into PostgreSQL, while the statements change and the workers of
// all three are killed or paused. Whenever the changes stop, each sink's table must become PostgreSQL's own answer.
func TestViewsEqualPostgresAfterKills(t *testing.T) {
	testrun.NeedsWhole(t)
	m, db, dice := up(t), postgres(t), rand.New(rand.NewPCG(testrun.Seed(t), 0))
	kills := 3
	if testrun.Long() {
		kills = setting(t, "KILLS", 50)
	}
	address := fmt.Sprintf("%s:%d/postgres", db.Config().Host, db.Config().Port)
	change := func(count int) {
		for range count {
			must(db.Exec(t.Context(), randomChange(dice)))(t)
		}
	}
	must(db.Exec(t.Context(), `create table orders (id bigint primary key, customer_id int, status text, amount numeric(10,2));
		create table customers (id int primary key, region text);
		insert into customers values (0, '0'); insert into orders values (0, 0, 'paid', 1)`))(t)
	change(200)
	workers := []*connectWorker{m.newWorker(t, "workers"), m.newWorker(t, "workers"), m.newWorker(t, "workers")}
	m.run(t, workers[0], "", "capture", "add", "postgres://postgres@"+address, "--name", "shop", "--tables", "orders,customers",
		"--avro", "http://"+m.registry)

	views, statements := []string{"by_region", "by_order", "by_customer"}, map[string]string{}
	declare := func(view string) {
		statements[view] = randomViewStatement(dice, view)
		format, converters := "json", "key.converter: JsonConverter, value.converter: JsonConverter"
		if view == "by_order" {
			format, converters = "avro", fmt.Sprintf("key.converter: AvroConverter, value.converter: AvroConverter, "+
				"key.converter.schema.registry.url: %q, value.converter.schema.registry.url: %[1]q", "http://"+m.registry)
		}
		query := strings.NewReplacer("ORDERS", "captured(shop.public.orders)", "CUSTOMERS", "captured(shop.public.customers)").
			Replace(statements[view])
		m.run(t, oneOf(dice, workers...), fmt.Sprintf(viewManifest, view, format, query, "jdbc:postgresql://"+address, converters), "apply", "-f", "-")
	}
	compare := func() {
		for _, view := range views {
			if difference := awaitEqual(t, db, view, statements[view]); difference != "" {
				t.Fatalf("%s: %s\n%s\n%s", view, statements[view], difference, m.run(t, workers[0], "", "view", "status", view))
			}
		}
	}
	for _, view := range views {
		declare(view)
	}
	compare()
	for kill := 1; kill <= kills; kill++ {
		if dice.IntN(3) == 0 {
			declare(oneOf(dice, views...))
		}
		change(20)
		time.Sleep(time.Duration(dice.IntN(700)) * time.Millisecond) // to any moment of a refresh
		if w := oneOf(dice, workers...); kill%10 == 2 {              // its tasks wake up when others have taken their place
			must(0, w.Signal(syscall.SIGSTOP))(t)
			change(20)
			compare()
			must(0, w.Signal(syscall.SIGCONT))(t)
		}
		w := oneOf(dice, workers...)
		w.Kill()
		change(20)
		w.start(t)
		if dice.IntN(3) > 0 || kill == kills { // otherwise the next kill comes during the rebalance
			compare()
		}
	}
	for _, view := range views {
		m.run(t, workers[0], "", "view", "verify", view)
		deletions := m.run(t, workers[0], "", "sql", "-o", "csv",
			"select count(*) filter (where key.k = '0') as live, count(*) as others from "+view+" where value is null")
		if t.Logf("the tombstones of %s: %q", view, deletions); !regexp.MustCompile(`\n0,`).MatchString(deletions) {
			t.Errorf("%s has deleted a row that always existed", view)
		}
	}
}

// awaitEqual returns "" once a table has the rows of a statement, and otherwise the rows that only one of them has.
func awaitEqual(t *testing.T, db *pgx.Conn, table, statement string) (difference string) {
	comparison := fmt.Sprintf(`with want as (select k, n::bigint, total::numeric(18,2) from (%s) answer), have as (select k, n, total from %s)
		select coalesce(string_agg(differing::text, ' '), '') from (
			(select 'missing', * from want except all select 'missing', * from have) union all
			(select 'extra', * from have except all select 'extra', * from want)) differing`, statement, table)
	for deadline := time.Now().Add(2 * patience); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if err := db.QueryRow(t.Context(), comparison).Scan(&difference); err != nil {
			difference = err.Error() // the sink may not have created its table yet
		} else if difference == "" {
			break
		}
	}
	return difference
}
