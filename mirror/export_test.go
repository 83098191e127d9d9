package mirror

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

// What tests from outside look at.
var (
	Bounds     = bounds
	CreateCopy = createCopy
)

// IndexRecord says in the index of the source A that n records of a topic's first partition were copied from up to down.
func IndexRecord(topic string, up, down, n int64) *kgo.Record {
	b := block{place: place{TopicPartition: connect.TopicPartition{Topic: topic}}, runs: []run{{up, down, n}}}
	key, value := b.encode()
	return &kgo.Record{Topic: "mm2-offset-index.A.internal", Key: key, Value: value}
}
