package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/kafka"
)

// shareReader reads as a member of a share group, whose members share the records rather than the partitions. It acknowledges the
// records that it has printed; the group delivers all others again.
type shareReader struct {
	*reader
	group  string
	follow bool
}

// shareAcquired is how many records a member takes at once.
const shareAcquired = 500

// shareTimeout is how long a reader without --follow waits for the next record. A new member gets its partitions with its second
// heartbeat, which it sends within 5 seconds of the first one.
const shareTimeout = 15 * time.Second

// checkShare checks that the other flags fit --share.
func (o *consumeOptions) checkShare(cmd *cobra.Command) error {
	for _, name := range []string{"group", "partition", "to"} {
		if cmd.Flags().Changed(name) {
			return command.Usagef("--share and --%s do not go together: the share group says what its members read", name)
		}
	}
	if cmd.Flags().Changed("from") {
		return command.Usagef("--share and --from do not go together: a new share group begins where its config share.auto.offset.reset says (by default at the time of its first configuration, or at the end), and `millrace group reset --share` sets another place")
	}
	if o.isolation != "" {
		return command.Usagef("--share and --isolation do not go together: the group's config share.isolation.level says it for all members")
	}
	return nil
}

// shareOptions makes the client a member of the group. With --count it acquires no more records than it prints: one that it
// releases counts as delivered.
func (o *consumeOptions) shareOptions(p dial.Properties, topics []string, warn func(format string, args ...any)) ([]kgo.Opt, error) {
	options, err := p.ShareGroup(o.share)
	if o.count > 0 {
		options = append(options, kgo.ShareMaxRecords(int32(min(o.count, shareAcquired))), kgo.ShareMaxRecordsStrict())
	}
	return append(options, kgo.ConsumeTopics(topics...), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		for _, r := range results {
			if r.Err != nil {
				warn("records of partition %d of %s that were printed are delivered again: %v", r.Partition, r.Topic, kafkaerr.Explain(r.Err))
			}
		}
	})), err
}

// run joins the share group, and reads.
func (s *shareReader) run(cmd *cobra.Command, o *consumeOptions) error {
	open := s.opener(cmd, o, func(p dial.Properties) ([]kgo.Opt, error) { return o.shareOptions(p, s.topics, s.warn) })
	source, err := live.NewReader(live.ReaderConfig{Mode: live.Sharing, Open: open})
	if err != nil {
		return err
	}
	defer source.Close()
	if err := s.describe(cmd.Context()); err != nil {
		return err
	}
	return s.read(cmd.Context(), source)
}

// read prints records until the group has no more of them, there are enough, or it is interrupted.
func (s *shareReader) read(ctx context.Context, source *live.Reader) (err error) {
	defer func() {
		leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		if flushErr := s.Client.FlushAcks(leaving); flushErr != nil {
			err = errors.Join(err, fmt.Errorf("group %s did not receive all acknowledgements, and delivers some of the printed records again: %w", s.group, kafkaerr.Explain(flushErr)))
		}
	}()
	for last := time.Now(); ; {
		limit := shareAcquired
		if s.maxRecords > 0 {
			limit = int(min(s.maxRecords-s.printed, shareAcquired))
		}
		waiting, cancel := context.WithTimeout(ctx, idle)
		polled := source.Poll(waiting, limit)
		cancel()
		if err := cmp.Or(s.report(polled.Notices, s.follow), ctx.Err()); err != nil {
			return err
		}
		fetches := polled.Fetches
		for records := fetches.RecordIter(); !records.Done(); {
			record := records.Next()
			if err := s.print(record); err != nil {
				return fmt.Errorf("cannot write the records: %w", err)
			}
			s.printed++
		}
		if err := s.out.Flush(); err != nil {
			return fmt.Errorf("cannot write the records: %w", err)
		}
		s.Client.MarkAcks(kgo.AckAccept) // of all that came
		if e, failed := s.fatal(fetches.NumRecords(), polled.Errors); failed {
			return fmt.Errorf("reading %s in share group %s: %w", cmp.Or(e.Topic, s.names()), s.group, kafkaerr.Explain(e.Err))
		}
		switch {
		case s.maxRecords > 0 && s.printed >= s.maxRecords:
			return nil
		case fetches.NumRecords() > 0:
			last = time.Now()
		case s.follow:
		case time.Since(last) >= shareTimeout:
			s.warnOfWaiting(ctx)
			return nil
		default:
			if done, err := s.atEnds(ctx); done || err != nil && !s.outages.explains(err) {
				return err
			}
		}
	}
}

// warnOfWaiting says that the group is not done, although it has no records for this member now.
func (s *shareReader) warnOfWaiting(ctx context.Context) {
	g := &groups.Group{Name: s.group, Type: groups.Share}
	_ = s.FetchOffsets(ctx, g) // atEnds has reported its errors
	var waiting int64
	for tp, o := range g.Offsets {
		if s.details.Has(tp.Topic) {
			waiting += o.Waiting
		}
	}
	if waiting > 0 {
		s.warn("group %s keeps %s for a retry; --follow waits for that", s.group, command.Plural(waiting, "record"))
	}
}

// atEnds reports whether the group is done with every record of the topics.
func (s *shareReader) atEnds(ctx context.Context) (bool, error) {
	if err := s.describe(ctx); err != nil {
		return false, err
	}
	g := &groups.Group{Name: s.group, Type: groups.Share}
	if err := s.FetchOffsets(ctx, g); err != nil {
		return false, err
	}
	for topic, detail := range s.details {
		for _, p := range detail.Partitions.Numbers() {
			if left := g.Offsets[kafka.TopicPartition{Topic: topic, Partition: p}].Unfinished; left == nil || *left > 0 {
				return false, nil
			}
		}
	}
	return true, nil
}
