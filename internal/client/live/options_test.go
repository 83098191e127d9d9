package live_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

func TestAMemberMayFetchMoreThanAClientReadsByDefault(t *testing.T) {
	options := []kgo.Opt{kgo.ConsumerGroup("g"), kgo.FetchMaxBytes(200 << 20), kgo.BrokerMaxReadBytes(300 << 20)}
	if _, err := live.Admit(options); err != nil {
		t.Error(err)
	}
}

func TestTheOptionsOfAConsumerWithoutAPatternAreValidatedTogether(t *testing.T) {
	options := []kgo.Opt{kgo.ConsumerGroup("g"), kgo.DisableAutoCommit(), kgo.ConsumeTopics("t")}
	for range 10 {
		options = append(options, kgo.FetchMinBytes(1))
	}
	var kept []kgo.Opt
	one := testing.AllocsPerRun(5, func() { _ = kgo.ValidateOpts() })
	all := testing.AllocsPerRun(5, func() { kept = live.ForFetching(options) })
	if len(kept) != len(options)-1 || all > 8*one {
		t.Errorf("%d of %d options are kept, at the cost of %.0f validations", len(kept), len(options), all/one)
	}
}
