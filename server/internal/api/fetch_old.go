package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/oldformat"
	"github.com/millrace-io/millrace/server/internal/quota"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// Fetch, versions 0 to 3: the records are converted to magic 0, or to magic 1 from version 2 on. The caller is always a consumer with
// read_uncommitted. Below version 3 a message beyond the partition's limit is truncated, which tells the client to ask for more (KIP-74).
//
// Unlike any other response to Fetch, this one is in memory until it is sent. So it is small, and smaller still while memory is short.

// The bounds of what one request reads from the logs.
const (
	minOldFetchBytes = 64 << 10
	maxOldFetchBytes = 4 << 20
)

// oldFetch is a fetchCall of an old version. It runs on its own goroutine, and only that goroutine fills fetch.Responses.
type oldFetch struct {
	*fetchCall
	ctx   context.Context
	down  oldformat.Down
	index map[partitionKey]int // of fetch.Partitions
	// batches is where one partition is read to. messages has the sets of all partitions, and maxBytes is its limit.
	batches, messages []byte
	maxBytes          int
	// skipped says that a fetch offset was moved past batches without a message.
	skipped bool
}

func (c *fetchCall) fetchOld() {
	ctx, cancel := context.WithCancel(context.Background())
	c.r.OnClose(cancel)
	x := &oldFetch{fetchCall: c, ctx: ctx, index: make(map[partitionKey]int, len(c.fetch.Partitions))}
	x.down = oldformat.Down{Memory: c.t.o.Budget, Magic: int8(c.fetch.Version / 2)}
	for i := range c.fetch.Partitions {
		x.index[partitionKeyOf(&c.fetch.Partitions[i])] = i
	}
	c.fetch.Responses, c.fetch.Err = nil, nil
	go func() {
		defer cancel()
		defer c.t.failOnPanic(c.r)
		if err := x.run(); err != nil {
			c.r.Fail(err)
		}
	}()
}

// run completes the request, unless it returns an error.
func (x *oldFetch) run() error {
	f := &x.fetch
	deadline := time.Now().Add(f.MaxWait)
	for {
		requested := f.Partitions
		if len(requested) > 1 && x.readBytes() < f.MaxBytes { // the client does not know of this limit, so its last partitions would starve
			first := rand.IntN(len(requested))
			requested = slices.Concat(requested[first:], requested[:first])
		}
		read := x.read(requested, time.Until(deadline))
		if responded, err := x.respondWith(read, deadline); responded || err != nil {
			return err
		}
	}
}

// readBytes is how much to read from the logs. The messages may take twice as much, because each has a larger header than its record.
func (x *oldFetch) readBytes() int32 {
	memory := x.t.o.Budget
	if !memory.Ample() {
		return minOldFetchBytes
	}
	return int32(min(max(memory.Limit()/256, minOldFetchBytes), maxOldFetchBytes))
}

// read fetches from the replicas, and waits for the result. It is empty if the connection closes meanwhile.
func (x *oldFetch) read(requested []replica.FetchPartition, wait time.Duration) []replica.FetchedPartition {
	f, replicas := &x.fetch, x.t.o.Replicas
	done := make(chan struct{})
	request := &replica.FetchRequest{
		Version: f.Version, ReplicaID: -1, ReplicaEpoch: -1, SessionEpoch: -1, Partitions: slices.Clone(requested),
		MaxWait: wait, MinBytes: f.MinBytes, MaxBytes: min(f.MaxBytes, x.readBytes()),
		ClientID: f.ClientID, Client: f.Client, Authorize: f.Authorize, Principal: f.Principal,
		Done: func(*replica.FetchRequest) { close(done) },
	}
	stop := context.AfterFunc(x.ctx, func() { replicas.CancelFetch(request) })
	defer stop()
	replicas.Fetch(request)
	<-done
	return request.Responses
}

// respondWith converts and releases what was read, and completes the request. If it has only skipped batches, it leaves the request to wait
// for records after them. Otherwise a consumer behind the last marker of a log would poll without a pause.
func (x *oldFetch) respondWith(read []replica.FetchedPartition, deadline time.Time) (responded bool, err error) {
	defer func() {
		for i := range read {
			read[i].Slice.Release()
		}
	}()
	release, err := x.reserve(read)
	if err != nil {
		return false, err
	}
	defer release()
	x.skipped = false
	sets := make([]wire.BytesRange, len(read))
	failed := false
	for i := range read {
		sets[i] = x.convert(&read[i])
		failed = failed || read[i].Err != nil && !read[i].Unread
	}
	if x.skipped && len(x.messages) == 0 && !failed && time.Now().Before(deadline) {
		return false, x.ctx.Err()
	}
	for i, p := range read {
		p.Slice.Range = sets[i]
		x.fetch.Responses = append(x.fetch.Responses, p)
	}
	slices.SortFunc(x.fetch.Responses, func(a, b replica.FetchedPartition) int { return x.indexOf(&a) - x.indexOf(&b) })
	if x.r.Limited(quota.RequestTime) {
		x.r.Spend(quota.RequestTime, 100*x.down.Took.Seconds())
	}
	x.respond()
	return true, nil
}

