package group

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/coordinatortest"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestTheListsOfGroupsReportAPartitionThatIsNotLoaded(t *testing.T) {
	for name, c := range map[string]struct {
		openErr         error
		once, movesAway bool
		missing         bool
	}{
		"its load fails":           {openErr: kafka.KafkaStorageError, missing: true},
		"its load is put off":      {openErr: kafka.NotLeaderOrFollower, missing: true},
		"its load is put off once": {openErr: kafka.NotLeaderOrFollower, once: true},
		"it moves away":            {openErr: kafka.NotLeaderOrFollower, movesAway: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config, err := ParseConfig(func(string) string { return "" })
				if err != nil {
					t.Fatal(err)
				}
				opens := 0
				groups := New(Options{NodeID: 1, Config: config, Open: func(int32, int32) (coordinator.Log, error) {
					if opens++; c.once && opens > 1 {
						return &memlog.Log{Direct: true}, nil
					}
					return nil, c.openErr
				}})
				groups.Start()
				defer groups.Close()
				id := kafka.TopicID{15: 1}
				groups.Publish(coordinatortest.Change(t, metadata.Empty(), &wire.TopicRecord{Name: Topic, TopicID: id}, coordinatortest.Led(id, 0, 0)))
				if c.movesAway {
					time.AfterFunc(time.Second, func() { runtimeOf(groups).Resign(0, 1) })
				}
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				if _, err := groups.KnownGroups(ctx); (err != nil) != c.missing {
					t.Errorf("the error is %v, want one: %t", err, c.missing)
				}
				groups.ListGroups(&wire.ListGroupsRequest{}, func(_ []wire.ListGroupsResponseGroups, err error) {
					if (kafka.CodeOf(err) == kafka.CoordinatorNotAvailable) != c.missing {
						t.Errorf("the error of ListGroups is %v, want one: %t", err, c.missing)
					}
				})
			})
		})
	}
}
