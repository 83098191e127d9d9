package connect

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/moto"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

// TestAMonthOfS3 archives orders as Parquet files by the hour of a field, and has DuckDB read them. A long run has moto instead of
// a mock, and a backlog whose open files exceed their memory.
func TestAMonthOfS3(t *testing.T) {
	t.Parallel()
	m := startS3Month(t)
	m.configure("first")

	m.step(t, "a schema change", func() {
		for _, note := range []string{"", "", "new", "new", "", "new"} { // old and new producers run side by side
			m.order(100, note)
		}
		m.requireSame(m.rows(), m.want)
	})
	m.step(t, "late records", func() {
		for _, hour := range []int{101, 100, 3, 101, 76, 100} {
			m.order(hour, "late")
		}
		m.requireSame(m.rows(), m.want)
	})
	m.step(t, "an offset reset", func() {
		m.reset(func() {})
		m.requireSame(slices.Compact(m.rows()), m.want) // scheduled rotation ends the files elsewhere, so some rows are there twice
		m.reset(func() { m.configure("second") })
		m.requireSame(m.rows(), m.want)
	})
	m.step(t, "a backlog over 500 time partitions", func() {
		note := "backlog"
		if testrun.Long() {
			note = strings.Repeat("x", 400<<10)
		}
		m.stop()
		for hour := range 500 {
			m.order(102+hour, note)
		}
		m.send()
		m.run("connect", "resume", m.sink)
		m.requireSame(m.rows(), m.want)
		m.requireHealthy()
	})
	m.step(t, "expired credentials", func() {
		m.session.Add(1)
		m.order(602, "waits")
		m.send()
		m.awaitExplanation("token has expired")
		m.writeCredentials()
		m.requireSame(m.rows(), m.want)
	})
}

type s3Month struct {
	*upMonth
	bucket      *s3client.Client
	url         string       // of a proxy that checks the session token
	session     atomic.Int64 // the number of the valid token
	credentials string       // the worker's file
	dir         string       // topics.dir
	want        []string     // each order as ID, DIRECTORY and the length of its note
	unsent      []*kgo.Record
}

func startS3Month(t *testing.T) *s3Month {
	m := &s3Month{credentials: filepath.Join(t.TempDir(), "credentials")}
	m.upMonth = startUpMonth(t, "archive", "AWS_SHARED_CREDENTIALS_FILE="+m.credentials, "AWS_CONFIG_FILE="+m.credentials,
		"AWS_PROFILE=default", "AWS_ACCESS_KEY_ID=", "AWS_WEB_IDENTITY_TOKEN_FILE=", "AWS_EC2_METADATA_DISABLED=true")
	m.writeCredentials()
	endpoint := s3mock.New(t).URL
	if testrun.Long() {
		endpoint = moto.Start(t)
	}
	store, err := url.Parse(endpoint)
	m.check(err)
	m.bucket, err = s3client.New(s3client.Settings{Bucket: "events", Endpoint: endpoint, Login: aws.Login{AccessKey: "me", SecretKey: "secret"}})
	m.check(err)
	if testrun.Long() {
		m.check(m.bucket.MakeBucket(t.Context(), "events", minio.MakeBucketOptions{}))
	}
	forward := httputil.NewSingleHostReverseProxy(store)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Security-Token") != m.token() {
			http.Error(w, "<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>", http.StatusBadRequest)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	m.url = proxy.URL
	_, err = kadm.NewClient(m.client).CreateTopic(t.Context(), 2, 1, nil, "orders")
	m.check(err)
	return m
}

func (m *s3Month) token() string { return fmt.Sprint("session-", m.session.Load()) }

func (m *s3Month) writeCredentials() {
	text := "[default]\naws_access_key_id=me\naws_secret_access_key=secret\naws_session_token=" + m.token() + "\n"
	m.check(os.WriteFile(m.credentials+".new", []byte(text), 0o600))
	m.check(os.Rename(m.credentials+".new", m.credentials))
}

func (m *s3Month) configure(dir string) {
	interval := "1000"
	if testrun.Long() {
		interval = "10000" // the backlog opens its 200 files within one
	}
	m.dir = dir
	m.run("connect", "create", m.sink, "connector.class=S3SinkConnector", "topics=orders", "topics.dir="+dir,
		"s3.bucket.name=events", "store.url="+m.url, "value.converter=JsonConverter", "value.converter.schemas.enable=true",
		"format.class=io.confluent.connect.s3.format.parquet.ParquetFormat", "schema.compatibility=BACKWARD",
		"partitioner.class=io.confluent.connect.storage.partitioner.HourlyPartitioner", "timestamp.extractor=RecordField",
		"flush.size=1000", "rotate.schedule.interval.ms="+interval, "rotate.file.on.partition.change=false")
}

// order queues an order of an hour of the month. Without a note it has the first version of the schema.
func (m *s3Month) order(hour int, note string) {
	id, at := len(m.want), time.Date(2026, 6, 1, hour, 30, 0, 0, time.UTC)
	fields := `{"field":"id","type":"int64"},{"field":"timestamp","type":"int64","name":"io.debezium.time.MicroTimestamp"}`
	values := fmt.Sprintf(`"id":%d,"timestamp":%d`, id, at.UnixMicro())
	if note != "" {
		fields += `,{"field":"note","type":"string","optional":true}`
		values += `,"note":"` + note + `"`
	}
	value := fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[%s]},"payload":{%s}}`, fields, values)
	m.unsent = append(m.unsent, &kgo.Record{Topic: "orders", Partition: int32(id % 2), Value: value})
	m.want = append(m.want, fmt.Sprintf("%d %s %d", id, at.Format("year=2006/month=01/day=02/hour=15"), len(note)))
}

func (m *s3Month) send() {
	m.check(m.client.ProduceSync(m.t.Context(), m.unsent...).FirstErr())
	m.unsent = nil
}

const readOrders = `import duckdb, sys
duckdb.sql("set enable_progress_bar=false")
orders = duckdb.read_parquet(sys.argv[1] + "/**/*.parquet", union_by_name=True, filename=True)
for row in orders.select("id, regexp_extract(filename, 'year=.*hour=..'), coalesce(length(note), 0)").order("id").fetchall():
    print(*row)`

// rows sends the queued orders, waits until the sink has committed all, and returns those in the bucket, ordered by their ids.
func (m *s3Month) rows() []string {
	m.send()
	ctx, dir := m.t.Context(), m.t.TempDir()
	m.poll("the offsets of all orders", func() bool {
		offsets, _ := kadm.NewClient(m.client).FetchOffsets(ctx, "connect-"+m.sink)
		return offsets["orders"][0].At+offsets["orders"][1].At == int64(len(m.want))
	})
	for object := range m.bucket.Client.ListObjects(ctx, "events", minio.ListObjectsOptions{Prefix: m.dir + "/", Recursive: true}) {
		m.check(object.Err)
		body, err := m.bucket.Get(ctx, object.Key, nil)
		m.check(err)
		content, err := io.ReadAll(body)
		body.Close()
		m.check(err)
		path := filepath.Join(dir, object.Key)
		m.check(os.MkdirAll(filepath.Dir(path), 0o755))
		m.check(os.WriteFile(path, content, 0o644))
	}
	out, errOut, err := process.Run(patience, files.Python(m.t), "-c", readOrders, dir)
	if err != nil {
		m.t.Fatalf("DuckDB: %v\n%s", err, errOut)
	}
	return strings.Split(strings.TrimSpace(out), "\n")
}
