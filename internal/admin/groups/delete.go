package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Delete deletes groups, and returns the errors of those that were not deleted. It retries while a coordinator is not ready.
func Delete(ctx context.Context, client *kgo.Client, names ...string) map[string]error {
	failed := make(map[string]error)
	kafkaerr.Settled(ctx, func() (unsettled error) { // failed has its error
		if len(names) == 0 {
			return nil
		}
		request := kmsg.NewPtrDeleteGroupsRequest()
		request.Groups, names = names, nil
		file := func(name string, err error) {
			if failed[name] = err; err == nil {
				delete(failed, name)
			} else if kafkaerr.Unsettled(err) {
				names, unsettled = append(names, name), err
			}
		}
		for _, shard := range client.RequestSharded(ctx, request) {
			if shard.Err != nil {
				for _, name := range shard.Req.(*kmsg.DeleteGroupsRequest).Groups {
					file(name, kafkaerr.Explain(shard.Err))
				}
				continue
			}
			for _, g := range shard.Resp.(*kmsg.DeleteGroupsResponse).Groups {
				file(g.Group, kafkaerr.Code(g.ErrorCode, nil))
			}
		}
		return unsettled
	})
	return failed
}

// CheckDelete returns the errors that Delete would, or access.ErrUnknown, and deletes nothing.
func CheckDelete(ctx context.Context, client *kgo.Client, names ...string) map[string]error {
	failed := make(map[string]error)
	all, err := List(ctx, client, nil, nil)
	errs := make([]error, len(names))
	parallel.Do(len(names), parallel.Requests, func(i int) {
		switch g := Find(all, names[i]); {
		case err != nil:
			errs[i] = kafkaerr.Explain(err)
		case g == nil:
			errs[i] = kerr.GroupIDNotFound
		case !g.Idle():
			errs[i] = kerr.NonEmptyGroup
		default:
			errs[i] = g.Allows(ctx, client, kmsg.ACLOperationDelete)
		}
	})
	for i, name := range names {
		failed[name] = errs[i]
	}
	return failed
}
