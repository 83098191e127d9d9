package backup_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// region is `millrace up --secure` with all its services.
type region struct {
	profile string
	up      *process.Process
}

func startRegion(t *testing.T) *region {
	dir, brokers := t.TempDir(), process.FreeAddr(t)
	line := fmt.Sprintf("up --secure --data-dir %s/data --listen %s", dir, brokers)
	for _, service := range []string{"registry", "connect", "rest-proxy", "console", "http"} {
		line += fmt.Sprintf(" --%s %s", service, process.FreeAddr(t))
	}
	r := &region{profile: dir + "/admin.properties", up: background(t, line)}
	r.up.AwaitOutput(t, node.Ready, patience)
	check(os.WriteFile(r.profile, fmt.Appendf(must(os.ReadFile(dir+"/data/client.properties")), "bootstrap.servers=%s\n", brokers), 0o600))
	return r
}

func (r *region) input(t *testing.T, input, line string) string {
	t.Helper()
	return millrace(t, input, line+" --command-config "+r.profile)
}

// run runs commands, and returns the output of the last.
func (r *region) run(t *testing.T, lines ...string) (out string) {
	t.Helper()
	for _, line := range lines {
		out = r.input(t, "", line)
	}
	return out
}

func (r *region) prints(t *testing.T, line, want string) {
	t.Helper()
	if got := r.run(t, line); got != want {
		t.Errorf("%s prints\n%.1000s\nwant\n%.1000s", line, got, want)
	}
}

func (r *region) mentions(t *testing.T, line, pattern string) {
	t.Helper()
	if got := r.run(t, line); !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("%s prints\n%s\nwant %s", line, got, pattern)
	}
}

// awaitOutput repeats a command, which may fail, until its output matches.
func (r *region) awaitOutput(t *testing.T, line, pattern string) {
	t.Helper()
	want, tick := regexp.MustCompile(pattern), time.Tick(250*time.Millisecond)
	testrun.Await(t, patience, pattern+" from "+line, func() bool {
		<-tick
		out, errs, _ := node.Run(t, "", strings.Fields(line+" --command-config "+r.profile)...)
		return want.MatchString(out + errs)
	})
}

func (r *region) refuses(t *testing.T, line, reason string) {
	t.Helper()
	out, errs, err := node.Run(t, "", strings.Fields(line+" --command-config "+r.profile)...)
	if err == nil || !strings.Contains(out+errs, reason) {
		t.Fatalf("%s: %v\n%s%s\nwant a refusal with %q", line, err, out, errs, reason)
	}
}

func (r *region) hasNoFinding(t *testing.T) {
	t.Helper()
	node.RequireNoFinding(t, "--command-config", r.profile)
}

// month has a source with a standby and a backup, and a third cluster that belongs to another team.
type month struct {
	source, standby, other *region
	dir                    string
	weeks, perWeek         int
	orders, jobs           string // the lines that were written
}

// TestAMonthOfLinksAndBackup compares a promoted link and a restore with what was written to their source. The long form has more weeks
// of changes, and more records.
func TestAMonthOfLinksAndBackup(t *testing.T) {
	m := &month{source: startRegion(t), standby: startRegion(t), other: startRegion(t), dir: t.TempDir(), weeks: 1, perWeek: 20}
	if testrun.Long() {
		m.weeks, m.perWeek = 4, 5000
	}
	background(t, "backup run "+m.dir+"/backup --every 1s --command-config "+m.source.profile)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"all services running at the source", m.startServices},
		{"changed ACLs, schemas and settings", m.change},
		{"a restore into a cluster that has its own", m.restoreElsewhere},
		{"a link into a cluster that has its own schemas", m.linkElsewhere},
		{"the cut-over", m.cutOver},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

// write adds a week's jobs and orders. Each week's schema has another field.
func (m *month) write(t *testing.T, week int) {
	var orders, jobs strings.Builder
	for i := range m.perWeek {
		fmt.Fprintf(&orders, "{\"cents%d\":%d}\n", week, i)
		fmt.Fprintf(&jobs, "job-%d-%d\n", week, i)
	}
	m.source.input(t, orders.String(), "produce orders --value-schema "+m.schema(fmt.Sprint("cents", week)))
	m.source.input(t, jobs.String(), "produce jobs")
	m.orders += orders.String()
	m.jobs += jobs.String()
	m.awaitSink(t)
}

func (m *month) schema(field string) (path string) {
	path = m.dir + "/" + field + ".avsc"
	check(os.WriteFile(path, fmt.Appendf(nil, `{"type":"record","name":"Row","fields":[{"name":%q,"type":"long","default":0}]}`, field), 0o600))
	return path
}

// awaitSink requires that the connector's file has each job once.
func (m *month) awaitSink(t *testing.T) {
	t.Helper()
	var got []byte
	testrun.Await(t, patience, "the sink", func() bool {
		got, _ = os.ReadFile(m.dir + "/sink")
		return len(got) >= len(m.jobs)
	})
	if string(got) != m.jobs {
		t.Fatalf("the sink has written %d bytes that differ from the %d bytes of the jobs", len(got), len(m.jobs))
	}
}

