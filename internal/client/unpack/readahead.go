package unpack

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

const (
	// minBudget lets a client with a small fetch.max.bytes still read several ordinary batches from one response.
	minBudget = 4 << 20
	// firstExpansion is assumed for a broker until its responses show a better value.
	firstExpansion = 32
	// sourceExpiry is how long a broker keeps its share of the budget without a request.
	sourceExpiry = time.Minute
)

// errReadAhead ends the decompression of a response. kgo keeps the preceding batches, and fetches the others again.
var errReadAhead = notNow("the client has read ahead as far as fetch.max.bytes allows")

// ReadAhead bounds the memory of the records that one client has fetched and its owner has not polled.
//
// kgo decodes a whole response at once, and keeps one from each broker. ReadAhead treats fetch.max.bytes as the budget for all of them
// after decompression. Records that were polled do not count, so an owner that holds records is never stalled. Two rules apply:
//
//   - Limit sizes each request by how much the broker's last responses have expanded. This wastes nothing, but it is a prediction.
//   - If the responses exceed twice the budget nevertheless, Decompress refuses further batches, and the client fetches them again.
//
// Each response may deliver one batch, however large, so the client always makes progress.
type ReadAhead struct {
	client *kgo.Client
	inner  func() (kgo.Decompressor, error)

	mu      sync.Mutex
	budget  int64
	sources map[string]*source // by the broker's address
	total   int64              // Invariant: it is the sum of the weights of all sources.
	// full says that a response is too large. kgo does not tell a decompressor which response a batch belongs to, so the refusal holds
	// for all of them until the next response arrives.
	full bool
	// withheld is the last error that Decompress did not return, for Cause.
	withheld error
}

// source is what a client knows of the fetches from one broker.
type source struct {
	requested time.Time
	limit     int64   // the maximum size of the response to that request
	expansion float64 // the expected bytes of memory for each fetched byte
	// fetched and weight are the size of the latest response on the network and in memory, as far as it was decoded.
	fetched, weight int64
}

// WithReadAhead returns a client's options with one more, which routes decompression through a new ReadAhead. The caller registers
// that as a hook of the client. mark wraps the added option. An application's own kgo.WithDecompressor stays in effect.
func WithReadAhead(options []kgo.Opt, mark func(kgo.Opt) kgo.Opt) (*ReadAhead, []kgo.Opt) {
	r := &ReadAhead{sources: map[string]*source{}}
	r.inner = sync.OnceValues(r.defaultDecompressor)
	at := 0
	for i, o := range options {
		if ours, is := o.(option); is {
			at = i + 1
			r.inner = func() (kgo.Decompressor, error) { return ours.unpacker, nil }
		}
	}
	return r, slices.Insert(slices.Clone(options), at, mark(kgo.WithDecompressor(r)))
}

// defaultDecompressor returns the decompressor that kgo would have given the client. Only a client can make one with a limit.
func (r *ReadAhead) defaultDecompressor() (kgo.Decompressor, error) {
	probe, err := kgo.NewClient(kgo.DisableClientMetrics(), kgo.WithPools(r.client.OptValue(kgo.WithPools).([]kgo.Pool)...),
		kgo.MaxDecompressBatchBytes(r.client.OptValue(kgo.MaxDecompressBatchBytes).(int))) // it does not connect
	if err != nil {
		return nil, err
	}
	defer probe.Close()
	return probe.OptValue(kgo.WithDecompressor).(kgo.Decompressor), nil
}

// OnNewClient implements kgo.HookNewClient.
func (r *ReadAhead) OnNewClient(client *kgo.Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.client == nil { // otherwise a plain client was made from the options of the first
		r.client = client
	}
}

