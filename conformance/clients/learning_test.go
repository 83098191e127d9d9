package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/IBM/sarama"
	confluent "github.com/confluentinc/confluent-kafka-go/v2/kafka"
	segmentio "github.com/segmentio/kafka-go"
	segmentioplain "github.com/segmentio/kafka-go/sasl/plain"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// guests are clients, and what each does on a node as the user of its name: with the topic NAME and the group NAME, and in
// transactions with the topic NAME.out, which is there. A guest fails when the node refuses what it needs.
func guests(t *testing.T) map[string]func(name, addr string) error {
	drives := func(c client, verbs ...string) func(name, addr string) error {
		return func(name, addr string) error { return driverVisits(t, c, verbs, name, addr) }
	}
	java := javaDriver(func() string { return oracle.ClassPath(t, "broker") })
	return map[string]func(name, addr string) error{
		"franz-go":           franzVisits,
		"sarama":             saramaVisits,
		"kafka-go":           segmentioVisits,
		"confluent-kafka-go": confluentVisits,
		"kcat":               kcatVisits,
		"java":               drives(java.client("java"), "transform"),
		"confluent-kafka":    drives(pythonDriver("confluent").client("confluent-kafka"), "get", "member", "transform"),
		"aiokafka":           drives(pythonDriver("aiokafka").client("aiokafka"), "get", "member"),
		"kafkajs":            drives(nodeDriver("kafkajs").client("kafkajs"), "member"),
		"kafka-topics":       func(name, addr string) error { return toolsVisit(t, name, addr) },
	}
}

// login is the address of a guest, as the drivers take it.
func login(name, addr string) string { return name + ":secret@" + addr }

const visitBound = 2 * time.Minute

func franzAs(name, addr string, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.SASL(plain.Auth{User: name, Pass: "secret"}.AsMechanism())}, more...)...)
}

// franzVisits creates, changes and deletes topics, and moves a record in a transaction.
func franzVisits(name, addr string) error {
	ctx, cancel := context.WithTimeout(context.Background(), visitBound)
	defer cancel()
	c, err := franzAs(name, addr)
	if err != nil {
		return err
	}
	defer c.Close()
	adm := kadm.NewClient(c)
	for _, topic := range []string{name, name + ".brief"} {
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
			return fmt.Errorf("create %s: %w", topic, err)
		}
	}
	altered, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: kadm.StringPtr("-1")}}, name)
	if err = errors.Join(err, altered[0].Err); err != nil {
		return fmt.Errorf("change a setting: %w", err)
	}
	if deleted, err := adm.DeleteTopics(ctx, name+".brief"); err != nil || deleted.Error() != nil {
		return fmt.Errorf("delete a topic: %w", errors.Join(err, deleted.Error()))
	}
	if err := c.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte("v")}).FirstErr(); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(addr), kgo.SASL(plain.Auth{User: name, Pass: "secret"}.AsMechanism()), kgo.TransactionalID(name), kgo.ConsumerGroup(name), kgo.ConsumeTopics(name),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer s.Close()
	fetches := s.PollFetches(ctx)
	if err := fetches.Err(); err != nil {
		return fmt.Errorf("read in a group: %w", err)
	}
	if err := s.Begin(); err != nil {
		return err
	}
	s.Produce(ctx, &kgo.Record{Topic: name + ".out", Value: []byte("v")}, nil)
	if committed, err := s.End(ctx, kgo.TryCommit); err != nil || !committed {
		return fmt.Errorf("the transaction: committed %t, %w", committed, err)
	}
	// The group learns of a commit after the producer does. Until then a stable read of a named partition is refused.
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group, request.RequireStable, request.Topics = name, true, []kmsg.OffsetFetchRequestTopic{{Topic: name, Partitions: []int32{0}}}
	for {
		response, err := request.RequestWith(ctx, c)
		if err == nil {
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("the offsets of the group: %w", err)
		}
		switch p := response.Topics[0].Partitions[0]; {
		case p.ErrorCode == kerr.UnstableOffsetCommit.Code:
		case p.ErrorCode != 0 || p.Offset != 1:
			return fmt.Errorf("the group is at %d, with the error code %d", p.Offset, p.ErrorCode)
		default:
			return nil
		}
	}
}

// saramaGroup reads one record as a member of a group.
type saramaGroup struct{ read chan struct{} }

