package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestSuspensionsAreNotRepeatedTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		watch := WarnOfTimeouts(func(text string) { t.Error(text) }).(*timeouts)
		for range repeatedCount {
			time.Sleep(time.Hour)
			watch.note(kgo.BrokerMetadata{}, time.Hour, "it does not respond to Fetch")
		}
	})
}
