package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/rest"
)

// class returns the class of a connector and its configuration.
func (a *api) class(connector string) (class plugin.Connector, props map[string]string, err error) {
	a.View(func(c *herder.Configs) {
		if k := c.Get(connector); k != nil {
			props = k.Props
		}
	})
	if props, err = a.expand(props); err == nil {
		class, err = a.plugins.Connector(props["connector.class"])
	}
	return class, props, err
}

// Offsets returns the source offsets of a source connector, or the committed consumer offsets of a sink connector.
func (a *api) Offsets(ctx context.Context, connector string) ([]rest.Offset, error) {
	class, props, err := a.class(connector)
	if err != nil {
		return nil, err
	}
	var out []rest.Offset
	if class.Source != nil {
		for _, e := range a.offsets.Of(connector).All() {
			out = append(out, rest.Offset{Partition: e.Partition, Offset: e.Offset})
		}
		return out, nil
	}
	admin, err := a.clients.admin(under(props, "admin.override."))
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	committed, err := committedOffsets(ctx, admin, groupOf(connector, props))
	if err != nil {
		return nil, fmt.Errorf("Failed to retrieve consumer group offsets for sink connector %s: %w", connector, err)
	}
	for _, o := range committed.Sorted() {
		if o.At >= 0 {
			out = append(out, rest.Offset{Partition: connect.Fields{"kafka_topic": o.Topic, "kafka_partition": int64(o.Partition)}, Offset: connect.Fields{"kafka_offset": o.At}})
		}
	}
	return out, nil
}

// Alter changes the offsets of a stopped connector, or resets them if offsets is nil.
func (a *api) Alter(ctx context.Context, connector string, offsets []rest.Offset) (string, error) {
	class, props, err := a.class(connector)
	if err != nil {
		return "", err
	}
	own, err := class.Config().Parse(props)
	if err != nil {
		return "", err
	}
	how, checked := "altered", false
	if offsets == nil {
		how = "reset"
	}
	if class.Source != nil {
		checked, err = a.alterSource(ctx, connector, class.Source, own, offsets)
	} else {
		checked, err = a.alterSink(ctx, connector, class.Sink, own, props, offsets)
	}
	if err != nil {
		return "", err
	}
	if checked {
		return "The offsets for this connector have been " + how + " successfully", nil
	}
	return "The Connect framework-managed offsets for this connector have been " + how + " successfully. However, if this connector manages offsets externally, " +
		"they will need to be manually " + how + " in the system that the connector uses.", nil
}

func badRequest(format string, args ...any) error {
	return &rest.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf(format, args...)}
}

func (a *api) alterSource(ctx context.Context, connector string, class *connect.Source, c connect.Config, offsets []rest.Offset) (checked bool, err error) {
	at := map[*connect.Partition]connect.Fields{}
	if offsets == nil {
		for _, e := range a.offsets.Of(connector).All() {
			at[connect.NewPartition(e.Partition, nil)] = nil
		}
	}
	for _, o := range offsets {
		if o.Partition == nil {
			return false, badRequest("The partition for a source connector offset cannot be null or missing")
		}
		at[connect.NewPartition(o.Partition, nil)] = o.Offset
	}
	if class.CheckOffsets != nil {
		if err := class.CheckOffsets(c, at); err != nil {
			return false, err
		}
	}
	if len(at) == 0 {
		return class.CheckOffsets != nil, nil
	}
	return class.CheckOffsets != nil, a.offsets.Of(connector).Store(ctx, at)
}

