package random

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// These stand among the products of mysqlserver.
const (
	postgreSQL   mysqlserver.Product = "PostgreSQL"
	postgreSQL18 mysqlserver.Product = "PostgreSQL18"
	postGIS      mysqlserver.Product = "PostGIS" // also has pgvector
)

func isPostgres(p mysqlserver.Product) bool {
	return p == postgreSQL || p == postgreSQL18 || p == postGIS
}

func isShortForm() bool { return !testrun.Long() && os.Getenv("SEEDS") == "" }

// pipelineKind is a pipeline that the manual describes.
type pipelineKind struct {
	from, to mysqlserver.Product
	avro     bool
	// manual gives the source the defaults of a file of Debezium, so the test must follow findings.
	manual bool
}

func TestRandomMigrations(t *testing.T) {
	const maria, mysql = mysqlserver.MariaDB, mysqlserver.MySQL8
	kinds := []pipelineKind{
		{from: postgreSQL, to: postgreSQL, avro: true}, {from: postgreSQL, to: maria}, {from: postgreSQL, to: postgreSQL, manual: true},
		{from: maria, to: postgreSQL}, {from: maria, to: maria, avro: true}, {from: maria, to: postgreSQL, manual: true},
		{from: mysql, to: postgreSQL, avro: true}, {from: mysql, to: mysql},
		{from: mysqlserver.MySQL9, to: postgreSQL}, {from: postgreSQL18, to: mysql, avro: true},
		{from: postGIS, to: postgreSQL, avro: true},
	}
	first, seeds := testrun.Seed(t), setting(t, "SEEDS", 1)
	if isShortForm() {
		kinds = []pipelineKind{kinds[first%3], kinds[3+first%5]}
		first = 1 // it has each kind of migration, like any other seed
	}
	site := newSite(t)
	for _, k := range kinds {
		for seed := first; seed < first+uint64(seeds); seed++ {
			site.run(t, fmt.Sprintf("%s-%s-avro=%t-manual=%t/%d", k.from, k.to, k.avro, k.manual, seed), k, seed, (*pipeline).migrate)
		}
	}
}

func (p *pipeline) migrate() {
	switch {
	case isShortForm():
	case p.source.isPostgres():
		p.exec(rareObjects)
		p.kinds = slices.Concat(p.kinds, rarePostgresKinds, ownKinds[p.from])
	default:
		p.kinds = slices.Concat(p.kinds, rareMySQLKinds, ownKinds[p.from])
	}
	p.kinds = p.storable(p.kinds)
	wide := slices.Clone(p.kinds)
	if most := max(2, setting(p.t, "TYPES", len(wide))); most < len(wide) { // a migration drops one column
		p.random.Shuffle(len(wide), func(i, j int) { wide[i], wide[j] = wide[j], wide[i] })
		wide = wide[:most]
	}
	tables := []*migrated{p.newTable("wide", wide), p.newTable("narrow", sharedKinds[:4])}
	p.start("wide,narrow")
	p.awaitEqual(tables...)
	p.insertEachValue(tables[0]) // now as changes
	p.write(tables[0])
	p.awaitEqual(tables...)
	for _, i := range p.random.Perm(len(migrations)) {
		t, stopped := pick(p.random, tables...), p.random.IntN(6) == 0
		if stopped {
			p.must("connect", "stop", p.name)
		}
		key := t.columns[0].name
		migrations[i](p, t)
		for range p.random.IntN(4) {
			p.write(t)
		}
		if stopped {
			p.must("connect", "resume", p.name)
		}
		if p.random.IntN(3) > 0 || t.columns[0].name != key { // PostgreSQL's connector must see a key before its table is dropped
			p.awaitEqual(tables...)
		}
	}
	p.awaitEqual(tables...)
	// Until a table is copied again, a change of a type can leave equal values in a sink's column of the old type, which verify may be
	// unable to compare.
	for _, t := range tables {
		p.await("nothing is left to copy", func() bool { return !(p.manual && p.followAdvice(t.name)) && p.worker.explain(p.name).copied() })
	}
	p.must("capture", "verify", "--name", p.name)
}