func (x *oldFetch) indexOf(p *replica.FetchedPartition) int {
	return x.index[partitionKey{topic: p.Topic, partition: p.Partition}]
}

// reserve waits for the request's turn, and for the memory of batches and messages. A request without records does not wait.
func (x *oldFetch) reserve(read []replica.FetchedPartition) (release func(), err error) {
	largest := 0
	for i := range read {
		if r := read[i].Slice.Range; r != nil {
			largest = max(largest, r.Len())
		}
	}
	if largest == 0 {
		return func() {}, nil
	}
	select {
	case x.t.converting <- struct{}{}:
	case <-x.ctx.Done():
		return nil, x.ctx.Err()
	}
	memory := x.t.o.Budget
	largest = min(largest, int(memory.Limit()/2)) // a larger batch must not stall its consumers
	x.maxBytes = int(max(0, min(x.fetch.MaxBytes, 2*x.readBytes())))
	buf, err := memory.Get(x.ctx, largest+x.maxBytes)
	if err != nil {
		<-x.t.converting
		return nil, err
	}
	x.batches, x.messages = buf.Bytes()[:0:largest], buf.Bytes()[largest:largest]
	return func() {
		x.batches, x.messages = nil, nil
		buf.Release()
		<-x.t.converting
	}, nil
}

// convert returns the message set of a partition, or sets its error.
//
// An old client moves its position only by the messages that it gets. So convert reads on where the batches yield none, as at a
// transaction marker or after compaction. Otherwise the client would ask for the same batches for ever.
func (x *oldFetch) convert(p *replica.FetchedPartition) []byte {
	requested := &x.fetch.Partitions[x.indexOf(p)]
	start := len(x.messages)
	for p.Slice.Range != nil && (start == 0 || start < x.maxBytes) && x.ctx.Err() == nil {
		p.Err = x.appendMessages(p.Slice.Range, requested)
		p.Slice.Release()
		if p.Err != nil {
			p.HighWatermark = -1
			return nil
		}
		if len(x.messages) > start || p.Slice.NextOffset <= requested.FetchOffset {
			break
		}
		requested.FetchOffset, x.skipped = p.Slice.NextOffset, true
		if next := x.read([]replica.FetchPartition{*requested}, 0); len(next) > 0 {
			*p = next[0]
		}
	}
	end := start + max(0, int(requested.MaxBytes))
	if x.fetch.Version < 3 {
		x.messages = x.messages[:min(len(x.messages), end)]
	}
	if start > 0 && len(x.messages) > min(end, x.maxBytes) { // only the first message of a response may exceed the limits
		x.messages = x.messages[:start]
	}
	return x.messages[start:]
}

func (x *oldFetch) appendMessages(from wire.Range, requested *replica.FetchPartition) (err error) {
	batches, size := x.batches, from.Len()
	if size > cap(batches) { // the request holds memory, so it must not wait for more
		x.t.o.Budget.Charge(int64(size))
		defer x.t.o.Budget.Release(int64(size))
		batches = make([]byte, size)
	}
	if n, err := from.ReadAt(batches[:size], 0); n < size {
		return kafka.KafkaStorageError.Errorf("read records: %v", err)
	}
	x.messages, err = x.down.Append(x.messages, batches[:size], requested.FetchOffset, min(int(requested.MaxBytes), x.maxBytes-len(x.messages)))
	if err != nil {
		x.fetch.Client.Refused(fmt.Sprintf("Fetch version %d of %s-%d: %v", x.fetch.Version, requested.Topic, requested.Partition, err), time.Now())
	}
	return err
}

// inOnePiece copies a response whose ranges are in memory, and releases it. The listener charges the copy to the budget until it is sent.
func inOnePiece(r wire.Response) wire.Response {
	frame, _ := r.AppendTo(make([]byte, 0, r.Size())) // memory is always readable
	r.Release()
	return wire.BytesResponse(frame)
}
