package s3

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/internal/network/aws"
)

// objects returns records of the topic t with these JSON values.
func objects(t *testing.T, values ...string) []connect.SinkRecord {
	records := connecttest.Records("t", values...)
	for i, text := range values {
		v, err := connect.ParseJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		records[i].Value = connect.Datum{Value: v}
	}
	return records
}

var inParts = []string{"s3.part.size", "5242880", "format.class", formats + "bytearray.ByteArrayFormat"}

func TestPartsHaveEqualSize(t *testing.T) {
	testrun.NeedsWhole(t)
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, inParts...))
	values := []string{strings.Repeat("a", 6<<20), strings.Repeat("b", 10<<20), "c"}
	k.Put(connecttest.Records("t", values...)...)
	if _, content := f.List(); content != strings.Join(values, "\n")+"\n" {
		t.Errorf("the file has %d bytes", len(content))
	}
}

func TestEncryptionAndACL(t *testing.T) {
	const sse = "X-Amz-Server-Side-Encryption"
	key := "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	for _, c := range []struct {
		props   []string
		headers map[string]string
		ofParts bool
	}{
		{[]string{"s3.ssea.name", "AES256", "s3.acl.canned", "bucket-owner-full-control"}, map[string]string{sse: "AES256", "X-Amz-Acl": "bucket-owner-full-control"}, false},
		{[]string{"s3.ssea.name", "aws:kms", "s3.sse.kms.key.id", "k1"}, map[string]string{sse: "aws:kms", sse + "-Aws-Kms-Key-Id": "k1"}, false},
		{[]string{"s3.ssea.name", "aws:kms:dsse"}, map[string]string{sse: "aws:kms:dsse"}, false},
		{[]string{"s3.ssea.name", "AES256", "s3.sse.customer.key", key}, map[string]string{sse + "-Customer-Key": key, sse + "-Customer-Algorithm": "AES256"}, true},
	} {
		f := s3mock.New(t)
		k := connecttest.NewSink(t, Sink, settings(f, slices.Concat(c.props, inParts, []string{"flush.size", "1"})...))
		k.Put(connecttest.Records("t", "small", strings.Repeat("x", 5<<20))...)
		f.Requests = slices.DeleteFunc(f.Requests, func(r *http.Request) bool { return r.Method == http.MethodHead })
		if len(f.Requests) != 5 {
			t.Fatalf("%d requests, want an object and an upload of two parts", len(f.Requests))
		}
		for i, r := range f.Requests[:4] {
			for name, want := range c.headers {
				if i >= 2 && !c.ofParts { // S3 refuses them there
					want = ""
				}
				if got := r.Header.Get(name); got != want {
					t.Errorf("%v: %s %s has %s %q, want %q", c.props, r.Method, r.URL, name, got, want)
				}
			}
		}
	}
}

func TestTags(t *testing.T) {
	f := s3mock.New(t)
	props := []string{"s3.object.tagging", "true", "s3.object.tagging.key.value.pairs", "team:a:b"}
	k := connecttest.NewSink(t, Sink, settings(f, props...))
	k.Put(connecttest.Records("t", words(0, 6)...)...)
	for key, value := range map[string]string{"startOffset": "3", "endOffset": "5", "recordCount": "3", "team": "a:b"} {
		if got := f.Tags["topics/t/partition=0/t+0+0000000003.json"]; !strings.Contains(got, "<Key>"+key+"</Key><Value>"+value+"</Value>") {
			t.Errorf("no tag %s=%s in %s", key, value, got)
		}
	}
	f.Fail = func(r *http.Request) (int, string) {
		if r.URL.Query().Has("tagging") {
			return http.StatusForbidden, "AccessDenied"
		}
		return 0, ""
	}
	k.Put(connecttest.Records("t", words(6, 9)...)...)
	k.Flush()
	k = connecttest.NewSink(t, Sink, settings(f, append(props, "s3.object.behavior.on.tagging.error", "fail")...))
	if err := k.Err(connecttest.Records("t", words(0, 3)...)...); !strings.Contains(err.Error(), "AccessDenied") {
		t.Error(err)
	}
}

