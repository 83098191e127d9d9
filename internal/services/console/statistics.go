package console

import (
	"cmp"
	"errors"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// The bounds of a topic's statistics.
const (
	maxSampleRecords = 10_000
	maxSampleBytes   = 64 << 20 // that the brokers send
	maxTopKeys       = 10
	maxKeyText       = 200 // bytes that are kept of each distinct key
)

// statisticsView is the response of GET /api/topics/{topic}/statistics. Only the offsets are those of the whole topic.
type statisticsView struct {
	Offsets  int64    `json:"offsets"`
	Sampled  int      `json:"sampled"`
	Problems []string `json:"problems"` // why the sample is smaller than planned, or differs from the stored records

	KeySize    *sizeSummary `json:"keySize"` // null if no record has a key
	ValueSize  *sizeSummary `json:"valueSize"`
	HeaderSize *sizeSummary `json:"headerSize"`

	WithoutKey   int         `json:"withoutKey"`
	Tombstones   int         `json:"tombstones"`
	DistinctKeys int         `json:"distinctKeys"`
	TopKeys      []*keyCount `json:"topKeys"`

	Partitions []partitionShare `json:"partitions"`
	Skew       *float64         `json:"skew"` // the offsets of the largest partition, divided by the mean; null for an empty topic
}

// sizeSummary describes uncompressed sizes in bytes.
type sizeSummary struct {
	Min    int `json:"min"`
	Median int `json:"median"`
	Mean   int `json:"mean"`
	P99    int `json:"p99"`
	Max    int `json:"max"`
}

type keyCount struct {
	Key        *datum  `json:"key"`
	Records    int     `json:"records"`
	Partitions []int32 `json:"partitions"`
}

type partitionShare struct {
	Partition int32 `json:"partition"`
	Offsets   int64 `json:"offsets"`
}

// showStatistics describes the newest records of a topic.
func (c *Console) showStatistics(r *call) (any, error) {
	if err := enter(r.ctx, c.searches); err != nil {
		return nil, err
	}
	defer func() { <-c.searches }()
	w, err := c.wanted(r.ctx, r)
	if err != nil {
		return nil, err
	}
	topic, err := c.searched(r, w)
	if err != nil {
		return nil, err
	}
	ranges, err := topic.Ranges(r.ctx, topic.Detail.Partitions.Numbers())
	if err != nil {
		hasLeader := func(p int32) bool { return topic.Detail.Partitions[p].Leader >= 0 }
		if offline := slices.DeleteFunc(topic.Detail.Partitions.Numbers(), hasLeader); len(offline) > 0 {
			slices.Sort(offline)
			return nil, leaderless(offline) // without them, the skew and the shares would be wrong
		}
		return nil, scanProblem(err)
	}
	v, d, sample := statisticsOf(ranges), newDecoder(r.ctx, c.decoder(), topic.Detail.Topic, maxKeyText), newRecordSample()
	s := topic.Scan(newestShares(ranges), scan.Budget{Time: searchTime, Bytes: maxSampleBytes}.Start())
	err = s.Run(r.ctx, func(read *scan.Record) error {
		visible := w.masked(read)
		sample.add(read.Partition, visible, func() *datum {
			key, _ := w.open(d, &record.Record{Key: visible.Key, Headers: visible.Headers})
			return key.show(maxKeyText)
		})
		return nil
	})
	if _, exhausted := errors.AsType[*scan.Exhausted](err); exhausted {
		v.Problems = append(v.Problems, "The sample has reached its limit of time or bytes, so it may not represent all partitions.")
	} else if err != nil {
		return nil, scanProblem(err)
	}
	v.Problems = append(v.Problems, s.Problems...)
	// Figures of the stored records would reveal the lengths of hidden fields, and which hidden keys are equal.
	if w.mask != nil && (permitOf(r.Request).access.Masker(w.topic) != nil || !r.may(manageConnector, "")) {
		v.Problems = append(v.Problems, "A mask applies to this topic. Sizes are those of the masked records, "+
			"and keys that differ only in hidden parts count as one key.")
	}
	sample.summarize(&v)
	return v, nil
}

// statisticsOf returns what the offsets of a topic show without reading a record.
func statisticsOf(ranges []scan.Range) statisticsView {
	v := statisticsView{Offsets: scan.Size(ranges), Problems: []string{}}
	var largest int64
	for _, p := range ranges {
		v.Partitions = append(v.Partitions, partitionShare{p.Partition, p.To - p.From})
		largest = max(largest, p.To-p.From)
	}
	slices.SortFunc(v.Partitions, func(a, b partitionShare) int { return cmp.Compare(a.Partition, b.Partition) })
	if v.Offsets > 0 {
		v.Skew = new(float64(largest) * float64(len(ranges)) / float64(v.Offsets))
	}
	return v
}

// newestShares returns the ends of the ranges, with maxSampleRecords offsets in total. Each partition contributes in proportion to its
// size, because equal shares would hide the frequent key that makes one partition large.
func newestShares(ranges []scan.Range) []scan.Range {
	total := scan.Size(ranges)
	if total <= maxSampleRecords {
		return ranges
	}
	shares := slices.Clone(ranges)
	var passed, taken int64
	for i, p := range ranges {
		passed += p.To - p.From
		due := int64(math.Round(float64(passed) / float64(total) * maxSampleRecords)) // cumulative, so that rounding errors do not add up
		shares[i].From = max(p.From, p.To-(due-taken))
		taken = due
	}
	return shares
}

// recordSample collects the sizes and keys of records.
type recordSample struct {
	records                           int
	keySizes, valueSizes, headerSizes []int
	seed                              maphash.Seed
	keys                              map[uint64]*keyCount // by hash, since a key can have megabytes
}

func newRecordSample() *recordSample {
	return &recordSample{seed: maphash.MakeSeed(), keys: map[uint64]*keyCount{}}
}

// add counts a record. It calls showKey only for the first record of each key.
func (s *recordSample) add(partition int32, r *record.Record, showKey func() *datum) {
	s.records++
	if r.Value != nil {
		s.valueSizes = append(s.valueSizes, len(r.Value))
	}
	if len(r.Headers) > 0 {
		size := 0
		for _, h := range r.Headers {
			size += len(h.Key) + len(h.Value)
		}
		s.headerSizes = append(s.headerSizes, size)
	}
	if r.Key == nil {
		return
	}
	s.keySizes = append(s.keySizes, len(r.Key))
	hash := maphash.Bytes(s.seed, r.Key)
	if s.keys[hash] == nil {
		s.keys[hash] = &keyCount{Key: showKey()}
	}
	key := s.keys[hash]
	key.Records++
	if at, found := slices.BinarySearch(key.Partitions, partition); !found {
		key.Partitions = slices.Insert(key.Partitions, at, partition)
	}
}

func (s *recordSample) summarize(v *statisticsView) {
	v.Sampled, v.WithoutKey, v.Tombstones = s.records, s.records-len(s.keySizes), s.records-len(s.valueSizes)
	v.KeySize, v.ValueSize, v.HeaderSize = summarizeSizes(s.keySizes), summarizeSizes(s.valueSizes), summarizeSizes(s.headerSizes)
	keys := slices.SortedFunc(maps.Values(s.keys), func(a, b *keyCount) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Key.Text, b.Key.Text))
	})
	v.DistinctKeys = len(keys)
	v.TopKeys = append([]*keyCount{}, keys[:min(len(keys), maxTopKeys)]...)
}

// summarizeSizes sorts its argument. It returns nil for no sizes.
func summarizeSizes(sizes []int) *sizeSummary {
	if len(sizes) == 0 {
		return nil
	}
	slices.Sort(sizes)
	sum := 0
	for _, size := range sizes {
		sum += size
	}
	percentile := func(p int) int { return sizes[(len(sizes)*p+99)/100-1] }
	return &sizeSummary{Min: sizes[0], Median: percentile(50), Mean: sum / len(sizes), P99: percentile(99), Max: percentile(100)}
}