func (saramaGroup) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaGroup) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (g saramaGroup) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	select {
	case m := <-c.Messages():
		s.MarkMessage(m, "")
		s.Commit()
		close(g.read)
	case <-s.Context().Done():
	}
	return nil
}

func saramaVisits(name, addr string) error {
	c := saramaConfig()
	c.Net.SASL.Enable, c.Net.SASL.Mechanism, c.Net.SASL.User, c.Net.SASL.Password = true, sarama.SASLTypePlaintext, name, "secret"
	c.Producer.Idempotent, c.Net.MaxOpenRequests = true, 1
	c.Consumer.Offsets.Initial, c.Consumer.Return.Errors = sarama.OffsetOldest, true
	client, err := sarama.NewClient([]string{addr}, c)
	if err != nil {
		return err
	}
	defer client.Close()
	adm, err := sarama.NewClusterAdminFromClient(client)
	if err != nil {
		return err
	}
	if err := adm.CreateTopic(name, &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false); err != nil {
		return fmt.Errorf("create a topic: %w", err)
	}
	producer, err := sarama.NewSyncProducerFromClient(client)
	if err != nil {
		return err
	}
	defer producer.Close()
	if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: name, Value: sarama.StringEncoder("v")}); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	group, err := sarama.NewConsumerGroupFromClient(name, client)
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, cancel := context.WithTimeout(context.Background(), visitBound)
	defer cancel()
	g := saramaGroup{make(chan struct{})}
	if err := group.Consume(ctx, []string{name}, g); err != nil {
		return fmt.Errorf("read in a group: %w", err)
	}
	select {
	case <-g.read:
		return nil
	case err := <-group.Errors():
		return fmt.Errorf("read in a group: %w", err)
	default:
		return errors.New("the group read nothing")
	}
}

func segmentioVisits(name, addr string) error {
	ctx, cancel := context.WithTimeout(context.Background(), visitBound)
	defer cancel()
	mechanism := segmentioplain.Mechanism{Username: name, Password: "secret"}
	w := &segmentio.Writer{Addr: segmentio.TCP(addr), Topic: name, RequiredAcks: segmentio.RequireAll, BatchTimeout: time.Millisecond, AllowAutoTopicCreation: true, Transport: &segmentio.Transport{SASL: mechanism}}
	defer w.Close()
	for {
		err := w.WriteMessages(ctx, segmentio.Message{Value: []byte("v")})
		if err == nil {
			break
		}
		if !errors.Is(err, segmentio.UnknownTopicOrPartition) && !errors.Is(err, segmentio.LeaderNotAvailable) { // it does not wait for the topic that it has created
			return fmt.Errorf("write: %w", err)
		}
	}
	r := segmentio.NewReader(segmentio.ReaderConfig{Brokers: []string{addr}, GroupID: name, Topic: name, StartOffset: segmentio.FirstOffset, MaxWait: 100 * time.Millisecond,
		Dialer: &segmentio.Dialer{Timeout: 10 * time.Second, SASLMechanism: mechanism}})
	defer r.Close()
	if _, err := r.ReadMessage(ctx); err != nil { // which commits it
		return fmt.Errorf("read in a group: %w", err)
	}
	return nil
}

func confluentVisits(name, addr string) error {
	config := func(more confluent.ConfigMap) *confluent.ConfigMap {
		c := confluent.ConfigMap{"bootstrap.servers": addr, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanisms": "PLAIN", "sasl.username": name, "sasl.password": "secret"}
		for key, value := range more {
			c[key] = value
		}
		return &c
	}
	ctx, cancel := context.WithTimeout(context.Background(), visitBound)
	defer cancel()
	adm, err := confluent.NewAdminClient(config(nil))
	if err != nil {
		return err
	}
	defer adm.Close()
	created, err := adm.CreateTopics(ctx, []confluent.TopicSpecification{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}})
	if err != nil || created[0].Error.Code() != confluent.ErrNoError {
		return fmt.Errorf("create a topic: %v, %v", created, err)
	}
	p, err := confluent.NewProducer(config(confluent.ConfigMap{"transactional.id": name}))
	if err != nil {
		return err
	}
	defer p.Close()
	if err := errors.Join(p.InitTransactions(ctx), p.BeginTransaction(), p.Produce(&confluent.Message{TopicPartition: confluent.TopicPartition{Topic: &name, Partition: confluent.PartitionAny}, Value: []byte("v")}, nil),
		p.CommitTransaction(ctx)); err != nil {
		return fmt.Errorf("a transaction: %w", err)
	}
	c, err := confluent.NewConsumer(config(confluent.ConfigMap{"group.id": name, "group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.commit": false}))
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Subscribe(name, nil); err != nil {
		return err
	}
	m, err := c.ReadMessage(visitBound)
	if err == nil {
		_, err = c.CommitMessage(m)
	}
	if err != nil {
		return fmt.Errorf("read in a group: %w", err)
	}
	return nil
}

