package restproxy_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// Each kind of instance takes fixed and random steps, and has to return exactly the records that a ledger expects.
func TestPositionsAgainstALedger(t *testing.T) {
	testrun.NeedsWhole(t)
	scripts := []string{
		"write choose write widen read commit write restart read",
		"read beyond read commit write restart read",
		"write read commit write read trim rewind read commit write restart read",
		"write read vanish write choose read",
		"recreate write read again recreate write read", // the old position is the new end
		"widen recreate commit restart read",
		"read grow write read",
	}
	steps := strings.Fields("write write write read read commit choose widen restart seek rewind beyond trim recreate vanish grow")
	seed, count := testrun.Seed(t), 15
	if testrun.Long() {
		count = 300
	}
	for n := range 12 {
		l := &ledger{reset: []string{"latest", "earliest", "none"}[n/4], member: n&1 != 0, auto: n&2 != 0}
		t.Run(fmt.Sprintf("%s member=%t auto=%t", l.reset, l.member, l.auto), func(t *testing.T) {
			l.random = rand.New(rand.NewPCG(seed, uint64(n)))
			all := strings.Fields("write begin " + strings.Join(scripts, " "))
			for range count {
				all = append(all, steps[l.random.IntN(len(steps))])
			}
			synctest.Test(t, func(t *testing.T) {
				l.start(t)
				for _, step := range append(all, "write", "read") {
					l.history = append(l.history, step)
					l.step(step)
				}
			})
		})
	}
}

// account is what the ledger knows of a partition. -1 stands for no offset.
type account struct {
	values               []int // by offset
	start, at, committed int
	unnoticed            bool // the instance is still in the deleted topic
}

// ledger drives an instance, and follows it by the rules of the manual.
type ledger struct {
	*testing.T
	reset        string
	member, auto bool
	retries      int // of a request that finds the cluster unreachable, a second apart
	consumer     []kgo.Opt
	random       *rand.Rand
	cluster      *kafkatest.Cluster
	client       *kgo.Client
	admin        *kadm.Client
	proxy        http.Handler
	history      []string

	accounts      []*account
	written, gone int  // the last value, and the last one of a deleted topic
	wide          bool // the instance has a second topic
	replaced      bool // it has outlived a topic
}