func (a *api) alterSink(ctx context.Context, connector string, class *connect.Sink, c connect.Config, props map[string]string, offsets []rest.Offset) (checked bool, err error) {
	at := map[connect.TopicPartition]int64{}
	for _, o := range offsets {
		tp, offset, err := sinkOffset(o)
		if err != nil {
			return false, err
		}
		at[tp] = offset
	}
	admin, err := a.clients.admin(under(props, "admin.override."))
	if err != nil {
		return false, err
	}
	defer admin.Close()
	group := groupOf(connector, props)
	if offsets == nil {
		committed, err := committedOffsets(ctx, admin, group)
		if err != nil {
			return false, err
		}
		committed.Each(func(o kadm.OffsetResponse) { at[connect.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = -1 })
	}
	if class.CheckOffsets != nil {
		if err := class.CheckOffsets(c, at); err != nil {
			return false, err
		}
		checked = true
	}
	if offsets == nil {
		err := onceLeft(ctx, func() error {
			_, err := admin.DeleteGroup(ctx, group)
			return err
		})
		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			err = a.starts().Forget(ctx, admin, group)
		}
		return checked, err
	}
	set, gone := kadm.Offsets{}, kadm.TopicsSet{}
	for tp, offset := range at {
		if offset < 0 {
			gone.Add(tp.Topic, tp.Partition)
		} else {
			set.AddOffset(tp.Topic, tp.Partition, offset, -1)
		}
	}
	if len(set) > 0 {
		if err := a.checkEnds(ctx, props, set); err != nil {
			return false, err
		}
		if err := onceLeft(ctx, func() error {
			done, err := admin.CommitOffsets(ctx, group, set)
			if err == nil {
				err = done.Error()
			}
			return err
		}); err != nil {
			return false, err
		}
	}
	if len(gone) > 0 {
		err := onceLeft(ctx, func() error {
			done, err := admin.DeleteOffsets(ctx, group, gone)
			if err == nil {
				err = done.Error()
			}
			return err
		})
		if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return false, err
		}
	}
	return checked, nil
}

// checkEnds refuses an offset that its partition has not reached. The sink would skip the records that later get the offsets before it.
func (a *api) checkEnds(ctx context.Context, props map[string]string, set kadm.Offsets) error {
	client, err := a.scanClient(props, "connect-admin") // only the consumer's settings are sure to name the cluster of the topics
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, set.TopicsSet().Topics()...)
	if err != nil {
		return fmt.Errorf("reading the ends of the partitions: %w", err)
	}
	for _, o := range set.Sorted() {
		switch end, found := ends.Lookup(o.Topic, o.Partition); {
		case !found || errors.Is(end.Err, kerr.UnknownTopicOrPartition): // the commit reports it
		case end.Err != nil:
			return fmt.Errorf("reading the end of partition %d of %s: %w", o.Partition, o.Topic, end.Err)
		case o.At > end.Offset:
			return badRequest("The offset %d is beyond the end of partition %d of %s, which is %d", o.At, o.Partition, o.Topic, end.Offset)
		}
	}
	return nil
}

// onceLeft changes the offsets of a group whose tasks have stopped. It retries while their consumers are still leaving the group.
func onceLeft(ctx context.Context, change func() error) error {
	for deadline := time.Now().Add(10 * time.Second); ; {
		err := change()
		leaving := errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.GroupSubscribedToTopic)
		if !leaving || time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// sinkOffset reads an offset that a user sets: numbers may be in quotes. It returns -1 for an offset that is to be removed.
func sinkOffset(o rest.Offset) (tp connect.TopicPartition, offset int64, err error) {
	topic, hasTopic := o.Partition["kafka_topic"]
	partition, hasPartition := o.Partition["kafka_partition"]
	switch {
	case o.Partition == nil:
		return tp, 0, badRequest("The partition for a sink connector offset cannot be null or missing")
	case !hasTopic || !hasPartition:
		return tp, 0, badRequest("The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'")
	case topic == nil:
		return tp, 0, badRequest("Kafka topic names must be valid strings and may not be null")
	case partition == nil:
		return tp, 0, badRequest("Kafka partitions must be valid numbers and may not be null")
	}
	n, err := strconv.ParseInt(fmt.Sprint(partition), 10, 32)
	if err != nil {
		return tp, 0, badRequest("Failed to parse the following Kafka partition value in the provided offsets: '%v'. Partition values for sink connectors need to be integers.", partition)
	}
	tp = connect.TopicPartition{Topic: fmt.Sprint(topic), Partition: int32(n)}
	if o.Offset == nil {
		return tp, -1, nil
	}
	at, has := o.Offset["kafka_offset"]
	if !has {
		return tp, 0, badRequest("The offset for a sink connector should either be null or contain the key 'kafka_offset'")
	}
	if offset, err = strconv.ParseInt(fmt.Sprint(at), 10, 64); err != nil {
		return tp, 0, badRequest("Failed to parse the following Kafka offset value in the provided offsets: '%v'. Offset values for sink connectors need to be integers.", at)
	}
	return tp, offset, nil
}

// committedOffsets returns the offsets of a group. It waits for a coordinator that is starting.
func committedOffsets(ctx context.Context, admin *kadm.Client, group string) (committed kadm.OffsetResponses, err error) {
	err = kafkaerr.Settled(ctx, func() error {
		committed, err = admin.FetchOffsets(ctx, group)
		return err
	})
	return committed, err
}
