package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// trio is three replicas of one partition, in a bubble. They do not fetch: a test writes each log, and then has node 1 lead.
type trio struct {
	t       *testing.T
	nodes   map[int32]*node
	records []wire.Message
	change  func(*Options)
	// old is a node that answers as an earlier release does. before runs before each question that a node is asked.
	old    int32
	before func(node int32, query verifyproto.Request)
}

func withTrio(t *testing.T, change func(*Options), settings []string, test func(*trio)) {
	synctest.Test(t, func(t *testing.T) {
		c := &trio{t: t, nodes: map[int32]*node{}, change: change}
		part := partitionRecord(idT, 0, 0, 1, 2, 3)
		part.Leader = kafka.NoNode
		c.records = append(topicRecords("t", idT, 0, append([]string{"min.cleanable.dirty.ratio", "0"}, settings...)...), part)
		defer func() {
			for _, n := range c.nodes {
				n.close()
			}
		}()
		for id := int32(1); id <= 3; id++ {
			c.start(id, vfs.NewMem())
		}
		test(c)
	})
}

func (c *trio) start(id int32, disk vfs.FS) {
	n := newNode(c.t, disk, func(o *Options) {
		o.NodeID, o.QueryBroker = id, c.ask
		if c.change != nil {
			c.change(o)
		}
	})
	n.cluster.alter = func(ctx context.Context, _ *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
		<-ctx.Done() // the ISR changes only when a test says so
		return nil, ctx.Err()
	}
	n.load().apply(c.records...)
	c.nodes[id] = n
}

func (c *trio) ask(ctx context.Context, to int32, request []byte) ([]byte, error) {
	query, err := verifyproto.ParseRequest(request)
	if err != nil || to == c.old {
		return nil, err
	}
	if c.before != nil {
		c.before(to, query)
	}
	return new(c.nodes[to].m.Verify(ctx, query)).Bytes(), nil
}

func (c *trio) apply(r wire.Message) {
	c.records = append(c.records, r)
	for _, n := range c.nodes {
		n.apply(r)
	}
}

func (c *trio) set(key, value string) {
	c.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: key, Value: &value})
}

// lead makes node 1 the leader, with an ISR.
func (c *trio) lead(isr ...int32) {
	r := wire.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Isr, r.Leader = idT, 0, isr, 1
	c.apply(r)
}

func (c *trio) at(id int32) *Partition { return c.nodes[id].m.topics.byName("t").partition(0) }

// write appends committed batches to a replica. The script has these words:
//
//	a=1,b=2   a batch with two records; "a=" is a tombstone, "=1" has no key
//	7:a=1     a batch in a transaction of producer 7
//	7+  7-    its commit and abort markers
//	|         a new segment begins
//	_         an offset is left out
func (c *trio) write(id int32, script string) {
	c.t.Helper()
	p := c.at(id)
	epoch, next := p.currentRole().epoch, p.log.EndOffset()
	for word := range strings.FieldsSeq(script) {
		switch word {
		case "|":
			check(c.t, "roll", p.log.Roll(time.Now()), nil)
		case "_":
			next++
		default:
			check(c.t, "append "+word, follower{p}.appendFetched(epoch, scripted(word, next)), nil)
			next = p.log.EndOffset()
		}
	}
	p.highWatermark.Store(p.log.EndOffset())
	p.dir.StartSync()
	synctest.Wait()
}

func (c *trio) writeAll(script string) {
	c.t.Helper()
	for id := range c.nodes {
		c.write(id, script)
	}
}

// bubbleBegins is the timestamp of all scripted records.
var bubbleBegins = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

func scripted(word string, offset int64) []byte {
	if len(word) == 2 && strings.Contains("+-", word[1:]) {
		marker := record.Marker{ProducerID: int64(word[0] - '0'), Commit: word[1] == '+', Timestamp: bubbleBegins}
		return record.AppendMarker(nil, offset, 0, marker)
	}
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = offset, 0
	if word[1] == ':' {
		o.Transactional, o.ProducerID, o.ProducerEpoch, o.BaseSequence = true, int64(word[0]-'0'), 0, int32(offset)
		word = word[2:]
	}
	b := record.NewBuilder(o)
	for pair := range strings.SplitSeq(word, ",") {
		r := record.Record{Timestamp: bubbleBegins}
		key, value, _ := strings.Cut(pair, "=")
		if key != "" {
			r.Key = []byte(key)
		}
		if value != "" {
			r.Value = []byte(value)
		}
		b.Append(r)
	}
	return b.Build(nil)
}

// clean runs the cleaner of a replica now.
func (c *trio) clean(id int32) {
	p := c.at(id)
	p.dir.manager.cleaner.Run(p.dir.Dir)
}

func (c *trio) deleteTo(id int32, start int64) {
	check(c.t, "the start moves", c.at(id).advanceLogStart(start), true)
}

func (c *trio) verify(query verifyproto.CompareRequest) *verifyproto.Result {
	c.t.Helper()
	if !c.at(1).currentRole().leading {
		c.lead(1, 2, 3)
	}
	send := func(ctx context.Context, request []byte) ([]byte, error) { return c.ask(ctx, 1, request) }
	response, err := verifyproto.Await(c.t.Context(), verifyproto.Request{Topic: idT, Compare: &query}, send, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return response.Result
}

// summed gives a result as "differs: 2 batch@5", with a "?" for a tie, the key, and the nodes that were left out.
func summed(r *verifyproto.Result) string {
	var words []string
	for _, d := range r.Differences {
		word := fmt.Sprintf("%d %s@%d", d.Node, d.Part, d.Offset)
		if d.Tie {
			word += "?"
		}
		words = append(words, strings.TrimSpace(word+" "+string(d.Key)))
	}
	slices.Sort(words)
	for _, o := range r.LeftOut {
		words = append(words, fmt.Sprint("without ", o.Node))
	}
	return strings.TrimSuffix(string(r.Outcome)+": "+strings.Join(words, ", "), ": ")
}