func kcatVisits(name, addr string) error {
	as := []string{"-b", addr, "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanisms=PLAIN", "-X", "sasl.username=" + name, "-X", "sasl.password=secret"}
	if out, errOut, err := process.RunInput(visitBound, "v\n", "kcat", append(as, "-P", "-t", name)...); err != nil {
		return must(out, errOut, err)
	}
	out, errOut, err := process.Run(visitBound, "kcat", append(as, "-X", "auto.offset.reset=earliest", "-c", "1", "-G", name, name)...)
	if err == nil && out != "v\n" {
		err = errors.New("the group read something else")
	}
	return must(out, errOut, err)
}

// driverVisits writes a record with a driver's session, and then does what the verbs say.
func driverVisits(t *testing.T, c client, verbs []string, name, addr string) error {
	s, err := c.begin(login(name, addr))
	if err != nil {
		return err
	}
	defer s.close()
	for deadline := time.Now().Add(visitBound); ; time.Sleep(100 * time.Millisecond) { // see settled
		_, err := s.put(name, 0, full{timestamp: time.Now().UnixMilli(), value: []byte("v")})
		if err == nil {
			break
		}
		if time.Now().After(deadline) || strings.Contains(strings.ToLower(err.Error()), "authoriz") {
			return fmt.Errorf("write: %w", err)
		}
	}
	for _, verb := range verbs {
		switch verb {
		case "get":
			if got, err := s.get(name, 0); err != nil || len(got) == 0 {
				return fmt.Errorf("read %d records: %w", len(got), err)
			}
		case "member":
			line := Command(t, c.name, "member", login(name, addr), "group="+name, "topic="+name, "protocol=classic", "assignor=range", "session=10000", "heartbeat=1000", "instance=", "workers=0")
			if err := untilCommitted(line, true); err != nil {
				return fmt.Errorf("read in a group: %w", err)
			}
		case "transform":
			line := Command(t, c.name, "transform", login(name, addr), "group="+name+".transform", "in="+name, "out="+name+".out", "id="+name, "batch=10", "aborts=0")
			if err := untilCommitted(line, false); err != nil {
				return fmt.Errorf("read and write in transactions: %w", err)
			}
		}
	}
	return nil
}

// untilCommitted runs a driver until it says that it has committed something, and then has it leave, or ends it.
func untilCommitted(line []string, leaves bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), visitBound)
	defer cancel()
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var errOut strings.Builder
	cmd.Stderr = &errOut
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	seen := false
	for lines := bufio.NewScanner(out); !seen && lines.Scan(); {
		_, said, _ := strings.Cut(lines.Text(), " ") // behind the time
		switch kind, _, _ := strings.Cut(said, " "); kind {
		case "committed":
			seen = true
		case "refused":
			errOut.WriteString(lines.Text())
		}
	}
	if !seen || !leaves {
		cmd.Process.Kill()
		cmd.Wait()
		if !seen {
			return fmt.Errorf("nothing was committed: %s", errOut.String())
		}
		return nil
	}
	in.Close()
	go io.Copy(io.Discard, out)
	return must("", errOut.String(), cmd.Wait())
}

// toolsVisit is a person with Kafka's tools.
func toolsVisit(t *testing.T, name, addr string) error {
	file := filepath.Join(t.TempDir(), "client.properties")
	text := fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"secret\";\n", name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	out, errOut, err := oracle.Tool(t, "", "kafka-topics", "--create", "--topic", name, "--partitions", "1", "--config", "retention.ms=1000000", "--bootstrap-server", addr, "--command-config", file)
	return must(out, errOut, err)
}

// secured starts a node with a user for each name, and returns the node and the address at which these users log in. At the node's
// own address a client may do everything.
func secured(t *testing.T, users []string, more string) (*node.Node, string) {
	t.Helper()
	n := node.Format(t, nil)
	addr := process.FreeAddr(t)
	text := fmt.Sprintf(`
listeners=PLAINTEXT://%s,CONTROLLER://%s,CLIENTS://%s
advertised.listeners=auto
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_PLAINTEXT
inter.broker.listener.name=PLAINTEXT
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
sasl.enabled.mechanisms=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required`, n.Addr, n.ControllerAddr, addr)
	for _, u := range users {
		text += " user_" + u + `="secret"`
	}
	file, err := os.ReadFile(n.Properties)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(n.Properties, append(file, text+";\n"+more...), 0o600); err != nil {
		t.Fatal(err)
	}
	n.Restart(t)
	return n, addr
}