func TestKeysHeadersAndTombstones(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "store.kafka.keys", "true", "keys.format.class", formats+"bytearray.ByteArrayFormat", "format.bytearray.separator", ";",
		"store.kafka.headers", "true", "headers.format.class", formats+"json.JsonFormat", "behavior.on.null.values", "write", "filename.offset.zero.pad.width", "2"))
	records := objects(t, `{"a":1}`, "null", `{"a":2}`, `{"a":3}`)
	records[0].Key, records[1].Key, records[2].Key = connect.String("ada"), connect.String("gone"), connect.Int64(7) // the last is no text
	records[0].Headers = []connect.Header{{Key: "n", Value: connect.Int32(5)}, {Key: "none"}}
	k.Put(records...)
	f.Has(t, map[string]string{
		"partition=0/t+0+00.json":         "{\"a\":1}\n{\"a\":3}\n",
		"partition=0/t+0+00.keys.bin":     "ada;;",
		"partition=0/t+0+00.headers.json": `{"headers":[{"key":"n","value":"5"},{"key":"none","value":null}]}` + "\n" + `{"headers":[]}` + "\n",
		"tombstone/t+0+01.keys.bin":       "gone;",
		"tombstone/t+0+01.headers.json":   `{"headers":[]}` + "\n",
	})
	if all := k.Rejected(); len(all) != 1 || !strings.Contains(all[0].Err.Error(), "key.converter") {
		t.Errorf("rejected: %v", all)
	}
}

func TestSkippedTombstonesAreReported(t *testing.T) {
	for _, strict := range []bool{false, true} {
		k := connecttest.NewSink(t, Sink, settings(s3mock.New(t), "behavior.on.null.values", "ignore", "report.null.values.to.dlq", "true"))
		k.Strict = strict
		k.Put(objects(t, "null")...)
		if k.Flush(); strict == (len(k.Rejected()) == 1) {
			t.Errorf("strict %v: rejected %v", strict, k.Rejected())
		}
	}
}

func TestDecimals(t *testing.T) {
	price := connect.Struct(connect.StructOf("", connect.Field{Name: "price", Schema: connect.Decimal(2)}), connect.DecimalValue(big.NewInt(9990)))
	for format, want := range map[string]string{"numeric": `{"price":99.90}`, "BASE64": `{"price":"JwY="}`} {
		f := s3mock.New(t)
		k := connecttest.NewSink(t, Sink, settings(f, "json.decimal.format", format, "flush.size", "1"))
		k.Put(connect.SinkRecord{Record: connect.Record{Topic: "t", Value: price}})
		f.Has(t, map[string]string{"partition=0/t+0+0000000000.json": want + "\n"})
	}
}

func TestCompressionLevel(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "s3.compression.type", "gzip", "s3.compression.level", "0", "flush.size", "1"))
	long := strings.Repeat("x", 1000)
	k.Put(connecttest.Records("t", long)...)
	if _, content := f.List(); !strings.Contains(content, long) {
		t.Errorf("level 0 has compressed the record to %d bytes", len(content))
	}
}

