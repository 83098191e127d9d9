package worker_test

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

// The files in testdata/files have the shapes and the mistakes of connector files in public repositories, with invented names and values.
// Each runs against a cluster and a mock of the other side. The JDBC connectors need a database, which conformance/connect has; here they are
// created stopped, and the test reads their settings and runs their transforms.

// outcome is what comes of a file.
type outcome struct {
	refused []string // parts of the message
	remedy  string   // the changes that the message asks for, as lines KEY=VALUE or -KEY; the rest is checked after them
	warns   []string // the keys with a warning, sorted
	input   []string // records as "TOPIC KEY VALUE"; the value - is null
	want    []string // parts of what the connector writes, or of the JDBC connector's settings
	not     []string
}

const (
	loan     = `{"id":7,"title":"atlas","email":"a@example.com","lent_at":1614556800000}` // on 1 March 2021, at 0:00 UTC
	oneLoan  = "loans 7 " + loan
	basicKey = "Authorization: Basic d3JpdGVyOm5vdC1hLXNlY3JldA==" // writer:not-a-secret
)

var outcomes = map[string]outcome{
	"jdbc-source-incrementing.json": {want: []string{"table.whitelist=[books loans]", "incrementing.column.name=row_id", "batch.max.rows=250", "poll.interval.ms=20s"}},
	"jdbc-source-timestamp.json":    {want: []string{"table.whitelist=[public.members]", "timestamp.column.name=[changed_at]", "validate.non.null=false", "db.timezone=Europe/Lisbon"}},
	"jdbc-source-query.json": {input: []string{"loans null " + loan}, want: []string{"numeric.mapping=best_fit", "mode=timestamp+incrementing", "key=7 ", `"email":""`},
		not: []string{"a@example.com"}},
	"jdbc-source-mysql.properties": {want: []string{"table.whitelist=[books]", "topic.prefix=mysql-"}},
	"jdbc-source-views.properties": {want: []string{"table.types=[TABLE VIEW]", `table.include.list=[library\.reports\..*]`, "table.exclude.list=[.*salaries]",
		"transaction.isolation.mode=READ_COMMITTED", "connection.attempts=5", "poll.interval.ms=1h0m0s"}},
	"jdbc-sink-upsert.json":    {want: []string{"insert.mode=upsert", "pk.fields=[ID]", "delete.enabled=true", "quote.sql.identifiers=never", "auto.evolve=true"}},
	"jdbc-sink-blacklist.json": {input: []string{oneLoan}, want: []string{"auto.create=true", `"title":"atlas"`}, not: []string{"a@example.com"}},
	"jdbc-sink-debezium.json": {
		want: []string{"table.name.format=loans"}},
	"jdbc-sink-oracle.json":           {refused: []string{"only PostgreSQL, MySQL and MariaDB are supported", "worker of Apache Kafka"}},
	"jdbc-sink-with-source-keys.json": {warns: []string{"mode", "table.whitelist", "topic.prefix"}, want: []string{"connection.user=reader"}, not: []string{"table.whitelist"}},

	"s3-own-store.json": {input: []string{oneLoan}, want: []string{"PUT /archive/topics/loans/partition=0/loans+0+0000000000.json", `"title":"atlas"`}},
	"s3-bytes.json":     {input: []string{"loans 1 one", "loans 2 two"}, want: []string{"PUT /archive/topics/loans/partition=0/loans+0+0000000000.bin", "/eu-north-1/s3/", "one;two;"}},
	"s3-by-event-time.json": {input: []string{oneLoan}, // one record is far from flush.size: the schedule stores it
		want: []string{"PUT /archive/raw/loans/year=2021/month=03/day=01/hour=09/loans+0+0000000000.json"}},
	"s3-parquet.json": {input: []string{`loans 7 {"schema":{"type":"struct","fields":[{"type":"int8","field":"id"}]},"payload":{"id":7}}`},
		want: []string{"PUT /archive/topics/loans/year=2024/month=05/day=06/loans+0+0000000000.snappy.parquet", "PAR1"}},
	"s3-by-pattern.properties": {input: []string{"team.draft 7 " + loan, "team.loans 7 " + loan},
		want: []string{"PUT /archive/topics/team.loans/title=atlas/team.loans+0+0000000000.json", "X-Amz-Acl: bucket-owner-full-control"}, not: []string{"draft"}},
	"s3-kms.properties": {refused: []string{"unless s3.ssea.name is aws:kms"}, remedy: "s3.ssea.name=aws:kms", input: []string{oneLoan},
		want: []string{"X-Amz-Server-Side-Encryption: aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id: 00000000-0000-4000-8000-000000000001"}},

	"elastic-plain.json":       {input: []string{"LOANS 7 " + loan}, want: []string{`"_index":"loans"`, `"_id":"LOANS+0+0"`, `"title":"atlas"`}, not: []string{"_type\":\"_doc"}},
	"elastic-by-key.json":      {input: []string{`loans {"id":7} ` + loan, `loans {"id":8} -`}, want: []string{`{"index":{"_index":"loans","_id":"7"`, `{"delete":{"_index":"loans","_id":"8"`, basicKey}},
	"elastic-daily-index.json": {input: []string{oneLoan}, want: []string{`"_index":"loans-2024.05.06"`}},
	"elastic-index-map.properties": {refused: []string{"topic.index.map is not supported", "RegexRouter"},
		remedy: "-topic.index.map\ntransforms=r\ntransforms.r.type=RegexRouter\ntransforms.r.regex=loans\ntransforms.r.replacement=lending",
		input:  []string{oneLoan, "returns 7 " + loan}, want: []string{`"_index":"lending"`, `"_index":"returns"`}},

	"http-basic.json": {input: []string{oneLoan}, want: []string{"POST /v1/loans\n", basicKey, "Content-Type: application/json", `"title":"atlas"`}},
	"http-reporter.json": {refused: []string{"reporter.result.topic.name is not supported", "errors.deadletterqueue.topic.name"}, remedy: "-reporter.result.topic.name\n-reporter.error.topic.name",
		input: []string{`loans 7 {"id":7}`}, want: []string{`[{"id":7}]`, "Content-Type: application/json"}},
	"http-by-key.json": {input: []string{"loans 7 lent", "loans 8 -"}, want: []string{"PUT /v1/loans/7\n", "\nlent\n", "DELETE /v1/loans/8\n"}},

	"datagen-avro.json": {want: []string{"POST /subjects/out-value/versions", `\"name\":\"regionid\"`, "out key=User_", " value=\x00\x00\x00\x00\x01"}, not: []string{"connect.name"}},
	"datagen-static-field.json": {warns: []string{"output.data.format", "value.converter.schemas.enable"}, // the worker's StringConverter applies
		want: []string{"out key=User_", "value=Struct{viewtime=1,", ",origin=trial}"}},
	"datagen-own-schema.json":       {refused: []string{"schema.filename is not supported. Set quickstart"}, remedy: "-schema.filename\nquickstart=orders", want: []string{"out key=0 ", `"orderid":0`}},
	"datagen-other-quickstart.json": {refused: []string{"must be one of: users, pageviews, orders, stock_trades"}, remedy: "quickstart=stock_trades", want: []string{`"symbol":"Z`}},

	"file-source.properties": {want: []string{`value={"text":"first line","origin":"desk"}`}},
	"file-sink.json":         {input: []string{"loans 7 lent", "loans 7 -", "loans 8 kept"}, want: []string{"lent\nkept\n"}},

	"mirror-same-names.json": {warns: []string{"sync.group.offsets.enabled"}, // a key of the checkpoint connector
		input: []string{"salaries 1 high", "loans 7 lent"}, want: []string{"\nloans key=7 value=lent"}, not: []string{"salaries"}},
	"mirror-own-filter.json": {refused: []string{"topic.filter.class is supported only as", "topics and topics.exclude"}, remedy: "-topic.filter.class\ntopics=loans",
		input: []string{"salaries 1 high", "loans 7 lent"}, want: []string{"\neast.loans key=7 value=lent"}, not: []string{"salaries"}},
}