// Limit returns the maximum size for a consumer's next Fetch request to a broker, given the one that it has configured.
func (r *ReadAhead) Limit(address string, maxBytes int32, now time.Time) int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.sources, func(_ string, s *source) bool {
		expired := now.Sub(s.requested) > sourceExpiry
		if expired {
			r.total -= s.weight
		}
		return expired
	})
	s := r.sources[address]
	if s == nil {
		s = &source{expansion: firstExpansion}
		r.sources[address] = s
	}
	r.budget = max(int64(maxBytes), minBudget)
	share := max(r.budget-(r.total-s.weight), r.fairShare()) // a broker may use what the others do not
	// A response that is small in both respects says nothing about a backlog. The estimate rises at once and falls by halves, since the
	// next response may be of another topic.
	if s.fetched > 0 && (s.fetched >= s.limit/2 || s.weight >= share/2) {
		s.expansion = max(float64(s.weight)/float64(s.fetched), s.expansion/2, 1)
	}
	s.requested = now
	s.limit = min(max(int64(float64(share)/s.expansion), 1), int64(maxBytes))
	s.fetched = 0 // a request that fails must not count the same response again
	return int32(s.limit)
}

// fairShare is the part of the budget that each broker gets at least. The mutex is held.
func (r *ReadAhead) fairShare() int64 { return r.budget / int64(len(r.sources)) }

// sourceOf returns nil for a broker that the client does not consume from. The mutex is held.
func (r *ReadAhead) sourceOf(broker kgo.BrokerMetadata) *source {
	return r.sources[net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))]
}

// OnBrokerRead implements kgo.HookBrokerRead. kgo calls it before it decodes the response.
func (r *ReadAhead) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.Fetch.Int16() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.full = false
	if s := r.sourceOf(broker); s != nil {
		r.total -= s.weight
		s.fetched, s.weight = 0, 0
	}
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead. Uncompressed batches count too, since small records take many times their size.
func (r *ReadAhead) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords == 0 { // it was refused or skipped
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.sourceOf(broker)
	if s == nil {
		return
	}
	weight := int64(batch.UncompressedBytes) + recordBytes*int64(batch.NumRecords)
	s.fetched += int64(record.HeaderLen + batch.CompressedBytes)
	s.weight += weight
	r.total += weight
	if r.total > 2*r.budget && s.weight > r.fairShare() && refusalsAreSafe {
		r.full = true
	}
}

// Decompress implements kgo.Decompressor.
func (r *ReadAhead) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	r.mu.Lock()
	full := r.full
	r.mu.Unlock()
	if full {
		return nil, errReadAhead
	}
	inner, err := r.inner()
	if err != nil {
		return nil, err
	}
	out, err := inner.Decompress(src, codec)
	if err != nil && r.client.OptValue(kgo.ShareGroup) != "" {
		// kgo drops a decompressor's error that follows a good batch. A member of a share group would then acknowledge the remaining records
		// as gaps, and no member would ever get them. For a batch without content, kgo returns an error and releases the records.
		r.mu.Lock()
		defer r.mu.Unlock()
		r.withheld = err
		return []byte{}, nil
	}
	return out, err
}

// Cause returns the error of a fetch. If that is of a batch that a member of a share group could not decompress, it returns the reason.
func Cause(c *kgo.Client, err error) error {
	r, is := c.OptValue(kgo.WithDecompressor).(*ReadAhead)
	if !is || !strings.Contains(err.Error(), "claimed records with no record bytes") {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.withheld, err)
}

// decompressorOf returns a client's decompressor without its ReadAhead.
func decompressorOf(c *kgo.Client) kgo.Decompressor {
	d := c.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	if r, is := d.(*ReadAhead); is {
		if inner, err := r.inner(); err == nil {
			return inner
		}
	}
	return d
}

// Portion is a decompressor for the batches of one partition in a response, for a reader that sends its own Fetch requests. It refuses
// the batches that follow once it has reached its size, and kgo.ProcessFetchPartition then returns the records before them.
type Portion struct {
	inner kgo.Decompressor
	left  int64
}

// NewPortion returns a portion of so many bytes of memory, which decompresses as the client does.
func NewPortion(c *kgo.Client, bytes int64) *Portion {
	return &Portion{inner: decompressorOf(c), left: bytes}
}

// Full reports whether the portion has reached its size.
func (p *Portion) Full() bool { return p.left <= 0 }

// Decompress implements kgo.Decompressor.
func (p *Portion) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if p.Full() {
		return nil, errReadAhead
	}
	out, err := p.inner.Decompress(src, codec)
	p.left -= int64(len(out)) + recordBytes*records(out)
	return out, err
}
