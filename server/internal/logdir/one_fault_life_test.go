package logdir

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// LifeTopic is a topic of a life.
type LifeTopic struct {
	Name       string
	ID         kafka.TopicID
	Partitions int
}

// acknowledged is what a log must have.
type acknowledged struct {
	values  []string // by offset
	start   int
	floored int // the records below this offset are older than floorSyncDelay
}

type stopKind string

const (
	byKill     stopKind = "kill"
	byPowerCut stopKind = "power cut"
	byClose    stopKind = "clean stop"
)

// life is the random history of a log directory.
type life struct {
	t       *testing.T
	dice    *rand.Rand
	topics  []LifeTopic
	logs    map[kafka.TopicPartition]*acknowledged
	stop    stopKind
	disk    *vfs.Mem
	earlier []*vfs.Mem // the disk after each move
	former  *vfs.Mem   // the disk while another topic had the name u, and a start
	node    *node
	epoch   int32
}

// live makes the moves of a seed, and stops the node.
func live(t *testing.T, seed uint64) *life {
	l := &life{
		t: t, dice: rand.New(rand.NewPCG(seed, 1)), topics: []LifeTopic{{"t", idT, 2}, {"u", idU, 1}},
		logs: map[kafka.TopicPartition]*acknowledged{}, stop: []stopKind{byKill, byPowerCut, byClose}[seed%3], disk: vfs.NewMem(),
	}
	l.begin()
	l.recreate()
	for range 60 {
		l.move()
		synctest.Wait()
		l.earlier = append(l.earlier, killed(l.disk))
	}
	if seed%4 != 3 {
		l.pause(floorSyncDelay)
	}
	l.end(l.stop)
	return l
}

// recreate gives u a start, and then replaces it by another topic.
func (l *life) recreate() {
	for _, value := range rounds(20) {
		check(l.t, "append", l.node.append("u", 0, value), nil)
	}
	check(l.t, "move the start", l.node.topics["u"][0].log.AdvanceStart(19), nil)
	_, err := l.node.d.SaveStarts()
	check(l.t, "save the start", err, nil)
	l.former = killed(l.disk)
	l.pause(time.Millisecond)
	l.node.remove("u")
	l.topics[1].ID[1]++
	l.topics[1].hostOn(l.node)
}

// start starts a node with the topics. The caller closes it, even after an error.
func (l *life) start(disk vfs.FS) (*node, error) {
	n, err := loadNode(l.t, disk, nil)
	if err != nil {
		return n, err
	}
	n.started = true
	for _, topic := range l.topics {
		topic.hostOn(n)
	}
	Set{n.d}.Start()
	return n, nil
}

func (t LifeTopic) hostOn(n *node) {
	n.host(t.Name, t.ID, t.Partitions, "internal.segment.bytes", "36000", "retention.bytes", "30000")
}

func (l *life) begin() {
	var err error
	if l.node, err = l.start(l.disk); err != nil {
		l.t.Fatal(err)
	}
	l.node.d.Simulate(Simulation{JournalBytes: 16 << 10})
}

func (l *life) end(how stopKind) {
	switch how {
	case byKill:
		l.disk = killed(l.disk)
	case byPowerCut:
		l.disk = l.disk.CrashClone(vfs.CrashOptions{Rand: l.dice})
	}
	l.node.close()
}

func (l *life) pause(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	for _, a := range l.logs {
		a.floored = len(a.values)
	}
}

func (l *life) move() {
	topic := l.topics[l.dice.IntN(3)/2]
	r := l.node.topics[topic.Name][l.dice.IntN(topic.Partitions)]
	if l.logs[r.name] == nil {
		l.logs[r.name] = &acknowledged{}
	}
	a := l.logs[r.name]
	switch l.dice.IntN(32) {
	case 0, 1:
		l.truncate(r, max(a.start, len(a.values)-1-l.dice.IntN(3)))
	case 2:
		_, err := r.log.Retain(time.Now(), r.HighWatermark())
		l.saveStart(r, err)
	case 3:
		l.saveStart(r, r.log.AdvanceStart(int64(min(a.start+2, len(a.values)))))
	case 4:
		l.node.remove("u")
		delete(l.logs, kafka.TopicPartition{Topic: "u"})
		l.topics[1].ID[0] += byte(l.dice.IntN(2)) // another topic, or a replica that comes back
		l.epoch++
		l.topics[1].hostOn(l.node)
	case 5, 6:
		l.node.d.Checkpoint()
		l.node.d.saveHighs()
	case 7:
		l.pause(6 * time.Second)
	case 8:
		l.end([]stopKind{byKill, byPowerCut, byClose}[l.dice.IntN(3)])
		l.begin()
	case 9, 10:
		l.append(r, journalShare)
	default:
		l.append(r, l.dice.IntN(2000))
	}
}

func (l *life) append(r *testReplica, size int) {
	value := fmt.Sprint(l.dice.Uint64(), strings.Repeat("x", size))
	r.epoch = l.epoch
	r.log.SetWriter(l.epoch, true)
	check(l.t, "append", l.node.append(r.name.Topic, r.name.Partition, value), nil)
	l.logs[r.name].values = append(l.logs[r.name].values, value)
}

func (l *life) truncate(r *testReplica, to int) {
	release, err := r.Settle(int64(to))
	if err != nil {
		l.t.Fatal(err)
	}
	defer release()
	check(l.t, "truncate", r.log.TruncateTo(int64(to)), nil)
	a := l.logs[r.name]
	a.values = a.values[:to]
	a.floored = to
	l.epoch++
}

func (l *life) saveStart(r *testReplica, moved error) {
	check(l.t, "move the start", moved, nil)
	_, err := l.node.d.SaveStarts()
	check(l.t, "save the start", err, nil)
	l.logs[r.name].start = int(r.log.StartOffset())
}