func TestConnectorFiles(t *testing.T) {
	t.Parallel()
	files, err := os.ReadDir("testdata/files")
	if err != nil || len(files) != len(outcomes) {
		t.Fatalf("%d files for %d outcomes: %v", len(files), len(outcomes), err)
	}
	for file, want := range outcomes {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			props, err := worker.ReadFile(filepath.Join("testdata/files", file))
			if err != nil {
				t.Fatal(err)
			}
			s := newSite(t, props)
			if len(want.refused) > 0 {
				if status, body, _ := s.create(props); status != 400 || missing(body, want.refused) != "" {
					t.Fatalf("%d %s\nwant a refusal with %q", status, body, want.refused)
				}
				if want.remedy == "" {
					return
				}
			}
			for line := range strings.Lines(want.remedy) {
				key, value, set := strings.Cut(strings.TrimSpace(line), "=")
				if delete(props, strings.TrimPrefix(key, "-")); set {
					props[key] = value
				}
			}
			s.produce(want.input)
			status, body, warnings := s.create(props)
			var warned []string
			for _, w := range warnings {
				warned = append(warned, strings.Fields(w)[0])
			}
			if status != 201 || !slices.Equal(warned, want.warns) {
				t.Fatalf("%d %s\nwarnings: %q", status, body, warnings)
			}
			var got string
			defer func() {
				if t.Failed() {
					t.Logf("it lacks %q, and is:\n%s", missing(got, want.want), got)
				}
			}()
			await(t, "the output", func() bool { got = s.output(props, want.input); return missing(got, want.want) == "" })
			for _, part := range want.not {
				if strings.Contains(got, part) {
					t.Errorf("the output has %q", part)
				}
			}
		})
	}
}

