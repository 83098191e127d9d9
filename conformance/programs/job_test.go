package programs

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// job is one deployment of a program: its topics, its state, and the output that its input calls for.
type job struct {
	program
	t       *testing.T
	command []string
	dir     string
	env     map[string]string // the next start uses it
	process *process.Process
	stdin   io.Closer

	brokers  string // for the test's own clients
	producer *kgo.Client
	random   *rand.Rand
	counts   map[string]int
	want     []string
}

// newJob installs a program and creates its topics.
func newJob(t *testing.T, p program, brokers string) *job {
	sources, err := filepath.Abs(filepath.Join("testdata", p.name))
	check(t, err)
	j := &job{program: p, t: t, command: p.install(t, sources), dir: t.TempDir(), counts: map[string]int{},
		random: rand.New(rand.NewPCG(testrun.Seed(t), 0)),
		env: map[string]string{"SESSION_MS": "45000", "FLINK_CHECKPOINT_MS": "2000", "SPARK_TRIGGER_MS": "1000",
			"SPARK_LOCAL_IP": "127.0.0.1", "AWS_EC2_METADATA_DISABLED": "true", "CA_FILE": "", "PASSWORD": ""}}
	j.connect(brokers)
	created, err := kadm.NewClient(j.producer).CreateTopics(t.Context(), 3, -1, nil, p.inputTopic(), p.outputTopic())
	check(t, err)
	check(t, created.Error())
	return j
}

// connect points the test's clients, and the next start of the job, at a cluster.
func (j *job) connect(brokers string) {
	j.brokers = brokers
	j.env["BROKERS"] = brokers
	options := []kgo.Opt{kgo.DefaultProduceTopic(j.inputTopic()), kgo.ProducerBatchCompression(kgo.GzipCompression())} // KafkaJS has no other codec
	if !j.readsUncommitted {
		options = append(options, kgo.TransactionalID("input-of-"+j.name), kgo.TransactionTimeout(timeout))
	}
	j.producer = newClient(j.t, brokers, options...)
}

func (j *job) start() {
	properties := fmt.Sprintf("bootstrap.servers=%s\nsession.timeout.ms=%s\n", j.env["BROKERS"], j.env["SESSION_MS"])
	if j.env["CA_FILE"] != "" {
		properties += fmt.Sprintf(`security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;
`, j.env["CA_FILE"], j.name, j.env["PASSWORD"])
	}
	writeFile(j.t, j.dir, "client.properties", properties)
	cmd := exec.Command(j.command[0], j.command[1:]...)
	cmd.Dir = j.dir
	cmd.Env = os.Environ()
	for name, value := range j.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	var err error
	j.stdin, err = cmd.StdinPipe()
	check(j.t, err)
	j.process = process.Start(j.t, j.name, cmd)
}

// stop asks for a clean stop, and waits for it.
func (j *job) stop() {
	j.t.Helper()
	check(j.t, j.stdin.Close())
	check(j.t, j.process.Await(j.t, timeout))
}

// feed writes n records, and computes their output. For a program that reads committed records, it writes them in a transaction and
// then aborts another, so that partitions end with offsets that the program never receives.
func (j *job) feed(n int) error {
	ctx, cancel := context.WithTimeout(j.t.Context(), timeout)
	defer cancel()
	var records []*kgo.Record
	for range n {
		word, number := fmt.Sprint("word", j.random.IntN(12)), strconv.Itoa(len(j.want))
		records = append(records, kgo.KeyStringRecord(word, number))
		j.counts[word]++
		line := word + " " + number
		if j.stateful {
			line += " " + strconv.Itoa(j.counts[word])
		}
		j.want = append(j.want, line)
	}
	if j.readsUncommitted {
		return j.producer.ProduceSync(ctx, records...).FirstErr()
	}
	if err := j.transact(ctx, kgo.TryCommit, records...); err != nil {
		return err
	}
	return j.transact(ctx, kgo.TryAbort, kgo.KeyStringRecord(string(records[0].Key), "-1"))
}

func (j *job) transact(ctx context.Context, end kgo.TransactionEndTry, records ...*kgo.Record) error {
	if err := j.producer.BeginTransaction(); err != nil {
		return err
	}
	if err := j.producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return j.producer.EndTransaction(ctx, end)
}

// awaitOutput reads the output from its start until no record is missing, and returns how it differs from the computed one.
func (j *job) awaitOutput(isolation kgo.IsolationLevel, g guarantee) error {
	consumer := newClient(j.t, j.brokers, kgo.ConsumeTopics(j.outputTopic()), kgo.FetchIsolationLevel(isolation), kgo.FetchMaxWait(time.Second))
	defer consumer.Close()
	var got []string
	for deadline := time.Now().Add(timeout); ; {
		ctx, cancel := context.WithTimeout(j.t.Context(), time.Second)
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		cancel()
		d := compare(got, j.want, g)
		switch {
		case len(d.unexpected)+len(d.repeated) > 0:
			return fmt.Errorf("%s has wrong output: %v", j.name, d)
		case j.process.Exited():
			return fmt.Errorf("%s has exited: %v", j.name, d)
		case len(d.missing) == 0:
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%s has incomplete output after %v: %v", j.name, timeout, d)
		}
	}
}

// awaitProcessed waits until the job has written all its output, which it may not have committed yet.
func (j *job) awaitProcessed() error { return j.awaitOutput(kgo.ReadUncommitted(), atLeastOnce) }

// verify writes more input, and checks the whole committed output. The new records reach every partition, so the consumer passes all
// duplicates of earlier ones.
func (j *job) verify(when string, g guarantee) {
	j.t.Helper()
	check(j.t, j.feed(60))
	if err := j.awaitOutput(kgo.ReadCommitted(), g); err != nil {
		j.t.Fatalf("%s: %v", when, err)
	}
	j.t.Logf("%s: the output of %d records is correct", when, len(j.want))
}

// awaitCommit waits until the job's group, if it has one, has an offset in the input.
func (j *job) awaitCommit() error {
	if j.group == "" {
		return nil
	}
	tick := time.Tick(time.Second)
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline) && !j.process.Exited(); <-tick {
		offsets, err := kadm.NewClient(j.producer).FetchOffsets(j.t.Context(), j.group)
		if err == nil && len(offsets[j.inputTopic()]) > 0 {
			return nil
		}
	}
	return fmt.Errorf("%s has committed no offset in the group %s", j.name, j.group)
}