func (l *ledger) start(t *testing.T, options ...kafkatest.Option) {
	options = append(options, kafkatest.InMemory(), kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	l.T, l.cluster = t, kafkatest.Start(t, options...)
	l.client = l.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	l.admin = kadm.NewClient(l.client)
	p, err := restproxy.New(restproxy.Config{Kafka: l.cluster.KafkaOpts(), Consumer: l.consumer,
		Limits: restproxy.Limits{Wait: 3 * time.Second}})
	l.must(err)
	t.Cleanup(func() { p.Close() })
	l.proxy = p.Handler()
	l.cluster.CreateTopic("t", 2)
	l.cluster.CreateTopic("other", 1)
	l.must(l.admin.CommitAllOffsets(t.Context(), "g", kadm.Offsets{"other": {0: {Topic: "other", LeaderEpoch: -1}}}))
	l.accounts = []*account{{committed: -1}, {committed: -1}}
}

func (l *ledger) must(err error) {
	if l.Helper(); err != nil {
		l.Fatalf("%v\nafter %v", err, l.history)
	}
}

const ledgerInstance = "/instances/a"

// send returns an error for a status of 300 or more.
func (l *ledger) send(method, path, body string) ([]byte, error) {
	for tries := 0; ; tries++ {
		answer, err := l.sendOnce(method, path, body)
		if err == nil || tries == l.retries || !strings.Contains(err.Error(), `"error_code":50003`) {
			return answer, err
		}
		time.Sleep(time.Second)
	}
}

func (l *ledger) sendOnce(method, path, body string) ([]byte, error) {
	r, w := httptest.NewRequest(method, "http://127.0.0.1/consumers/g"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", v2)
	if l.proxy.ServeHTTP(w, r); w.Code >= 300 {
		return nil, fmt.Errorf("%s %s: %s", method, path, w.Body)
	}
	return w.Body.Bytes(), nil
}

func (l *ledger) do(method, path, body string) {
	_, err := l.send(method, path, body)
	l.must(err)
}

func (l *ledger) step(name string) {
	n := l.random.IntN(len(l.accounts))
	switch a := l.accounts[n]; name {
	case "write":
		l.write()
	case "read":
		l.read()
	case "begin":
		l.begin()
	case "restart":
		l.do("DELETE", ledgerInstance, "")
		l.commitIf(l.auto)
		l.write()
		l.begin()
	case "choose":
		l.choose()
	case "widen":
		l.widen()
	case "commit":
		if _, err := l.send("POST", ledgerInstance+"/offsets", ""); !slices.ContainsFunc(l.accounts, func(a *account) bool { return a.unnoticed }) {
			l.must(err)
		}
		l.commitIf(true)
	case "seek":
		l.seek(n, l.random.IntN(len(a.values)+1))
	case "again":
		l.seek(n, a.at)
	case "rewind":
		l.seek(n, 0)
	case "beyond":
		l.seek(n, 100_000)
	case "trim":
		l.read() // or the result would depend on what was fetched ahead
		a.start = max(a.start, len(a.values)-1)
		_, err := l.admin.DeleteRecords(l.Context(), kadm.Offsets{"t": {int32(n): {Topic: "t", Partition: int32(n), At: int64(a.start)}}})
		l.must(err)
	case "recreate", "vanish":
		l.recreate(name == "vanish")
	case "grow":
		l.grow()
	default:
		l.Fatalf("no step %s", name)
	}
}

func (l *ledger) write() {
	var records []*kgo.Record
	for n, a := range l.accounts {
		l.written++
		a.values = append(a.values, l.written)
		records = append(records, &kgo.Record{Topic: "t", Partition: int32(n), Value: fmt.Append(nil, l.written)})
	}
	l.must(l.client.ProduceSync(l.Context(), records...).FirstErr())
}

func (l *ledger) begin() {
	l.do("POST", "", fmt.Sprintf(`{"name":"a","format":"json","auto.offset.reset":%q,"auto.commit.enable":%t}`, l.reset, l.auto))
	l.replaced = false
	for _, a := range l.accounts {
		a.unnoticed = false
		l.move(a, a.committed)
	}
	l.choose()
}

// choose subscribes or assigns.
func (l *ledger) choose() {
	topics, partitions := `"t"`, []string{}
	for n := range l.accounts {
		partitions = append(partitions, fmt.Sprintf(`{"topic":"t","partition":%d}`, n))
	}
	if l.wide {
		topics, partitions = `"t","other"`, append(partitions, `{"topic":"other","partition":0}`)
	}
	if l.member {
		l.do("POST", ledgerInstance+"/subscription", `{"topics":[`+topics+`]}`)
	} else {
		l.do("POST", ledgerInstance+"/assignments", `{"partitions":[`+strings.Join(partitions, ",")+`]}`)
	}
	time.Sleep(time.Second)
}

func (l *ledger) widen() {
	l.wide = !l.wide
	l.choose()
	for _, a := range l.accounts {
		if l.member && !l.auto && a.committed >= 0 {
			l.move(a, a.committed)
		}
	}
}

func (l *ledger) commitIf(commits bool) {
	for _, a := range l.accounts {
		if commits && !a.unnoticed && a.at >= 0 {
			a.committed = a.at
		}
	}
}

func (l *ledger) seek(n, to int) {
	l.do("POST", ledgerInstance+"/positions", fmt.Sprintf(`{"offsets":[{"topic":"t","partition":%d,"offset":%d}]}`, n, to))
	l.accounts[n].unnoticed = false
	l.move(l.accounts[n], to)
}

// move sets a position. auto.offset.reset acts at once before the start, and beyond the end only in read.
func (l *ledger) move(a *account, to int) {
	switch {
	case to >= a.start || l.reset == "none":
		a.at = to
	case l.reset == "earliest":
		a.at = a.start
	default:
		a.at = len(a.values)
	}
}

func (l *ledger) recreate(chooseMeanwhile bool) {
	if l.reset == "none" {
		l.read() // a partition that waits for a seek would notice the new topic at any request
	}
	_, err := l.admin.DeleteTopic(l.Context(), "t")
	l.must(err)
	if chooseMeanwhile {
		l.widen()
	}
	l.cluster.CreateTopic("t", int32(len(l.accounts)))
	l.gone, l.replaced = l.written, true
	for _, a := range l.accounts {
		*a = account{committed: -1, unnoticed: !l.member}
	}
	l.changed()
}

func (l *ledger) grow() {
	_, err := l.admin.CreatePartitions(l.Context(), 1, "t")
	l.must(err)
	a := &account{committed: -1}
	if l.reset == "none" && !l.replaced {
		a.at = -1
	}
	l.accounts = append(l.accounts, a)
	l.changed()
	l.choose()
}

// changed writes to a changed topic before the instance knows of the change, and waits for the group.
func (l *ledger) changed() {
	l.client = l.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	l.write()
	time.Sleep(12 * time.Second)
}

func (l *ledger) read() {
	lost := map[int]bool{} // partitions for which the instance has to fail
	for n, a := range l.accounts {
		if a.unnoticed = false; a.at < a.start || a.at > len(a.values) {
			if l.move(a, -1); a.at < 0 {
				lost[n] = true
			}
		}
	}
	got := l.drain(lost)
	for n, a := range l.accounts {
		if lost[n] {
			l.must(fmt.Errorf("partition %d has no valid offset, and no request failed", n))
		}
		if want := a.values[a.at:]; !slices.Equal(got[n], want) {
			l.must(fmt.Errorf("partition %d returned %v, want %v", n, got[n], want))
		}
		a.at = len(a.values)
	}
}

// drain returns the values of each partition, up to an empty answer. It answers the error of a lost partition with a seek.
func (l *ledger) drain(lost map[int]bool) map[int][]int {
	got := map[int][]int{}
	for {
		answer, err := l.send("GET", ledgerInstance+"/records", "")
		for n := range lost {
			if err != nil && strings.Contains(err.Error(), fmt.Sprintf("t-%d, with auto.offset.reset=none", n)) {
				l.seek(n, l.accounts[n].start)
				delete(lost, n)
				err = nil
			}
		}
		if l.must(err); answer == nil {
			continue
		}
		var records []struct{ Partition, Value int }
		if l.must(json.Unmarshal(answer, &records)); len(records) == 0 {
			return got
		}
		for _, r := range records {
			if r.Value > l.gone { // the others were fetched ahead
				got[r.Partition] = append(got[r.Partition], r.Value)
			}
		}
	}
}