// TestLearning has clients, each as a user of its own, do on a node that learns what they do. Under the entries that the node
// then proposes the same clients do the same on a node that allows nothing else, and nothing else is allowed.
func TestLearning(t *testing.T) {
	all := guests(t)
	names := slices.Sorted(maps.Keys(all))
	visit := func(t *testing.T, n *node.Node, addr string) {
		t.Helper()
		var out []string
		for _, name := range names {
			out = append(out, name+".out")
		}
		create(t, n.Addr, 1, out)
		var visits sync.WaitGroup
		for name, visit := range all {
			visits.Go(func() {
				if err := visit(name, addr); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		visits.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}

	const last = "last" // who comes when all others have gone
	learning, addr := secured(t, append(names, last), "audit.topic=audit\nauthorizer.learning=true\n")
	visit(t, learning, addr)
	c, err := franzAs(last, addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := kadm.NewClient(c).DeleteTopics(t.Context(), "none"); err != nil {
		t.Fatal(err)
	}
	proposed := ""
	testrun.Await(t, visitBound, "a proposal for the last guest", func() bool {
		out, errOut, err := node.Run(t, "", "acl", "learn", "--bootstrap-server", learning.Addr)
		if err != nil {
			t.Fatal(must(out, errOut, err))
		}
		proposed = out
		return strings.Contains(proposed, "User:"+last)
	})
	learning.Stop(t, time.Minute)
	for line := range strings.Lines(proposed) {
		_, rest, _ := strings.Cut(line, " acl allow User:")
		if who, _, _ := strings.Cut(rest, " "); who != last && !slices.Contains(names, who) {
			t.Errorf("no guest needs this: %s", line)
		}
	}
	if strings.Contains(proposed, "describe-configs") {
		t.Error("a guest may see settings that it did not ask for")
	}
	t.Logf("proposed:\n%s", proposed)

	strict, addr := secured(t, append(names, last), "")
	if out, errOut, err := process.RunInput(time.Minute, proposed, "env", "MILLRACE_BOOTSTRAP_SERVER="+strict.Addr, "sh", "-e"); err != nil {
		t.Fatal(must(out, errOut, err))
	}
	visit(t, strict, addr)
	for i, name := range names {
		refuses(t, addr, name, names[(i+1)%len(names)])
	}
}

// refuses requires that a guest may do nothing with what is another's, and nothing to the cluster, and only what it did with its own.
func refuses(t *testing.T, addr, name, other string) {
	t.Helper()
	c, err := franzAs(name, addr, kgo.RequestRetries(0), kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, adm := t.Context(), kadm.NewClient(c)
	first := func(err error, more ...error) error { return errors.Join(append(more, err)...) }
	for what, do := range map[string]func() error{
		"write to a topic of another": func() error {
			return c.ProduceSync(ctx, &kgo.Record{Topic: other, Value: []byte("v")}).FirstErr()
		},
		"see a topic of another": func() error {
			ends, err := adm.ListEndOffsets(ctx, other)
			return first(err, ends.Error())
		},
		"see the offsets of a group of another": func() error {
			offsets, err := adm.FetchOffsets(ctx, other)
			return first(err, offsets.Error())
		},
		"delete its own topic": func() error {
			deleted, err := adm.DeleteTopics(ctx, name)
			return first(err, deleted.Error())
		},
		"delete its own group": func() error {
			_, err := adm.DeleteGroup(ctx, name)
			return err
		},
		"create another topic": func() error {
			_, err := adm.CreateTopic(ctx, 1, 1, nil, name+".more")
			return err
		},
		"let itself do more": func() error {
			made, err := adm.CreateACLs(ctx, kadm.NewACLs().Allow("User:"+name).AllowHosts("*").Topics("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral))
			if err == nil && len(made) > 0 {
				err = made[0].Err
			}
			return err
		},
	} {
		if err := do(); err == nil || !strings.Contains(strings.ToLower(err.Error()), "authoriz") {
			t.Errorf("%s may %s: %v", name, what, err)
		}
	}
}