// site has the servers that pipelines share.
type site struct {
	*lane
	worker *worker
	own    *server // takes the place of the cluster's PostgreSQL, unless it is nil
	// expected matches the failure that each pipeline must have, unless it is nil.
	expected *regexp.Regexp
	servers  map[mysqlserver.Product]*mysqlserver.Server
}

func newSite(t *testing.T) *site {
	install(t, 15)
	return &site{lane: &lane{cluster: startCluster(t, node.Binary), t: t}, servers: map[mysqlserver.Product]*mysqlserver.Server{}}
}

// endpoint is a schema of PostgreSQL or a database of MySQL.
type endpoint struct {
	session
	product         mysqlserver.Product
	connect         func() session
	url, jdbc, user string
}

func (e endpoint) isPostgres() bool { return isPostgres(e.product) }

// postgres returns the shared server of the oldest version, or else one that ends with the test.
func (s *site) postgres(t *testing.T, product mysqlserver.Product) *server {
	switch product {
	case postgreSQL:
		if s.own != nil {
			return s.own
		}
		shared, err := s.copies()
		check(err)
		return shared
	case postgreSQL18:
		return install(t, 18).startEmpty(t)
	}
	bin, err := cache.Conda("postgis", "postgis", "3", "pgvector=0.8")
	check(err)
	testrun.Needs(t, "PostgreSQL 15 to 18", bin != "")
	own := (&installation{bin: bin}).startEmpty(t)
	own.query("CREATE EXTENSION postgis; CREATE EXTENSION vector")
	return own
}

func (s *site) newEndpoint(t *testing.T, product mysqlserver.Product, name string) endpoint {
	e := endpoint{product: product}
	if e.isPostgres() {
		server := s.postgres(t, product)
		server.query("CREATE SCHEMA " + name)
		e.url, e.jdbc, e.user = server.url("postgres"), "jdbc:postgresql://"+server.addr+"/postgres?currentSchema="+name, "postgres"
		e.connect = func() session {
			own := server.session()
			_, err := own.run("SET timezone = UTC; SET search_path = " + name + ", public")
			check(err)
			return own
		}
	} else {
		if s.servers[product] == nil {
			s.servers[product] = mysqlserver.Start(serverOwner{s.t}, product)
			s.servers[product].AddCaptureUser("capture", "secret")
		}
		server := s.servers[product]
		server.Exec("CREATE DATABASE " + name)
		e.url, e.jdbc, e.user = "mysql://capture:secret@"+server.Addr+"/"+name, "jdbc:mysql://"+server.Addr+"/"+name, "root"
		e.connect = func() session { return mysqlSession{server.Open(name)} }
	}
	e.session = e.connect()
	return e
}

// pipeline is a source connector and a sink connector with their databases.
type pipeline struct {
	*site
	pipelineKind
	name         string
	source, sink endpoint
	kinds        []columnKind
	random       *rand.Rand
	steps        []string
}

// run runs a subtest with a new pipeline.
func (s *site) run(t *testing.T, title string, k pipelineKind, seed uint64, test func(*pipeline)) {
	t.Run(title, func(t *testing.T) {
		for _, product := range []mysqlserver.Product{k.from, k.to} {
			if !isPostgres(product) {
				product.Program(t)
			}
		}
		p := &pipeline{site: s, pipelineKind: k, name: fmt.Sprint("m", s.names.Add(1)), random: rand.New(rand.NewPCG(seed, 3))}
		defer func() { p.end(t, recover()) }()
		if s.worker == nil {
			s.worker = s.newWorker(seed%2 == 0, "offset.flush.interval.ms=500")
			s.worker.start()
		}
		p.source, p.sink, p.kinds = s.newEndpoint(t, k.from, p.name), s.newEndpoint(t, k.to, p.name+"copy"), mysqlKinds
		defer p.source.close()
		defer p.sink.close()
		if p.source.isPostgres() {
			p.kinds = p.storable(postgresKinds)
		}
		test(p)
	})
}

