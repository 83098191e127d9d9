package replicas

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

const (
	copyPollInterval = 200 * time.Millisecond
	// maxSilence is how long the broker of a copy may fail to answer.
	maxSilence = time.Minute
)

// Recopy has a node turn its replica into a stray log. The cluster then re-replicates it by itself. The request is sent once.
func Recopy(ctx context.Context, client *kgo.Client, p Partition, node int32, query verifyproto.RecopyRequest) (verifyproto.Copy, error) {
	full := p.newQuery()
	full.Recopy = &query
	request := kmsg.NewPtrAlterReplicaLogDirsRequest()
	setTag(&request.UnknownTags, full.Bytes())
	response, err := request.RequestWith(ctx, client.Broker(int(node)))
	if err != nil {
		return verifyproto.Copy{}, err
	}
	result, err := verifyproto.ParseResponse(tagOf(&response.UnknownTags))
	if err == nil && result.Copy == nil {
		err = verifyproto.ErrUnsupported
	}
	if err != nil {
		return verifyproto.Copy{}, err
	}
	return *result.Copy, nil
}

// AwaitInSync waits until the replica on a node is in sync. progress is called with the replica's log end offset.
func AwaitInSync(ctx context.Context, client *kgo.Client, p Partition, node int32, progress func(end int64)) error {
	for heard := time.Now(); ; {
		state, err := Recopy(ctx, client, p, node, verifyproto.RecopyRequest{Watch: true})
		_, refused := errors.AsType[*verifyproto.Refusal](err)
		switch {
		case state.InSync:
			return nil
		case err == nil:
			heard = time.Now()
			progress(state.End)
		case refused || time.Since(heard) > maxSilence:
			return err
		}
		if err := sleep(ctx, copyPollInterval); err != nil {
			return err
		}
	}
}
