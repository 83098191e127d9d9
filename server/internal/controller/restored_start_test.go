package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// reportLog reports the log of a broker, and returns the start offset that the controller asks it to save, or 0.
func (k restores) reportLog(id int32, log logEnd) (asked int64) {
	k.t.Helper()
	t := k.log.committed.Topic("t")
	r := &wire.BrokerHeartbeatRequest{BrokerID: id, BrokerEpoch: k.log.committed.Broker(id).Epoch, CurrentMetadataOffset: k.log.end}
	r.LogEnds = []wire.BrokerHeartbeatRequestLogEnds{{
		TopicID: t.ID, LeaderEpoch: t.Partitions[0].LeaderEpoch,
		LastEpoch: log.lastEpoch, StartOffset: log.start, EndOffset: log.offset, TakesStart: log.canAdvanceStart,
	}}
	response, err := k.ask(r)
	if err != nil {
		k.t.Fatal(err)
	}
	for _, s := range response.(*wire.BrokerHeartbeatResponse).LogStarts {
		asked = s.StartOffset
	}
	return asked
}

// Broker 1 has deleted records, and broker 2 has missed that.
func TestTheLongestLogSavesAMissedStartBeforeItLeads(t *testing.T) {
	const first, second = "leader=1 isr=[1] recovering", "leader=2 isr=[2] recovering"
	partial, empty := logEnd{start: 60, offset: 100}, logEnd{lastEpoch: kafka.NoEpoch, start: 100, offset: 100}
	for name, c := range map[string]struct {
		deleted, missed logEnd
		asked           int64
		want            string
	}{
		"a longer log":                          {partial, logEnd{offset: 110, canAdvanceStart: true}, 60, second},
		"a later epoch":                         {partial, logEnd{lastEpoch: 1, offset: 70, canAdvanceStart: true}, 60, second},
		"a shorter log":                         {partial, logEnd{offset: 90, canAdvanceStart: true}, 0, first},
		"a broker of 0.5.0":                     {partial, logEnd{offset: 110}, 0, second},
		"a log after an unclean election":       {partial, logEnd{lastEpoch: 1, offset: 50, canAdvanceStart: true}, 0, second},
		"a log that reaches an emptied one":     {empty, logEnd{offset: 100, canAdvanceStart: true}, 100, second},
		"a log that ends before an emptied one": {empty, logEnd{offset: 90, canAdvanceStart: true}, 0, first},
	} {
		t.Run(name, func(t *testing.T) {
			k := newRestores(t, "1", true)
			k.stop(1)
			k.stop(2)
			k.start(2, 50, -1)
			k.start(1, 100, -1)
			k.reportLog(1, c.deleted)
			if asked := k.reportLog(2, c.missed); asked != c.asked {
				t.Fatalf("broker 2 is asked to start at %d, want %d", asked, c.asked)
			}
			if c.asked > 0 {
				if asked := k.reportLog(1, c.deleted); asked != 0 {
					t.Errorf("broker 1 is asked to start at %d", asked)
				}
				k.expect("before the start is saved", "leader=-1 isr=[] recovering")
				c.missed.start = c.asked
				k.reportLog(2, c.missed)
			}
			k.expect("in the end", c.want)
		})
	}
}