func TestDirectories(t *testing.T) {
	daily := []string{"partitioner.class", partitioners + "DailyPartitioner", "timestamp.extractor", "RecordField", "timestamp.field", "at"}
	timed := func(pattern, span string) []string {
		return append(slices.Clone(daily), "partitioner.class", partitioners+"TimeBasedPartitioner", "path.format", pattern, "partition.duration.ms", span)
	}
	fields := []string{"partitioner.class", partitioners + "FieldPartitioner", "partition.field.name", "a,b.c"}
	for _, c := range []struct {
		props       []string
		value, want string // want: the directory, or a part of the error
	}{
		{daily, `{"at":1633600800000}`, "year=2021/month=10/day=07"},
		{daily, `{"at":"1633600800000"}`, "year=2021/month=10/day=07"},
		{daily, `{"at":-1}`, "year=1969/month=12/day=31"},
		{daily, `{"at":"2021-10-07T23:30:00.123-02:00"}`, "year=2021/month=10/day=08"},
		{append(slices.Clone(daily), "timezone", "America/New_York"), `{"at":"2021-10-07"}`, "year=2021/month=10/day=07"},
		{append(slices.Clone(daily), "timestamp.field", "a.b", "timestamp.extractor", partitioners+"TimeBasedPartitioner$RecordFieldTimestampExtractor"), `{"a":{"b":0}}`, "year=1970/month=01/day=01"},
		{daily, `{"other":1}`, "has no field at"},
		{daily, `{"at":"yesterday"}`, "neither milliseconds"},
		{daily, `{"at":null}`, "neither milliseconds"},
		{timed("'dt'=YYYY-MM-dd/HH''mm/", "900000"), `{"at":"2024-12-30T10:44:59Z"}`, "dt=2024-12-30/10'30"},
		{timed("xxxx/ww/e/EEE/MMMM/yy/DDD/hha", "3600000"), `{"at":"2024-12-30T00:44:59Z"}`, "2025/01/1/Mon/December/24/365/12AM"},
		{append(timed("HH", "3600000"), "timezone", "Asia/Kolkata"), `{"at":"2024-12-30T10:29:59Z"}`, "15"},
		{append(timed("'x'", "1"), "timestamp.extractor", "Wallclock"), `{}`, "x"},
		{fields, `{"a":7,"b":{"c":true}}`, "a=7/b.c=true"},
		{fields, `{"a":"../é 5%","b":null}`, "a=..%2Fé 5%25/b.c=null"},
		{fields, `{"a":1.5,"b":null}`, "only strings, integers and booleans"},
		{fields, `{"a":"` + strings.Repeat("x", 1024) + `","b":null}`, "S3 allows 1024"},
	} {
		f := s3mock.New(t)
		k := connecttest.NewSink(t, Sink, settings(f, append(c.props, "flush.size", "1")...))
		k.Put(objects(t, c.value)...)
		names, _ := f.List()
		if rejected := k.Rejected(); !slices.Equal(names, []string{"topics/t/" + c.want + "/t+0+0000000000.json"}) && (len(rejected) != 1 || !strings.Contains(rejected[0].Err.Error(), c.want)) {
			t.Errorf("%s: files %v, rejected %v, want %s", c.value, names, rejected, c.want)
		}
	}
}

func TestWallclockIgnoresTheTimeOfTheRecord(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "partitioner.class", partitioners+"DailyPartitioner", "timestamp.extractor", "Wallclock", "flush.size", "1"))
	records := objects(t, "1")
	records[0].Time = time.UnixMilli(1)
	k.Put(records...)
	if names, _ := f.List(); len(names) != 1 || strings.Contains(names[0], "year=1970") {
		t.Error(names)
	}
}

func TestSeveralOpenFiles(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "partitioner.class", partitioners+"DailyPartitioner", "timestamp.extractor", "RecordField", "timestamp.field", "at",
		"rotate.file.on.partition.change", "false", "partitioner.max.open.files", "2", "flush.size", "100"))
	k.Put(objects(t, `{"at":1}`, `{"at":86400000}`, `{"at":2}`, `{"at":172800000}`)...)
	f.Has(t, map[string]string{"year=1970/month=01/day=01/t+0+0000000000.json": "{\"at\":1}\n{\"at\":2}\n", "year=1970/month=01/day=02/t+0+0000000001.json": "{\"at\":86400000}\n"})
}

