package doctor

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/kafka"
)

// ailment is what a partition lacks; a greater one is worse.
type ailment int

const (
	sound ailment = iota
	outOfSync
	belowMinInSync
	withoutLeader
)

func ailmentOf(p kmsg.MetadataResponseTopicPartition, minInSync int) ailment {
	switch {
	case p.Leader < 0:
		return withoutLeader
	case len(p.ISR) < min(minInSync, len(p.Replicas)):
		return belowMinInSync
	case len(p.ISR) < len(p.Replicas):
		return outOfSync
	}
	return sound
}

// partitionWatch keeps the mildest state of each partition over several looks, so only what lasts is reported. The zero value is ready.
type partitionWatch struct {
	order []kafka.TopicPartition // those of the last look
	seen  map[kafka.TopicPartition]partitionSeen
}

type partitionSeen struct {
	ailment ailment
	epoch   int32
}

// see adds a look. minInSync has min.insync.replicas of the topics that lack replicas.
func (w *partitionWatch) see(topics []kmsg.MetadataResponseTopic, minInSync map[string]int) {
	if w.seen == nil {
		w.seen = make(map[kafka.TopicPartition]partitionSeen)
	}
	w.order = w.order[:0]
	for _, t := range topics {
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			w.order = append(w.order, tp)
			now := partitionSeen{ailmentOf(p, minInSync[tp.Topic]), p.LeaderEpoch}
			switch before, ok := w.seen[tp]; {
			case !ok, now.epoch > before.epoch: // after an election the earlier looks say nothing
				w.seen[tp] = now
			case now.epoch == before.epoch: // with a lower epoch, the broker that answered is behind
				w.seen[tp] = partitionSeen{min(before.ailment, now.ailment), now.epoch}
			}
		}
	}
}

func (w *partitionWatch) findings() (findings []finding) {
	note := func(a ailment, level, what, advice string) {
		ailing := slices.DeleteFunc(slices.Clone(w.order), func(tp kafka.TopicPartition) bool { return w.seen[tp].ailment != a })
		var shown []string
		for _, tp := range ailing[:min(len(ailing), cluster.Named)] {
			shown = append(shown, tp.String())
		}
		if len(ailing) > cluster.Named {
			shown = append(shown, "…")
		}
		if len(ailing) > 0 {
			text := command.Plural(int64(len(ailing)), "partition") + " " + what + ": " + strings.Join(shown, ", ")
			findings = append(findings, finding{level, "partitions", text, advice})
		}
	}
	note(withoutLeader, isBroken, "without a leader, which clients can neither write to nor read from",
		"start a broker that has a replica (`topic describe` shows which); the logs of these brokers say what is wrong")
	note(belowMinInSync, isBroken, "with fewer replicas in sync than min.insync.replicas: writes with acks=all are refused",
		"start the brokers that are down; a lower min.insync.replicas would accept writes that one more failure can lose")
	note(outOfSync, isRisky, "with replicas that are not in sync", "check that all brokers run and keep up with the leaders")
	switch {
	case len(w.order) == 0:
		return []finding{{isFine, "partitions", "there are no topics yet, or none that this client may see", ""}}
	case len(findings) == 0:
		return []finding{{isFine, "partitions", command.Plural(int64(len(w.order)), "partition") + ", each with a leader and all replicas in sync", ""}}
	}
	return findings
}
