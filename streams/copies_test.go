package streams

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/streams/internal/state"
)

func TestAStandbyLogsAnErrorAndKeepsTheRecordsBesideIt(t *testing.T) {
	for _, cause := range []error{&kgo.ErrDataLoss{Topic: "log", ConsumedTo: 9, ResetTo: 7}, kerr.TopicAuthorizationFailed} {
		var log strings.Builder
		i := &instance{app: &App{}, config: Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, kept: map[taskID]map[string]int64{}}
		db := state.NewMemory()
		store, err := state.OpenKeyValues(db, "store", 0, nil)
		if err != nil {
			t.Fatal(err)
		}
		at := &placement{store: store, name: "store-changelog"}
		held := map[taskID]*standby{{}: {db: db, logs: map[string]*placement{"log": at}}}
		fetched := kgo.FetchPartition{Records: []*kgo.Record{{Key: []byte("k"), Value: []byte("v"), Offset: 7}}}
		err = i.follow(live.Polled{
			Notices: []live.Notice{{Kind: live.Failing, Topic: "log", Err: cause}},
			Fetches: kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: "log", Partitions: []kgo.FetchPartition{fetched}}}}},
			Errors:  []kgo.FetchError{{Topic: "log", Err: cause}},
		}, held)
		if err != nil || at.next != 8 || !strings.Contains(log.String(), cause.Error()) {
			t.Errorf("after %q the standby is at %d with the error %v, and the log has %q", cause, at.next, err, log.String())
		}
		replaced := live.Polled{Notices: []live.Notice{{Kind: live.Replaced, Topic: "log"}}}
		if err := i.follow(replaced, held); !errors.Is(err, errTopicChanged) {
			t.Errorf("a replaced changelog gives %v", err)
		}
	}
}
