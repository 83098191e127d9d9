package worker

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
)

// bound says what keeps the memory of some plugins within a limit, and which tests show it.
type bound struct {
	classes string // their last names
	by      string
	tests   string
}

const (
	ofSenders  = "TestASenderWaitsForMemoryUntilAStalledOneIsClosed TestSourcesThatAreBlockedDoNotBlockAnother"
	ofSinks    = "TestTheRecordsOfAllSinksShareOneLimit TestTheFetchesOfManyTasksAreSmaller"
	ofSettings = "TestTheExpressionsOfAllSettingsShareOneLimit"
)

// bounds has a row for each class that a worker has. A new plugin asks of each input, each answer and each setting: is it charged
// before it is allocated, and is the sum over all tasks bounded? docs/reference/bounds.md has the limits.
var bounds = []bound{
	{"PostgresConnector", "it reserves large messages and rows", "testRowsBeyondTheMemory"},
	{"MySqlConnector MariaDbConnector", "they reserve large events and rows", "TestMySQLLargeRowOfAnotherTable"},
	{"JdbcSourceConnector", "it reserves each row", "testPostgresLargeRows testMySQLLargeRows " + ofSettings},
	{"BeatsSourceConnector ListenSourceConnector SyslogSourceConnector", "connections borrow from the pool of senders", ofSenders},
	{"FileStreamSourceConnector LogFileSourceConnector", "a long line is cut", "TestALongLineComesInParts"},
	{"MaterializedViewConnector", "a refresh reserves its rows, and ends at its budget", "TestAnExhaustedBudgetDeletesNoRow"},
	{"StoredViewConnector", "its state and its pending rows count in view.state.bytes", "TestAViewWithoutMemoryRerunsOrBlocks"},
	{"DatagenConnector", "it makes 500 records of fixed kinds at a time", "TestASourceLowersItsBytesInFlight"},

	{"S3SinkConnector", "it reserves the cells of Parquet; an open file keeps a part",
		"TestParquetReservesTheCellsOfARecordOrRefusesIt TestLargeFilesGoInParts"},
	{"IcebergSinkConnector", "its open files count against the budget, and the largest is closed first",
		"TestAWorkerShortOfMemoryHasFewOpenFiles TestMemoryDoesNotGrowWithPartitions"},
	{"ElasticsearchSinkConnector", "it reserves answers; its queue has records in flight", "TestAResponseIsReservedWhileItIsRead " + ofSinks},
	{"HttpSinkConnector", "a request has the records of one Put, and answers are discarded", ofSinks + " " + ofSettings},
	{"JdbcSinkConnector FileStreamSinkConnector", "they write the records of one Put", ofSinks},

	{"JsonConverter SimpleHeaderConverter", "each record has an account",
		"TestARecordThatGrowsIsAnErrorAndTheNextOneIsNot TestTheCachedSchemasOfAllConvertersAreBoundedInBytes"},
	{"AvroConverter ProtobufConverter JsonSchemaConverter", "each record and each answer of the registry has an account",
		"TestARecordThatGrowsIsAnErrorAndTheNextOneIsNot TestAResponseOfARegistryIsBounded TestBesideABrokerConvertersShareTheMemoryForSchemas"},
	{"StringConverter ByteArrayConverter BooleanConverter ShortConverter IntegerConverter LongConverter FloatConverter DoubleConverter",
		"a value does not grow", "TestConvertersGrowLinearly"},

	{"Pipeline", "filters, files and databases borrow from the pool of pipelines, and each event has an account",
		"TestWhatAFilterKeepsIsCharged TestCompilingEndsAtTheLimit TestAGeoIPDatabaseCountsOnceForAllTasks " +
			"TestACostlyEventIsAnErrorAndTheNextOneIsNot"},
	{"EventRouter", "an expanded payload has an account", "TestTheExpansionOfAPayloadIsBounded"},
	{"Sql", "the expressions have an account for each record", "TestSqlBoundsWhatItMakesOfARecord TestTransformsGrowLinearly"},
	{"Flatten", "the joined names have a limit", "TestTheNamesThatFlattenMakesAreBounded"},
	{"RegexRouter ByLogicalTableRouter TopicNameMatches", "expressions are shared", ofSettings},
	{"Cast DropHeaders ExtractField ExtractNewRecordState Filter HeaderFrom HoistField InsertField InsertHeader MaskField ReplaceField " +
		"ReadToInsertEvent SetSchemaMetadata TimestampConverter TimestampRouter ValueToKey",
		"a record grows by what the settings add, and few schemas are kept", "TestTransformsGrowLinearly TestAMemoCountsTheSchemasThatItMakes"},
	{"HasHeaderKey RecordIsTombstone", "they allocate nothing", ""},
}

