package connectors

import (
	"fmt"
)

// Position names a record. It is the body of POST /connectors/NAME/skip.
type Position struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

func (p Position) String() string {
	return fmt.Sprintf("topic %s, partition %d, offset %d", p.Topic, p.Partition, p.Offset)
}

// BadRecord is a record on which a sink task has failed.
type BadRecord struct {
	Position
	Task  int    `json:"task"`
	Error string `json:"error"`
	// Key and Value have the first bytes of the record, unless Unread says why it could not be read.
	Key        []byte `json:"key"`
	Value      []byte `json:"value"`
	ValueBytes int    `json:"value_bytes"`
	Unread     string `json:"unread,omitempty"`
}

// BadRecords is the response of GET /connectors/NAME/skip.
type BadRecords struct {
	Records         []BadRecord `json:"records"`
	DeadLetterTopic string      `json:"dead_letter_topic,omitempty"`
}