// missing returns the first part that a text lacks, or "".
func missing(text string, parts []string) string {
	if at := slices.IndexFunc(parts, func(p string) bool { return !strings.Contains(text, p) }); at >= 0 {
		return parts[at]
	}
	return ""
}

// site is a worker with everything that a file names.
type site struct {
	*node
	source *kafkatest.Cluster // gets the input: the worker's own cluster, except for a mirror
	reader *kgo.Client        // of the topics that sources write
	dir    string
	jdbc   bool
	seen   logBuffer // requests to the mock, and records that the reader got
}

var exampleURL = regexp.MustCompile(`http://\w+\.example:\d+`)

// newSite starts the site, and changes the addresses and paths in props to its own.
func newSite(t *testing.T, props map[string]string) *site {
	c := kafkatest.Start(t)
	s := &site{source: c, dir: t.TempDir(), jdbc: strings.Contains(props["connector.class"], "Jdbc")}
	mock := httptest.NewServer(http.HandlerFunc(s.serve))
	t.Cleanup(mock.Close)
	if err := os.WriteFile(filepath.Join(s.dir, "in.txt"), []byte("first line\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	topics := "out"
	if props["source.cluster.alias"] != "" {
		s.source, topics = kafkatest.Start(t), ".*(loans|salaries)"
	} else {
		c.CreateTopic("out", 1)
	}
	s.reader = c.Client(kgo.ConsumeRegex(), kgo.ConsumeTopics("^"+topics+"$"), kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	own := strings.NewReplacer("kafka.example:9092", c.Addrs()[0], "east.example:9092", s.source.Addrs()[0], "/data/", s.dir+"/")
	for key, value := range props {
		props[key] = exampleURL.ReplaceAllString(own.Replace(value), mock.URL)
	}
	if props["s3.bucket.name"] != "" { // never Amazon, and never the machine's credentials
		maps.Copy(props, map[string]string{"store.url": mock.URL, "aws.access.key.id": "test", "aws.secret.access.key": "test"})
	}
	s.node = start(t, c, map[string]string{"consumer.fetch.max.wait.ms": "100"}, mirror.Classes(nil)...)
	return s
}

// serve answers as much as the connectors need of S3, Elasticsearch, a registry and any other service.
func (s *site) serve(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var headers strings.Builder
	r.Header.Write(&headers)
	fmt.Fprintf(&s.seen, "%s %s\n%s%s\n", r.Method, r.URL.Path, headers.String(), body)
	w.Header().Set("ETag", `"1"`)
	switch {
	case r.URL.Path == "/_bulk":
		var items []string
		for _, action := range bulkAction.FindAllSubmatch(body, -1) {
			items = append(items, fmt.Sprintf(`{%q:{"status":200}}`, action[1]))
		}
		fmt.Fprintf(w, `{"errors":false,"items":[%s]}`, strings.Join(items, ","))
	case r.URL.Query().Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	case strings.HasPrefix(r.URL.Path, "/subjects/"):
		fmt.Fprint(w, `{"id":1}`)
	}
}

var bulkAction = regexp.MustCompile(`(?m)^\{"(index|create|update|delete)":`)

func (s *site) create(props map[string]string) (status int, body string, warnings []string) {
	request := map[string]any{"name": props["name"], "config": props}
	if s.jdbc {
		request["initial_state"] = "STOPPED"
	}
	return exchange(s.t, s.Worker, http.MethodPost, "/connectors", request)
}

func recordOf(line string) *kgo.Record {
	parts := strings.SplitN(line, " ", 3)
	r := &kgo.Record{Topic: parts[0], Key: []byte(parts[1]), Timestamp: time.Date(2024, 5, 6, 12, 0, 0, 0, time.UTC)}
	if parts[2] != "-" {
		r.Value = []byte(parts[2])
	}
	return r
}

func (s *site) produce(input []string) {
	client, forever := s.source.Client(), "-1"
	created := map[string]bool{}
	for _, line := range input {
		r := recordOf(line)
		if !created[r.Topic] {
			if _, err := kadm.NewClient(client).CreateTopic(s.t.Context(), 1, 1, map[string]*string{"retention.ms": &forever}, r.Topic); err != nil {
				s.t.Fatal(err)
			}
			created[r.Topic] = true
		}
		if err := client.ProduceSync(s.t.Context(), r).FirstErr(); err != nil {
			s.t.Fatal(err)
		}
	}
}

// output returns all that the connector has written so far.
func (s *site) output(props map[string]string, input []string) string {
	if s.jdbc {
		return s.settings(props) + s.transformed(props, input)
	}
	//lint:ignore SA1012 kgo returns what it has at once for a nil context
	fetches := s.reader.PollFetches(nil)
	for _, r := range fetches.Records() {
		fmt.Fprintf(&s.seen, "\n%s key=%s value=%s\n", r.Topic, r.Key, r.Value)
	}
	return s.seen.String() + read(filepath.Join(s.dir, "out.txt"))
}

// settings returns the values that the connector reads for the keys of a file.
func (s *site) settings(props map[string]string) (text string) {
	class, err := allPlugins(s.t).Connector(props["connector.class"])
	if err != nil {
		s.t.Fatal(err)
	}
	c, err := class.Config().Parse(props)
	if err != nil {
		s.t.Fatal(err)
	}
	for key := range props {
		setting := class.Config().Find(key)
		if value := cmp.Or(get[string](setting, c), get[[]string](setting, c), get[bool](setting, c), get[int](setting, c), get[time.Duration](setting, c)); value != "" {
			text += key + "=" + value + "\n"
		}
	}
	return text
}

// get returns the value of a key of the type T, and "" for any other setting.
func get[T any](s connect.Setting, c connect.Config) string {
	if key, is := s.(interface{ Get(connect.Config) T }); is {
		return fmt.Sprint(key.Get(c))
	}
	return ""
}

// transformed returns what the transforms make of records in JSON.
func (s *site) transformed(props map[string]string, input []string) (text string) {
	steps, err := allPlugins(s.t).MakeChain(props)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, line := range input {
		in := recordOf(line)
		value, err := connect.ParseJSON(in.Value)
		r := &connect.Record{Topic: in.Topic, Value: connect.Datum{Value: value}}
		for i := 0; err == nil && i < len(steps); i++ {
			_, err = steps[i].Apply.Apply(r)
		}
		if err != nil {
			s.t.Fatal(err)
		}
		text += fmt.Sprintf("key=%s value=%s\n", r.Key.AppendJSON(nil), r.Value.AppendJSON(nil))
	}
	return text
}
