package live

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// changeInterval is how often AwaitChange asks the cluster.
const changeInterval = 2 * time.Second

// IDs maps topic names to topic ids. It is for an owner that restarts with new clients when one of its topics is deleted.
type IDs map[string]kadm.TopicID

// Replaced returns an error if one of the topics has another id now. A cluster that gains or loses topic ids keeps its topics.
func (ids IDs) Replaced(now map[string]Topic) error {
	for name, t := range now {
		if was := ids[name]; t.Err == nil && cursor.Differ(was, t.ID) {
			return fmt.Errorf("%s was deleted and created again", name)
		}
	}
	return nil
}

// AwaitChange returns an error when one of the topics is deleted or replaced, and nil when ctx ends. It watches the further topics
// from the moment at which it first finds them.
func (ids IDs) AwaitChange(ctx context.Context, cluster kmsg.Requestor, further ...string) error {
	known, missed := IDs{}, map[string]bool{}
	maps.Copy(known, ids)
	names := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(further), maps.Keys(ids)))))
	for ; ctx.Err() == nil; retry.Sleep(ctx, changeInterval) {
		topics, _ := Describe(ctx, cluster, names...) // the owner's own requests report what is wrong with the cluster
		if err := known.Replaced(topics); err != nil {
			return err
		}
		for name, now := range topics {
			_, existed := known[name]
			missing := existed && errors.Is(now.Err, kerr.UnknownTopicOrPartition)
			if missing && missed[name] { // once may be a broker with old metadata
				return fmt.Errorf("%s was deleted", name)
			}
			if missed[name] = missing; now.Err == nil {
				known[name] = now.ID
			}
		}
	}
	return nil
}