// waitsInPoll has the sources without NeverWaits, and why their Poll cannot hang.
var waitsInPoll = map[string]string{
	"BeatsSourceConnector": "it takes from a queue", "ListenSourceConnector": "it takes from a queue",
	"SyslogSourceConnector": "it takes from a queue", "DatagenConnector": "it waits for a timer",
	"PostgresConnector": "it takes from a goroutine that reports its own standstill",
	"MySqlConnector":    "as PostgresConnector", "MariaDbConnector": "as PostgresConnector",
	"MaterializedViewConnector": "a refresh ends at refresh.timeout.ms", "StoredViewConnector": "a step ends at refresh.timeout.ms",
}

func lastName(class string) string {
	name, _, _ := strings.Cut(class[strings.LastIndexByte(class, '.')+1:], "$")
	return name
}

func TestEachPluginHasABoundOnItsMemory(t *testing.T) {
	has := map[string]bool{}
	for _, class := range builtin(nil) {
		switch c := class.(type) {
		case connect.Source:
			has[lastName(c.Class)] = true
			if c.NeverWaits == (waitsInPoll[lastName(c.Class)] != "") {
				t.Errorf("%s needs either NeverWaits or a row in waitsInPoll", c.Class)
			}
		case connect.Sink:
			has[lastName(c.Class)] = true
		case connect.ConverterClass:
			has[lastName(c.Class)] = true
		case connect.TransformClass:
			has[lastName(c.Class)] = true
		case connect.PredicateClass:
			has[lastName(c.Class)] = true
		default:
			t.Errorf("a plugin has the type %T", c)
		}
	}
	tests := testsIn(t, "..", "../../internal/connect", "../../internal/connectors", "../../internal/values",
		"../../conformance/connect", "../../conformance/capture")
	for _, b := range bounds {
		for class := range strings.FieldsSeq(b.classes) {
			if !has[class] {
				t.Errorf("%s is no plugin, or has two rows", class)
			}
			delete(has, class)
		}
		for test := range strings.FieldsSeq(b.tests) {
			if !tests[test] {
				t.Errorf("there is no test %s to show that %s", test, b.by)
			}
		}
	}
	if len(has) > 0 {
		t.Errorf("the table bounds lacks %v", slices.Sorted(maps.Keys(has)))
	}
}

// testsIn returns the names of the tests below some directories.
func testsIn(t *testing.T, directories ...string) map[string]bool {
	names, declaration := map[string]bool{}, regexp.MustCompile(`\nfunc ([tT]est\w+)\(`)
	for _, directory := range directories {
		files := os.DirFS(directory)
		err := fs.WalkDir(files, ".", func(path string, _ fs.DirEntry, err error) error {
			if !strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(files, path)
			for _, found := range declaration.FindAllSubmatch(text, -1) {
				names[string(found[1])] = true
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

func TestTheFetchesOfManyTasksAreSmaller(t *testing.T) {
	const text = "org.apache.kafka.connect.storage.StringConverter"
	w, err := New(Config{Properties: map[string]string{"bootstrap.servers": "127.0.0.1:1", "key.converter": text, "value.converter": text}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		tasks    int
		override map[string]string
		want     int32
	}{{1, nil, 16 << 20}, {64, nil, 4 << 20}, {64, map[string]string{"fetch.max.bytes": "9000000"}, 9_000_000}} {
		for i := range c.tasks {
			w.runs[herder.Unit{Task: i}] = nil
		}
		options, err := w.clients.options(consumer, c.override, "test")
		if err != nil {
			t.Fatal(err)
		}
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		if got := client.OptValue(kgo.FetchMaxBytes); got != c.want {
			t.Errorf("%d tasks with %v fetch %v bytes each", c.tasks, c.override, got)
		}
		client.Close()
	}
}
