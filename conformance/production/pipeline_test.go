package production

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/client"
	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

const (
	itemsTopic  = "shop.db.public.items"
	makersTopic = "shop.db.public.makers"
	joinedTopic = "shop.catalog"
)

// pipeline is the team shop's CDC. PostgreSQL computes what each of its ends must contain.
//
//	items ──┬──▸ JDBC sink
//	        ├──▸ Elasticsearch sink, with a mock
//	makers ─┴──▸ foreign-key join, in the test's process
type pipeline struct {
	*site
	db       *pgx.Conn
	search   *elasticmock.Cluster
	indexed  event
	stateDir string
	stopJoin func()
}

// typedValues are the further columns of an item.
const typedValues = `gen_random_uuid(), true, 9007199254740993, 0.1, 3.50, 0.1900, '2026-03-04', '00:02:00.000001',
	'2026-03-04 01:02:03.000004', now(), '1 month 2 days 2 hours', '\xdeadbeef', '{tea,"a,b",NULL}', '{"a": [1.10, null]}'`

// row has the columns that the join and the search index are checked for.
type row struct {
	ID, Maker int
	Name      string
}

func startPipeline(s *site) *pipeline {
	database := connect.StartPostgres(s.t)
	search := elasticmock.New(s.t, 1)
	searchURL, indexed := serve(s.t, search.Serve)
	p := &pipeline{site: s, search: search, indexed: indexed, stateDir: s.t.TempDir()}
	p.db = must(pgx.Connect(s.t.Context(), database.String()))
	s.t.Cleanup(func() { p.db.Close(context.Background()) })
	must(p.db.Exec(s.t.Context(), string(must(os.ReadFile(s.path("tables.sql"))))+`
		CREATE FUNCTION announce() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NOTIFY copied; RETURN NULL; END';
		CREATE TRIGGER announce AFTER INSERT OR UPDATE OR DELETE ON copied EXECUTE FUNCTION announce();
		LISTEN copied;
		INSERT INTO makers SELECT n, 'first' FROM generate_series(0, 4) n;
		INSERT INTO items SELECT n, 'first', n % 5, `+typedValues+` FROM generate_series(0, 29) n`))
	for _, topic := range []string{itemsTopic, makersTopic, joinedTopic} {
		s.run(shopUser, "topic create --partitions 2 --config cleanup.policy=compact", topic)
	}
	replaceFile(s.t, s.path("secrets/shop.properties"), "jaas="+jaas(connectorUser))
	replaceFile(s.t, s.path("secrets/systems.properties"), strings.Join([]string{
		"host=" + database.Hostname(), "port=" + database.Port(), "database=postgres", "user=postgres", "password=not-checked",
		"jdbc=jdbc:postgresql://" + database.Host + "/postgres", "search=" + searchURL,
	}, "\n"))
	s.run("admin", "apply -f connectors.yaml")
	p.startJoin()
	return p
}

type itemKey struct {
	ID int `json:"id"`
}

type makerKey itemKey

// withSchema is a key or a value of JsonConverter.
type withSchema[T any] struct {
	Schema  json.RawMessage `json:"schema"`
	Payload T               `json:"payload"`
}

func connectCodec[T any](schema string) codec.Codec[T] {
	whole := codec.JSON[withSchema[T]]()
	encode := func(dst []byte, payload T) ([]byte, error) {
		return whole.Append(dst, withSchema[T]{json.RawMessage(schema), payload})
	}
	return codec.New(encode, func(src []byte) (T, error) {
		decoded, err := whole.Decode(src)
		return decoded.Payload, err
	})
}

// keySchema has the bytes that the source writes, because they decide the partition in which a join looks for a key.
func keySchema(topic string) string {
	return `{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"}],"optional":false,"name":"` + topic + `.Key"}`
}

// catalog joins each item with its maker.
func catalog(b *streams.Builder) {
	streams.Use(b, connectCodec[itemKey](keySchema(itemsTopic)))
	streams.Use(b, connectCodec[makerKey](keySchema(makersTopic)))
	streams.Use(b, connectCodec[row]("null"))
	items := streams.TableFrom[itemKey, row](b, itemsTopic)
	makers := streams.TableFrom[makerKey, row](b, makersTopic)
	makerOf := func(_ itemKey, item row) makerKey { return makerKey{item.Maker} }
	join := func(item row, maker row) row {
		return row{item.ID, item.Maker, item.Name + "/" + maker.Name}
	}
	streams.JoinForeign(items, makers, makerOf, join).ToStream().To(joinedTopic)
}

