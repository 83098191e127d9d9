package api

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/link"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// refuseWrite records a client that tries to write to a linked topic (a read-only copy), and returns its error. wait is the error code to
// use unless the link refuses writes outright.
func (c *call) refuseWrite(topic string, wait kafka.ErrorCode) error {
	name := c.image.LinkOf(topic)
	if name == "" {
		return wait.Errorf("%s is being promoted, and takes writes in a moment", topic)
	}
	if links := c.t.o.Links; links != nil {
		links.Refused(link.Writer{Link: name, Topic: topic, ClientID: c.Header.ClientID,
			Principal: c.Conn.Principal, Host: host(c.Conn.Remote)}, time.Now())
	}
	if link.Refuses(c.image, name) {
		wait = kafka.PolicyViolation
	}
	return wait.Errorf("%s is a copy, and takes no writes until it is promoted; write to the source of the link %s", topic, name)
}

// closes reports whether a topic of the same cluster link is waiting for its open transactions to end, in order to become read-only. A
// transaction that waits for the promotion would hold that up until it times out, so it gets an error that makes its producer abort.
func closes(image *metadata.Image, topic string) bool {
	if _, back := image.Config(kafka.ResourceTopic, topic)[kafka.TopicLinkSince]; !back {
		return false
	}
	for t := range image.LinkedTopics(image.LinkOf(topic)) {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Link == metadata.LinkBecomingReadOnly }) {
			return true
		}
	}
	return false
}

// refuseCopies gives the entries that replica has refused as linked the error of their link, with its message.
func (c *produceCall) refuseCopies() {
	var topic string
	var refusal error
	for i := range c.append.Entries {
		e := &c.append.Entries[i]
		if e.Err == nil || !errors.Is(e.Err, replica.ErrLinked) {
			continue
		}
		if refusal == nil || e.Topic != topic {
			image, wait := c.t.o.Image(), kafka.NotLeaderOrFollower
			if c.transaction.id != record.NoProducerID && closes(image, e.Topic) {
				if wait = kafka.TransactionAbortable; c.append.Version < produceKnowsAbortable {
					wait = kafka.PolicyViolation
				}
			}
			topic, refusal = e.Topic, (&call{Request: c.r, t: c.t, image: image}).refuseWrite(e.Topic, wait)
		}
		e.Err, c.withMessages = refusal, true
	}
}

// refuseJoining returns the error for a producer that adds partitions to its transaction, if one of them is linked.
func (c *call) refuseJoining(partitions []kafka.TopicPartition) error {
	for _, tp := range partitions {
		if c.image.Topic(tp.Topic).Partition(tp.Partition).Link == metadata.LinkNone {
			continue
		}
		if closes(c.image, tp.Topic) {
			return c.refuseWrite(tp.Topic, kafka.PolicyViolation)
		}
		return c.refuseWrite(tp.Topic, kafka.ConcurrentTransactions)
	}
	return nil
}