// With files in several directories open at once, each record is in one file, and its key on the same line beside it.
func TestCrashesWithSeveralDirectories(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range uint64(6) {
		r, faults := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
		f := s3mock.New(t)
		f.Fail = func(*http.Request) (int, string) {
			if faults.IntN(12) == 0 {
				return http.StatusBadRequest, "RequestTimeout"
			}
			return 0, ""
		}
		k := connecttest.NewSink(t, Sink, settings(f, "partitioner.class", partitioners+"FieldPartitioner", "partition.field.name", "dir", "flush.size", "7",
			"partitioner.max.open.files", "3", "store.kafka.keys", "true", "keys.format.class", formats+"json.JsonFormat"))
		for n := range 60 {
			record := objects(t, fmt.Sprintf(`{"dir":%d,"n":%d}`, r.IntN(4), n))[0]
			record.Key = record.Value
			k.Put(record)
			switch r.IntN(8) {
			case 0:
				k.Commit()
			case 1:
				k.Crash()
			}
		}
		k.Put()
		k.Commit()
		all := ""
		for name, content := range f.Files {
			if !strings.Contains(name, ".keys") {
				all += content
				if keys := f.Files[strings.Replace(name, ".json", ".keys.json", 1)]; keys != content {
					t.Errorf("seed %d: %s has %q, and the keys are %q", seed, name, content, keys)
				}
			}
		}
		committed := int(k.Committed(connect.TopicPartition{Topic: "t"}))
		for n := range committed {
			if times := strings.Count(all, fmt.Sprintf(`"n":%d}`, n)); times != 1 {
				t.Errorf("seed %d: record %d is stored %d times", seed, n, times)
			}
		}
		if committed < 54 || strings.Count(all, "\n") != committed {
			t.Errorf("seed %d: %d records are stored, %d committed", seed, strings.Count(all, "\n"), committed)
		}
	}
}

func TestScheduledRotationStoresAQuietTopic(t *testing.T) {
	f := s3mock.New(t)
	failures := 2
	f.Fail = func(*http.Request) (int, string) {
		if failures--; failures >= 0 {
			return http.StatusConflict, "OperationAborted"
		}
		return 0, ""
	}
	k := connecttest.NewSink(t, Sink, settings(f, "rotate.schedule.interval.ms", "20"))
	k.Put(objects(t, "1", "2")...)
	k.Flush()
	f.Has(t, map[string]string{"partition=0/t+0+0000000000.json": "1\n2\n"})
}

// The worker may have records ready for Put while a scheduled rotation rewinds their partition.
func TestScheduledRotationOfAForgottenUpload(t *testing.T) {
	f := s3mock.New(t)
	var task *sink
	class := Sink
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		opened, err := open(ctx, c, t)
		task, _ = opened.(*sink)
		return opened, err
	}
	k := connecttest.NewSink(t, class, settings(f, inParts...))
	long := strings.Repeat("x", 5<<20)
	k.Put(connecttest.Records("t", long)...)
	f.Lock()
	clear(f.Uploads)
	f.Unlock()
	task.endAll()
	if err := task.storeEnded(t.Context()); err != nil {
		t.Fatal(err)
	}
	late := connecttest.Records("t", "b")
	k.Append(late...)
	late[0].Mark = connect.NewMark(&connect.TopicPartition{Topic: "t"}, 1)
	if err := task.Put(t.Context(), late); err != nil {
		t.Fatal(err)
	}
	k.Put(connecttest.Records("t", "c")...)
	if _, content := f.List(); content != long+"\nb\nc\n" {
		t.Errorf("the file has %d bytes", len(content))
	}
}

func TestNextRotation(t *testing.T) {
	zone := time.FixedZone("", 5*3600+1800)
	for _, c := range []struct {
		now      string
		interval time.Duration
		want     string
	}{
		{"01 10:00:00", time.Hour, "01 11:00:00"}, {"01 10:59:59", time.Hour, "01 11:00:00"}, {"01 21:00:01", 7 * time.Hour, "02 00:00:00"}, {"01 10:00:00", 48 * time.Hour, "02 00:00:00"},
	} {
		now, _ := time.ParseInLocation("02 15:04:05", c.now, zone)
		if got := nextRotation(now, c.interval).Format("02 15:04:05"); got != c.want {
			t.Errorf("%v after %s: %s, want %s", c.interval, c.now, got, c.want)
		}
	}
}

func TestProxy(t *testing.T) {
	store, proxy := s3mock.New(t), s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(store, "s3.proxy.url", proxy.URL, "s3.proxy.user", "u", "s3.proxy.password", "p", "flush.size", "1"))
	k.Put(objects(t, "1")...)
	if len(store.Requests) != 0 || len(proxy.Requests) != 2 {
		t.Fatalf("the store got %d requests, the proxy %d", len(store.Requests), len(proxy.Requests))
	}
	if r := proxy.Requests[0]; "http://"+r.Host != store.URL || r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
		t.Errorf("the proxy was asked for %s with %v", r.Host, r.Header)
	}
}

