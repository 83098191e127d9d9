package producer

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Expired is the error of records that were not acknowledged within delivery.timeout.ms.
type Expired struct {
	Topic     string
	Partition int32
	Records   int
	After     time.Duration
	Reason    error // of the last try; nil where there was none
	Unsure    bool  // a broker may have stored them
}

// Error is the sentence of Kafka's client, with the reason behind it.
func (e *Expired) Error() string {
	text := fmt.Sprintf("Expiring %d record(s) for %s-%d:%d ms has passed since batch creation", e.Records, e.Topic, e.Partition, e.After.Milliseconds())
	if e.Reason != nil {
		text += fmt.Sprintf(" (last: %v)", e.Reason)
	}
	return text
}

// Unwrap has it be what Kafka's client says: a TimeoutException.
func (e *Expired) Unwrap() error {
	return &kadm.ErrAndMessage{Err: kerr.RequestTimedOut, ErrMessage: e.Error()}
}
