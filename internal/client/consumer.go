package client

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// Consumer translates the properties of a consumer, in addition to Options. Group translates those of a group member.
func (p Properties) Consumer() ([]kgo.Opt, error) {
	if err := p.RefuseClasses(); err != nil {
		return nil, err
	}
	reset, err := p.Reset()
	if err != nil {
		return nil, err
	}
	v := values{Properties: p}
	// A response is larger than fetch.max.bytes when its first batch is, and kgo takes at most 1 GiB.
	limit := min(v.number("fetch.max.bytes", 0, math.MaxInt32, 50<<20), 1<<29)
	options := []kgo.Opt{
		kgo.ConsumeResetOffset(reset),
		// Kafka's default: after this time a partition that has a new leader is asked for there.
		kgo.FetchMaxWait(max(v.duration("fetch.max.wait.ms", 500*time.Millisecond), 10*time.Millisecond)),
		kgo.FetchMinBytes(int32(max(v.number("fetch.min.bytes", 0, math.MaxInt32, 1), 1))),
		kgo.FetchMaxBytes(int32(max(limit, 1))),
		kgo.BrokerMaxReadBytes(int32(max(2*limit, 100<<20))),
		kgo.FetchMaxPartitionBytes(int32(max(v.number("max.partition.fetch.bytes", 0, math.MaxInt32, 1<<20), 1))),
	}
	if v.word("isolation.level", "read_uncommitted", "read_committed") == "read_committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if v.yes("allow.auto.create.topics", true) {
		options = append(options, kgo.AllowAutoTopicCreation())
	}
	if !v.yes("check.crcs", true) {
		options = append(options, kgo.DisableFetchCRCValidation())
	}
	return options, v.err
}

// Group is Member for a program that marks the records that it is done with: only those are committed.
func (p Properties) Group(id string) ([]kgo.Opt, error) {
	options, err := p.Member(id)
	if v := (&values{Properties: p}); v.yes("enable.auto.commit", true) {
		options = append(options, kgo.AutoCommitMarks())
	}
	return options, err
}

// Member translates what a member of a consumer group needs, on top of Consumer.
func (p Properties) Member(id string) ([]kgo.Opt, error) {
	v := values{Properties: p}
	options := []kgo.Opt{kgo.ConsumerGroup(id)}
	if v.word("group.protocol", "classic", "consumer") == "consumer" { // KIP-848: the coordinator assigns partitions and sets the timeouts
		for _, key := range []string{"partition.assignment.strategy", "session.timeout.ms", "heartbeat.interval.ms"} {
			if p[key] != "" {
				return nil, fmt.Errorf("%s cannot be set with group.protocol=consumer: leave it out", key)
			}
		}
		assignor := map[string]kgo.GroupBalancer{"uniform": kgo.StickyBalancer(), "range": kgo.RangeBalancer()}[v.word("group.remote.assignor", "uniform", "range")]
		options = append(options, kgo.ServerSideBalancer(), kgo.Balancers(assignor))
	} else {
		balancers, err := p.balancers()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.Balancers(balancers...))
	}
	if instance := p["group.instance.id"]; instance != "" {
		options = append(options, kgo.InstanceID(instance))
	}
	if !v.yes("enable.auto.commit", true) {
		options = append(options, kgo.DisableAutoCommit())
	}
	for _, k := range []struct {
		key    string
		option func(time.Duration) kgo.GroupOpt
	}{
		{"session.timeout.ms", kgo.SessionTimeout}, {"heartbeat.interval.ms", kgo.HeartbeatInterval},
		{"max.poll.interval.ms", kgo.RebalanceTimeout}, {"auto.commit.interval.ms", kgo.AutoCommitInterval},
	} {
		if d := v.duration(k.key, 0); d > 0 {
			options = append(options, k.option(d))
		}
	}
	return options, v.err
}

// balancers reads partition.assignment.strategy.
func (p Properties) balancers() (all []kgo.GroupBalancer, err error) {
	for name := range strings.SplitSeq(p.or("partition.assignment.strategy", "range"), ",") {
		name = strings.ToLower(strings.TrimSpace(name[strings.LastIndexByte(name, '.')+1:]))
		switch strings.TrimSuffix(name, "assignor") {
		case "range":
			all = append(all, kgo.RangeBalancer())
		case "roundrobin":
			all = append(all, kgo.RoundRobinBalancer())
		case "sticky":
			all = append(all, kgo.StickyBalancer())
		case "cooperativesticky":
			all = append(all, kgo.CooperativeStickyBalancer())
		default:
			return nil, fmt.Errorf("partition.assignment.strategy has %q; this client knows Range, RoundRobin, Sticky and CooperativeSticky", name)
		}
	}
	return all, nil
}

// MaxPollRecords returns max.poll.records, for a program that hands records on in batches.
func (p Properties) MaxPollRecords() (int, error) {
	v := values{Properties: p}
	return int(v.number("max.poll.records", 1, math.MaxInt32, 500)), v.err
}

// ShareGroup translates what a member of a share group needs, on top of Consumer. Where the group begins, and how long a member has a record,
// are settings of the group.
func (p Properties) ShareGroup(id string) ([]kgo.Opt, error) {
	v := values{Properties: p}
	options := []kgo.Opt{kgo.ShareGroup(id)}
	if limit := v.number("max.poll.records", 1, math.MaxInt32, 0); limit > 0 {
		options = append(options, kgo.ShareMaxRecords(int32(limit)))
	}
	if v.word("share.acquire.mode", "batch_optimized", "record_limit") == "record_limit" {
		options = append(options, kgo.ShareMaxRecordsStrict())
	}
	return options, v.err
}

// Reset reads auto.offset.reset: earliest, latest, none, or by_duration: and an ISO 8601 duration (KIP-1106), which counts back from now.
func (p Properties) Reset() (kgo.Offset, error) {
	value := p.or("auto.offset.reset", "latest")
	switch strings.ToLower(value) {
	case "earliest":
		return kgo.NewOffset().AtStart(), nil
	case "latest":
		return kgo.NewOffset().AtEnd(), nil
	case "none": // a partition without a committed offset has an error, too: no log has this one
		return kgo.NoResetOffset().At(math.MaxInt64), nil
	}
	if text, ok := strings.CutPrefix(strings.ToLower(value), "by_duration:"); ok {
		d, ok := amount.ParseISODuration(text)
		if !ok || d < 0 || d == amount.MaxISODuration {
			return kgo.Offset{}, fmt.Errorf("auto.offset.reset is %q; it needs an ISO 8601 duration of 0 to 146 years, such as P1DT2H", value)
		}
		return kgo.NewOffset().AfterMilli(time.Now().Add(-d).UnixMilli()), nil
	}
	return kgo.Offset{}, fmt.Errorf("auto.offset.reset is %q; it is earliest, latest, none or by_duration:PnDTnHnMn.nS", value)
}
