// Package usage asks the brokers which clients use a cluster, and when its topics were last written and read.
//
// Each broker knows only its own connections, and only since its start. So every result says what it may lack.
package usage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

var (
	// ErrUnsupported says that no broker keeps track of its clients.
	ErrUnsupported = errors.New("the brokers do not report their clients: Apache Kafka and earlier releases of Millrace keep no such list")
	// ErrDenied says that the caller lacks the permission.
	ErrDenied = kafkaerr.Code(kerr.ClusterAuthorizationFailed.Code, new("seeing who uses the cluster needs Describe on the cluster"))
)

// requestTimeout is how long brokers are awaited: one that hangs must not hide the others.
const requestTimeout = 5 * time.Second

// descriptions has the response of each broker that is up.
type descriptions map[int32]*moves.Description

// describeBrokers asks the brokers that are up and that wanted selects.
func describeBrokers(ctx context.Context, client *kgo.Client, wanted func(broker int32) bool, request wire.DescribeClusterRequest) (descriptions, error) {
	racks, _, err := moves.Current(ctx, client)
	if err != nil {
		return nil, err
	}
	brokers := slices.DeleteFunc(slices.Sorted(maps.Keys(racks)), func(id int32) bool { return !wanted(id) })
	requestCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	all := descriptions{}
	for _, d := range moves.Describe(requestCtx, client, brokers, request) {
		all[d.Broker] = &d
	}
	return all, ctx.Err()
}

var (
	// errDown is the failure of a broker that the cluster does not list as up.
	errDown = errors.New("it is down")
	// errNoReplica is the failure of a broker that has not yet applied the metadata that gives it a replica.
	errNoReplica = errors.New("it has no replica")
)

// failure returns why a broker has no usable answer. part returns the error code of the wanted part of a response, and false if the
// response lacks that part.
func (all descriptions) failure(broker int32, part func(*wire.DescribeClusterResponse) (kafka.ErrorCode, bool)) error {
	d := all[broker]
	switch {
	case d == nil:
		return errDown
	case kafkaerr.Unsupported(d.Err):
		return ErrUnsupported
	case d.Err != nil:
		return d.Err
	}
	switch code, found := part(&d.Response); {
	case !found:
		return ErrUnsupported
	case code == kafka.ClusterAuthorizationFailed:
		return ErrDenied
	default:
		return kafkaerr.Code(int16(code), nil)
	}
}

// explain is the failure of a broker as a clause.
func explain(broker int32, failure error) string {
	switch {
	case failure == errDown:
		return fmt.Sprintf("broker %d is down", broker)
	case failure == errNoReplica:
		return fmt.Sprintf("broker %d does not have its replica yet", broker)
	case failure == ErrUnsupported:
		return fmt.Sprintf("broker %d keeps no track of clients (Apache Kafka, or an earlier release)", broker)
	case failure == ErrDenied:
		return fmt.Sprintf("broker %d asks for Describe on the cluster", broker)
	case errors.Is(failure, context.DeadlineExceeded):
		return fmt.Sprintf("broker %d did not answer within %v", broker, requestTimeout)
	}
	return fmt.Sprintf("broker %d did not answer (%v)", broker, failure)
}

// at returns the time of a broker's milliseconds; 0 is the zero time.
func at(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// later returns the later of a time and a broker's milliseconds.
func later(t time.Time, ms int64) time.Time {
	if other := at(ms); other.After(t) {
		return other
	}
	return t
}
