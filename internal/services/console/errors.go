package console

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/partial"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// problem is an error as browsers see it.
type problem struct {
	status  int
	Code    string `json:"code"` // one of Kafka's, or of these pages
	Message string `json:"message"`
}

func (p *problem) Error() string { return p.Message }

// unconfirmed returns the problem of a change that was sent, and has got no response.
func (p *problem) unconfirmed() *problem {
	const warning = " The change may have been made nevertheless, so check before you try again."
	return &problem{p.status, p.Code, strings.TrimSuffix(strings.TrimSuffix(p.Message, warning), ".") + "." + warning}
}

// fault is an HTTP status with an error code. Its method with adds a message, which gives a problem.
type fault struct {
	status int
	code   string
}

func (f fault) with(format string, args ...any) *problem {
	return &problem{f.status, f.code, fmt.Sprintf(format, args...)}
}

// The codes that are not Kafka's.
var (
	errInvalid  = fault{http.StatusBadRequest, "INVALID_REQUEST"}
	errTooLarge = fault{http.StatusRequestEntityTooLarge, "REQUEST_TOO_LARGE"}
	errNotFound = fault{http.StatusNotFound, "NOT_FOUND"}
	errMethod   = fault{http.StatusMethodNotAllowed, "METHOD_NOT_ALLOWED"}
	errReadOnly = fault{http.StatusForbidden, "READ_ONLY"}
	errClosing  = fault{http.StatusServiceUnavailable, "CLOSING"}
	errBusy     = fault{http.StatusServiceUnavailable, "BUSY"}
	errTimeout  = fault{http.StatusGatewayTimeout, "TIMED_OUT"}
	errCluster  = fault{http.StatusBadGateway, "CLUSTER_UNREACHABLE"}
	errRegistry = fault{http.StatusBadGateway, "REGISTRY_UNREACHABLE"}
	errWorker   = fault{http.StatusBadGateway, "WORKER_UNREACHABLE"}
	errNoTopic  = fault{http.StatusNotFound, "UNKNOWN_TOPIC_OR_PARTITION"}
	errNoGroup  = fault{http.StatusNotFound, "GROUP_ID_NOT_FOUND"}
	errNoLeader = fault{http.StatusBadGateway, "LEADER_NOT_AVAILABLE"}
)

// statuses maps Kafka's error codes to HTTP statuses. Any other code gives 502 if it is retriable, and otherwise 400.
var statuses = map[*kerr.Error]int{
	kerr.TopicAuthorizationFailed:           http.StatusForbidden,
	kerr.GroupAuthorizationFailed:           http.StatusForbidden,
	kerr.ClusterAuthorizationFailed:         http.StatusForbidden,
	kerr.TransactionalIDAuthorizationFailed: http.StatusForbidden,
	kerr.UnknownTopicOrPartition:            http.StatusNotFound,
	kerr.UnknownTopicID:                     http.StatusNotFound,
	kerr.GroupIDNotFound:                    http.StatusNotFound,
	kerr.ResourceNotFound:                   http.StatusNotFound,
	kerr.NoReassignmentInProgress:           http.StatusNotFound,
	kerr.BrokerIDNotRegistered:              http.StatusNotFound,
	kerr.TopicAlreadyExists:                 http.StatusConflict,
	kerr.NonEmptyGroup:                      http.StatusConflict,
	kerr.GroupSubscribedToTopic:             http.StatusConflict,
	kerr.ReassignmentInProgress:             http.StatusConflict,
	kerr.ElectionNotNeeded:                  http.StatusConflict,
	kerr.DuplicateResource:                  http.StatusConflict,
	kerr.UnknownMemberID:                    http.StatusConflict, // offsets are committed for a group that has members
	kerr.MessageTooLarge:                    http.StatusRequestEntityTooLarge,
	kerr.RequestTimedOut:                    http.StatusGatewayTimeout,
	kerr.UnsupportedVersion:                 http.StatusNotImplemented,
	kerr.SecurityDisabled:                   http.StatusNotImplemented,
	kerr.SaslAuthenticationFailed:           http.StatusBadGateway, // the console's own credentials were rejected
	kerr.UnknownServerError:                 http.StatusBadGateway,
	kerr.CorruptMessage:                     http.StatusBadGateway, // of the log
}

// problem turns any error into what browsers see.
func (c *Console) problem(err error) *problem {
	if part, is := errors.AsType[*partial.Error](err); is {
		rest := c.problem(part.Err)
		return &problem{rest.status, rest.Code, fmt.Sprintf("The change was applied in part: %s. The rest failed: %s", part.Applied, rest.Message)}
	}
	if known, ok := errors.AsType[*problem](err); ok {
		return known
	}
	if refusal, ok := errors.AsType[*tenancy.Error](err); ok {
		return &problem{refusal.Status, strings.ToUpper(strings.ReplaceAll(http.StatusText(refusal.Status), " ", "_")), refusal.Message}
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		status, known := statuses[code]
		switch {
		case known:
		case code.Retriable:
			status = http.StatusBadGateway
		default:
			status = http.StatusBadRequest
		}
		return &problem{status, code.Message, kafkaerr.Explain(err).Error()}
	}
	if _, early := errors.AsType[*kgo.ErrFirstReadEOF](err); early {
		return errCluster.with("A broker closes the connection at once: it may require TLS or authentication, which this console's configuration " +
			"does not have.")
	}
	if kafkaerr.Unsupported(err) {
		return &problem{http.StatusNotImplemented, kerr.UnsupportedVersion.Message, "The brokers are too old for this request."}
	}
	if kafkaerr.Abandoned(err) {
		return errClosing.with("The console is closing.")
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrRecordTimeout) {
		if away := c.reach.away(); away != nil {
			return away
		}
		return errTimeout.with("The cluster did not answer in time.")
	}
	if _, network := errors.AsType[*net.OpError](err); network {
		if away := c.reach.away(); away != nil {
			return away
		}
	}
	return errCluster.with("%v", err)
}

// reachability remembers which broker could not be reached last. It is a hook of the client.
type reachability struct {
	mu   sync.Mutex
	last *problem
}

// OnBrokerConnect is called for each connection that was tried.
func (r *reachability) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if kafkaerr.Abandoned(err) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last = nil; err == nil {
		return
	}
	reason := err.Error()
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Err != nil {
		reason = strings.TrimPrefix(network.Err.Error(), "connect: ")
	}
	r.last = errCluster.with("The broker at %s cannot be reached: %s.", net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port)), reason)
}

// away returns why the last connection failed, nil when it did not.
func (r *reachability) away() *problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}