// unfinished returns the jobs of the share group, which has finished the first one.
func (m *month) unfinished() string {
	_, rest, _ := strings.Cut(m.jobs, "\n")
	return rest
}

func (m *month) startServices(t *testing.T) {
	m.source.run(t, "topic create orders jobs --partitions 1", "acl allow team0 read topic:*", "quota set user=app produce=1KiB",
		"connect create sink connector.class=FileStreamSink value.converter=org.apache.kafka.connect.storage.StringConverter topics=jobs file="+m.dir+"/sink")
	m.write(t, 0)
	m.source.run(t, "group reset workers jobs --share --to 1 --execute")
	m.standby.run(t, "link create eu --topics .* --groups .* --sync acls,quotas --set link.refresh.ms=1000 --config "+m.source.profile)
	m.standby.awaitOutput(t, "topic list", "connect-configs") // an earlier request would start the worker, which creates its own
	m.standby.refuses(t, "connect list", "is a read-only copy of the link eu")
}

func (m *month) change(t *testing.T) {
	for week := 1; week <= m.weeks; week++ {
		retention := fmt.Sprint(week * 86_400_000)
		m.source.run(t, fmt.Sprintf("acl allow team%d read topic:*", week), fmt.Sprintf("acl remove team%d read topic:*", week-1),
			"config set topic orders retention.ms="+retention)
		m.write(t, week)
		acls := m.source.run(t, "acl list")
		testrun.Await(t, patience, "the ACLs and settings at the standby", func() bool {
			return m.standby.run(t, "acl list") == acls && strings.Contains(m.standby.run(t, "config get topic orders retention.ms"), retention)
		})
	}
	m.standby.run(t, "link verify eu")
	m.source.hasNoFinding(t)
	m.standby.hasNoFinding(t)
}

func (m *month) restoreElsewhere(t *testing.T) {
	const people = "{\"age\":33}\n"
	m.other.input(t, people, "produce people --value-schema "+m.schema("age"))
	acls := m.other.run(t, "acl allow intern read topic:*", "acl deny User:* write topic:_schemas-restored", "acl list")
	quotas := m.other.run(t, "quota set user=app produce=10MiB", "quota list")
	awaitPoint(t, m.dir+"/backup")

	restore := "backup restore --from " + m.dir + "/backup "
	m.other.refuses(t, restore+"orders", "records of orders with the wrong schema")
	m.other.run(t, restore+"_schemas --as _schemas-restored")
	restore += "--ignore-schemas --exclude _schemas,connect-.*"
	m.other.refuses(t, restore, "would change the access to this cluster's own _schemas, _schemas-restored, people")
	m.other.mentions(t, restore+" --without acls", "give access to jobs, orders.*User:intern")
	m.other.prints(t, "acl list", acls)
	m.other.prints(t, "quota list", quotas)
	m.other.prints(t, "consume people", people)
	m.other.prints(t, "consume jobs --share workers", m.unfinished())
	m.other.awaitOutput(t, "group describe workers", `Lag +0 records`)
	m.other.hasNoFinding(t)
	m.other.prints(t, "consume orders --registry "+m.other.startSecondRegistry(t), m.orders)
}

// startSecondRegistry serves the restored schemas, as the refusal of a restore advises.
func (r *region) startSecondRegistry(t *testing.T) (url string) {
	address, file := process.FreeAddr(t), t.TempDir()+"/registry.properties"
	settings := "listeners=http://" + address + "\nhost.name=127.0.0.1\nkafkastore.topic=_schemas-restored\nschema.registry.group.id=restored\n"
	for _, line := range regexp.MustCompile(`(?m)^(bootstrap|security|sasl|ssl)\.(.*\\\n)*.*\n`).FindAllString(string(must(os.ReadFile(r.profile))), -1) {
		settings += "kafkastore." + line
	}
	check(os.WriteFile(file, []byte(settings), 0o600))
	background(t, "registry "+file).AwaitPort(t, address, patience)
	return "http://" + address
}

// linkElsewhere links the other team's topics to the standby, whose registry has the source's schemas. Only the records of renamed show
// which subject it uses.
func (m *month) linkElsewhere(t *testing.T) {
	m.other.input(t, "text\n", "produce plain")
	m.other.input(t, "\x00\x00\x00\x00\x01B\n", "produce renamed")
	const conflict = ": this cluster's registry would decode its records with the wrong schema: the id 1 "
	m.standby.mentions(t, "link create team --topics people,plain,renamed --config "+m.other.profile, "stop: people"+conflict)
	m.standby.refuses(t, "link promote team renamed --plan", "stop: renamed"+conflict)
	m.standby.refuses(t, "link promote team --all", "people"+conflict)
	m.standby.run(t, "link promote team plain", "link promote team --all --ignore-schemas")
}

func (m *month) cutOver(t *testing.T) {
	m.source.run(t, "connect stop sink")
	m.source.awaitOutput(t, "group describe connect-sink", `(?i)\bempty\b`)
	m.standby.run(t, "link promote eu --all", "connect resume sink")
	m.source = m.standby
	m.write(t, m.weeks+1)
	m.standby.prints(t, "consume orders", m.orders)
	m.standby.prints(t, "consume jobs --share workers", m.unfinished())
	m.standby.hasNoFinding(t)
}
