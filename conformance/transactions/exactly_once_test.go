package transactions

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/clients"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[1] == "transform" {
		fmt.Println(transform(os.Args[2], os.Args[3:]))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// patience is how long nothing may come when nothing goes wrong any more.
const patience = 3 * time.Minute

// number reads a bound of a run from the environment.
func number(t *testing.T, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// worker is a client that transforms, life after life.
type worker struct {
	name    string
	command func() []string
	now     *process.Process
	hung    []*process.Process // taken for dead; they go on later
	lives   int
}

func (w *worker) start(t *testing.T) {
	line := w.command()
	w.lives++
	w.now = process.Start(t, w.name, exec.Command(line[0], line[1:]...))
}

// TestExactlyOnce writes TXN_RECORDS records (2000) in TXN_SECONDS seconds (20), while two clients of each library, one group,
// copy them to a topic of its own, in transactions of which a part is aborted, and the clients and the node are killed, or hang
// and go on when another has their place. SEED decides what happens when, and TXN_CLIENTS names the libraries.
func TestExactlyOnce(t *testing.T) {
	records, seconds, seed := number(t, "TXN_RECORDS", 2000), number(t, "TXN_SECONDS", 20), int(testrun.Seed(t))
	t.Logf("TXN_RECORDS=%d TXN_SECONDS=%d", records, seconds)
	dice := rand.New(rand.NewPCG(uint64(seed), 4))
	n := node.StartNodes(t, map[string]string{"transaction.state.log.num.partitions": "4", "offsets.topic.num.partitions": "4",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000"})
	client := connect(t, n.Addr)
	libraries := strings.Split(cmp.Or(os.Getenv("TXN_CLIENTS"), "franz-go,confluent-kafka,java"), ",")
	createTopics(t, client, 4, append([]string{"in"}, libraries...)...)
	var workers []*worker
	copies := map[string]*copied{}
	for _, library := range libraries {
		copies[library] = follow(t, n.Addr, library)
		for i := range 2 {
			words := []string{"transform", n.Addr, "in=in", "out=" + library, "group=" + library, fmt.Sprintf("id=%s-%d", library, i), fmt.Sprint("batch=", max(50, records/600)), "aborts=0.25"}
			w := &worker{name: fmt.Sprintf("%s-%d", library, i), command: func() []string { return append([]string{os.Args[0]}, words...) }}
			if library != "franz-go" {
				w.command = func() []string { return clients.Command(t, library, words...) }
			}
			w.start(t)
			workers = append(workers, w)
		}
	}

	done := map[string]int{}
	written, began := 0, time.Now()
	next := began
	for written < records {
		due := min(records, 1+int(float64(records)*time.Since(began).Seconds()/float64(seconds)))
		write(t, client, written, due)
		written = due
		if now := time.Now(); now.After(next) {
			next = now.Add(time.Duration(300+dice.IntN(2500)) * time.Millisecond)
			disturb(t, n, workers, dice, done)
		}
		revive(t, workers)
		time.Sleep(20 * time.Millisecond) // the pace of the input
	}
	for _, w := range workers {
		for _, p := range w.hung {
			p.Signal(syscall.SIGCONT)
		}
	}
	for _, library := range libraries {
		copies[library].await(records, func() { revive(t, workers) })
		copies[library].judge(t, records)
		again := follow(t, n.Addr, library) // who comes later sees the same
		again.await(records, func() { revive(t, workers) })
		again.judge(t, records)
	}
	for _, w := range workers {
		t.Logf("%s: %d lives", w.name, w.lives)
	}
	t.Logf("%v", done)
	n.Verify(t)
}

func disturb(t *testing.T, n *node.Node, workers []*worker, dice *rand.Rand, done map[string]int) {
	w := workers[dice.IntN(len(workers))]
	switch dice.IntN(4) {
	case 0:
		done["node killed"]++
		n.Kill()
		n.Restart(t)
	case 1:
		done["worker hung"]++
		w.now.Signal(syscall.SIGSTOP)
		w.hung = append(w.hung, w.now)
		w.start(t)
	case 2:
		for _, p := range w.hung {
			done["worker went on"]++
			p.Signal(syscall.SIGCONT)
		}
		w.hung = nil
	default:
		done["worker killed"]++
		w.now.Kill()
		w.start(t)
	}
}

// revive starts workers again that have ended.
func revive(t *testing.T, workers []*worker) {
	for _, w := range workers {
		if w.now.Exited() {
			w.start(t)
		}
	}
}

func connect(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.Split(addr, ",")...)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func createTopics(t *testing.T, client *kgo.Client, partitions int32, names ...string) {
	t.Helper()
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), partitions, -1, nil, names...)
	if err == nil {
		err = created.Error()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// write writes the records from one number to another.
func write(t *testing.T, client *kgo.Client, from, to int) {
	t.Helper()
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: "in", Key: []byte(strconv.Itoa(i)), Value: []byte(strconv.Itoa(i))})
	}
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}