func TestEndpoints(t *testing.T) {
	for want, props := range map[string][]string{
		"https://s3-accelerate.amazonaws.com us-west-2 false": {"s3.wan.mode", "true"},
		"https://s3.eu-central-1.amazonaws.com  true":         {"store.url", "https://s3.eu-central-1.amazonaws.com"}, // the client takes the region from the name
	} {
		c, err := definition.Parse(settings(&s3mock.Bucket{}, props...))
		s, wrong := clientSettings(c)
		if got := fmt.Sprint(s.Endpoint, " ", s.Region, " ", *s.PathStyle); cmp.Or(err, wrong) != nil || got != want {
			t.Errorf("%v: %s, %v", props, got, cmp.Or(err, wrong))
		}
	}
}

func TestReview(t *testing.T) {
	for want, props := range map[string][]string{
		"": {"storage.class", "io.confluent.connect.s3.storage.S3Storage", "schema.compatibility", "FULL", "locale", "de", "path.format", "nonsense", "parquet.codec", "gzip",
			"s3.credentials.provider.class", "com.amazonaws.auth.DefaultAWSCredentialsProviderChain", "keys.format.class", formats + "avro.AvroFormat", "enable.conditional.writes", "true"},
		"a prefix goes into topics.dir":  {"s3.bucket.name", "events/raw"},
		"unless s3.ssea.name is aws:kms": {"s3.sse.kms.key.id", "k"},
		"32 bytes in base64":             {"s3.ssea.name", "AES256", "s3.sse.customer.key", "short"},
		"needs keys.format.class":        {"store.kafka.keys", "true"},
		"needs store.kafka.keys":         {"behavior.on.null.values", "write"},
		"needs partition.field.name":     {"partitioner.class", partitioners + "FieldPartitioner"},
		"z and Z":                        {"partitioner.class", partitioners + "TimeBasedPartitioner", "partition.duration.ms", "1", "path.format", "YYYY/Z"},
		"character 'r'; literal text":    {"partitioner.class", partitioners + "TimeBasedPartitioner", "partition.duration.ms", "1", "path.format", "year=YYYY"},
		"only English":                   {"partitioner.class", partitioners + "TimeBasedPartitioner", "partition.duration.ms", "1", "path.format", "MMM", "locale", "de"},
		"use Record, RecordField":        {"timestamp.extractor", "com.example.Own"},
		"AWS_WEB_IDENTITY_TOKEN_FILE":    {"s3.credentials.provider.sts.role.arn", "arn:aws:iam::1:role/r"},
		"Java code that does not run":    {providerKey, "com.example.Vault"},
		"names a role":                   {providerKey, "ContainerCredentialsProvider", "aws.access.key.id", "a"},
		"set parquet.codec":              {"format.class", parquetFormat, "s3.compression.type", "gzip"},
		"null, deflate":                  {"format.class", avroFormat, "avro.codec", "bzip2"},
		"is not key:value":               {"s3.object.tagging.key.value.pairs", "a"},
	} {
		found := definition.Review(settings(&s3mock.Bucket{}, props...))
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || !found[0].Refused || !strings.Contains(found[0].Message, want)) {
			t.Errorf("%v: %v, want %q", props, found, want)
		}
	}
	if _, err := definition.Parse(settings(&s3mock.Bucket{}, "format.class", "com.example.Orc")); err == nil || !strings.Contains(err.Error(), "use "+formats+"json.JsonFormat") {
		t.Error(err)
	}
}

func TestTheRoleReachesTheClient(t *testing.T) {
	c, err := definition.Parse(settings(&s3mock.Bucket{}, providerKey, "com.amazonaws.auth.InstanceProfileCredentialsProvider",
		"aws.access.key.id", ""))
	if err != nil {
		t.Fatal(err)
	}
	if s, err := clientSettings(c); err != nil || s.Login.Provider != aws.Instance {
		t.Errorf("the login is %+v: %v", s.Login, err)
	}
}