func (p *pipeline) startJoin() {
	options := must(client.Options(p.clientProperties(shopUser)))
	config := streams.Config{
		ApplicationID: "shop-streams.join", Brokers: p.brokers(), Client: options, StateDir: p.stateDir, Guarantee: streams.ExactlyOnce,
		Commit: time.Second,
		Logger: slog.New(slog.NewTextHandler(p.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	ctx, cancel := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := streams.Run(ctx, catalog, config); err != nil && p.t.Context().Err() == nil {
			p.t.Errorf("the join has failed: %v", err)
		}
	})
	p.stopJoin = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(p.stopJoin)
}

func (p *pipeline) changeRows(random *rand.Rand) {
	for range 20 {
		item, maker, name := random.IntN(40), random.IntN(6), strconv.Itoa(random.IntN(1e6))
		var err error
		switch ctx := p.t.Context(); random.IntN(10) {
		case 0:
			_, err = p.db.Exec(ctx, "DELETE FROM makers WHERE id = $1", maker)
		case 1, 2:
			_, err = p.db.Exec(ctx, "DELETE FROM items WHERE id = $1", item)
		case 3, 4, 5:
			_, err = p.db.Exec(ctx, "INSERT INTO makers VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET name = $2", maker, name)
		default:
			_, err = p.db.Exec(ctx, "INSERT INTO items VALUES ($1, $2, $3, "+typedValues+") ON CONFLICT (id) DO UPDATE SET name = $2, maker = $3",
				item, name, maker)
		}
		require(p.t, err)
	}
}

func (p *pipeline) check() {
	p.checkSinks()
	joined := p.query("SELECT i.id, maker, concat(i.name, '/', m.name) FROM items i JOIN makers m ON m.id = maker")
	p.checkEnd("the join", joined, p.joined, p.commits(joinedTopic))
}

func (p *pipeline) checkSinks() {
	const wholeRows = "SELECT id, maker, t::text FROM "
	p.checkEnd("the JDBC sink", p.query(wholeRows+"items t"), func() map[int]row { return p.query(wholeRows + "copied t") }, p.copied)
	p.checkEnd("the Elasticsearch sink", p.query("SELECT id, maker, name FROM items"), p.documents, p.indexed)
}

// checkEnd does not report a timeout as one, because it may be a loss.
func (p *pipeline) checkEnd(name string, want map[int]row, read func() map[int]row, changes event) {
	var got map[int]row
	caughtUp := func() bool {
		got = read()
		return maps.Equal(got, want)
	}
	if !changes.until(p.ctx, caughtUp) {
		p.t.Errorf("%s has\n%v\nwant\n%v", name, got, want) // first, because no command runs after an abort
		p.t.Fatal(p.run("admin", "connect list"))
	}
}

// copied is the event of the JDBC sink's commits.
func (p *pipeline) copied(ctx context.Context) {
	if _, err := p.db.WaitForNotification(ctx); ctx.Err() == nil {
		require(p.t, err)
	}
}

func (p *pipeline) query(sql string) map[int]row {
	rows := map[int]row{}
	for _, r := range must(pgx.CollectRows(must(p.db.Query(p.t.Context(), sql)), pgx.RowToStructByPos[row])) {
		rows[r.ID] = r
	}
	return rows
}

func (p *pipeline) documents() map[int]row {
	rows := map[int]row{}
	for id, text := range p.search.Texts(itemsTopic) {
		var r row
		require(p.t, json.Unmarshal([]byte(text), &r))
		rows[must(strconv.Atoi(id))] = r
	}
	return rows
}

func (p *pipeline) joined() map[int]row {
	rows := map[int]row{}
	out := p.run(shopUser, "consume --registry off --isolation read_committed --null null", joinedTopic,
		"--format", `{"key":%k,"value":%v}\n`)
	for line := range strings.Lines(out) {
		var record struct {
			Key   withSchema[itemKey]
			Value *withSchema[row]
		}
		require(p.t, json.Unmarshal([]byte(line), &record))
		delete(rows, record.Key.Payload.ID)
		if record.Value != nil {
			rows[record.Key.Payload.ID] = record.Value.Payload
		}
	}
	return rows
}