func (p *pipeline) storable(kinds []columnKind) []columnKind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k columnKind) bool { return k.onlyPostgres && !p.sink.isPostgres() })
}

// end deletes the connectors, and reports the cause of a panic.
func (p *pipeline) end(t *testing.T, cause any) {
	failure, is := cause.(*violation)
	if cause != nil && !is {
		panic(cause)
	}
	for _, name := range []string{p.name, p.name + "-sink"} {
		p.steps = append(p.steps, p.worker.explain(name).text)
		p.worker.call("DELETE", "/connectors/"+name, nil)
	}
	switch {
	case p.expected != nil && failure == nil:
		t.Error("the test has not found the bug")
	case p.expected != nil && p.expected.MatchString(failure.text):
		t.Log("found:", failure.text)
	case failure != nil:
		failure.details = strings.Join(p.steps, "\n")
		if failure.late {
			testrun.TimedOut(t, "%s", failure)
		}
		t.Error(failure)
	}
}

func (p *pipeline) exec(format string, args ...any) { p.execOn(p.source, format, args...) }

func (p *pipeline) execOn(db session, format string, args ...any) {
	sql := fmt.Sprintf(format, args...)
	p.steps = append(p.steps, fmt.Sprintf("%.200s", sql))
	if _, err := db.run(sql); err != nil {
		failBy(err, harmless, "%s: %v", sql, err)
	}
}

// command runs a command of the binary, and returns its complaint or "".
func (p *pipeline) command(args ...string) string {
	p.steps = append(p.steps, "millrace "+strings.Join(args, " "))
	complaint := p.worker.run(args...)
	if strings.Contains(complaint, "did not end within") {
		overdue(equal, "%v: %s", args, complaint)
	}
	return complaint
}

func (p *pipeline) must(args ...string) {
	if complaint := p.command(args...); complaint != "" {
		fail(equal, "%v: %s", args, complaint)
	}
}

// startSource creates the source as the manual does, but with shorter intervals.
func (p *pipeline) startSource(tables string, settings ...string) {
	args := []string{"capture", "add", p.source.url, "--name", p.name, "--tables", p.name + "." + strings.ReplaceAll(tables, ",", ","+p.name+".")}
	settings = append(settings, "retriable.restart.connector.wait.ms=300")
	if !strings.Contains(strings.Join(settings, " "), "status.update.interval.ms") {
		settings = append(settings, "status.update.interval.ms=500")
	}
	if p.source.isPostgres() {
		if !strings.Contains(strings.Join(settings, " "), "table.poll.interval.ms") {
			settings = append(settings, "table.poll.interval.ms=1000")
		}
		p.exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active") // of earlier pipelines
	}
	if p.manual {
		settings = append(settings, "schema.change.handling.mode=warn", "skipped.operations=t")
	}
	for _, s := range settings {
		args = append(args, "--set", s)
	}
	if p.avro {
		args = append(args, "--avro", "http://"+p.registry)
	}
	p.must(args...)
}

// converters returns those of a sink.
func (p *pipeline) converters() string {
	if !p.avro {
		return "key.converter=JsonConverter value.converter=JsonConverter"
	}
	return fmt.Sprintf(`key.converter=AvroConverter value.converter=AvroConverter
		key.converter.schema.registry.url=http://%s value.converter.schema.registry.url=http://%[1]s`, p.registry)
}

// start creates the source, and the sink of the manual.
func (p *pipeline) start(tables string, settings ...string) {
	p.startSource(tables, settings...)
	p.must(strings.Fields(fmt.Sprintf(`connect create %s-sink connector.class=io.debezium.connector.jdbc.JdbcSinkConnector
		topics.regex=%[1]s\..* connection.url=%s connection.username=%s insert.mode=upsert primary.key.mode=record_key
		delete.enabled=true truncate.enabled=true schema.evolution=basic unwritable.record.handling.mode=skip %s`,
		p.name, p.sink.jdbc, p.sink.user, p.converters()))...)
}

// copyOf returns the name of a table in the sink.
func (p *pipeline) copyOf(table string) string { return p.name + "_" + p.name + "_" + table }

// cells returns the values of a column that are not NULL, each with its key.
func (e endpoint) cells(table, key, expression string, f form) ([]string, error) {
	text := "HEX(CAST(" + expression + " AS BINARY))"
	if e.isPostgres() {
		text = "encode(convert_to(" + expression + "::text, 'UTF8'), 'hex')"
	}
	cells, err := e.run(fmt.Sprintf("SELECT CONCAT(%s, '=', %s) FROM %s WHERE %s IS NOT NULL", key, text, table, expression))
	for i, cell := range cells {
		key, digits, _ := strings.Cut(cell, "=")
		value, err := hex.DecodeString(digits)
		check(err)
		cells[i] = key + "=" + f.canonical(string(value))
	}
	slices.Sort(cells)
	return cells, err
}

// difference returns "" if the sink has the values of a table. It may lack a column that is NULL in all rows.
func (p *pipeline) difference(t *migrated) string {
	for _, c := range t.columns {
		if difference := p.columnDifference(t, c); difference != "" {
			return difference
		}
	}
	return ""
}

// allDifferences has a line for each column that differs, so that a fault in one type does not hide another.
func (p *pipeline) allDifferences(t *migrated) (lines string) {
	for _, c := range t.columns {
		if difference := p.columnDifference(t, c); difference != "" {
			lines += difference + "\n"
		}
	}
	return lines
}

func (p *pipeline) columnDifference(t *migrated, c *migratedColumn) string {
	key := t.columns[0].name
	want, err := p.source.cells(t.name, key, fmt.Sprintf(cmp.Or(c.read, "%s"), c.name), c.form)
	check(err)
	if got, err := p.sink.cells(p.copyOf(t.name), key, c.name, c.form); !slices.Equal(got, want) {
		return fmt.Sprintf("%s.%s has %.50q, and the sink %.50q (%v)", t.name, c.definition(), want, got, err)
	}
	return ""
}

// pausesOf returns the findings that pause topics in a sink.
func (p *pipeline) pausesOf(sink string) []string {
	return slices.DeleteFunc(p.worker.explain(sink).Findings, func(finding string) bool { return !strings.Contains(finding, "has paused the topic") })
}

var advisedCommand = regexp.MustCompile("`millrace (capture [^`]+)`")

// followAdvice runs the first whole command of the first finding about a table, and reports whether there was one.
// It skips a template, in which the user has to replace COLUMN with a name.
func (p *pipeline) followAdvice(table string) bool {
	for _, finding := range append(p.worker.explain(p.name).Findings, p.pausesOf(p.name+"-sink")...) {
		for _, m := range advisedCommand.FindAllStringSubmatch(finding, -1) {
			if strings.Contains(m[1], "COLUMN") {
				continue
			}
			if !strings.Contains(m[1], "."+table+" ") {
				break
			}
			p.must(strings.Fields(m[1])...)
			return true
		}
	}
	return false
}

func (p *pipeline) awaitEqual(tables ...*migrated) {
	for _, t := range tables {
		deadline := time.Now().Add(patience)
		for difference := p.difference(t); difference != ""; difference = p.difference(t) {
			if _, states := p.worker.call("GET", "/connectors?expand=status", nil); strings.Contains(states, `"FAILED"`) || time.Now().After(deadline) {
				fail(equal, "%s", cmp.Or(p.allDifferences(t), difference))
			}
			if p.manual {
				p.followAdvice(t.name)
			}
			time.Sleep(400 * time.Millisecond)
		}
	}
}

func (p *pipeline) await(what string, done func() bool) {
	for deadline := time.Now().Add(patience); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			overdue(reported, "waited in vain until %s", what)
		}
	}
}
