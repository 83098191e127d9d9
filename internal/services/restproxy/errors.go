package restproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
)

// apiError is an error as clients see it.
type apiError struct {
	status  int
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return e.Message }

// ofRecord returns the error as the streams and batches of version 3 have it for one record.
func (e *apiError) ofRecord() *apiError {
	if e.status == 422 {
		return &apiError{e.status, e.status, fmt.Sprintf("Error: %d : %s", e.Code, e.Message)}
	}
	return e
}

// brief returns the error without the middle of a long message, which may quote a whole schema.
func (e *apiError) brief() *apiError {
	const end = 1 << 10
	if len(e.Message) <= 2*end {
		return e
	}
	return &apiError{e.status, e.Code, strings.ToValidUTF8(e.Message[:end]+"…"+e.Message[len(e.Message)-end:], "")}
}

// errorCode makes errors of one code. Its first three digits are the HTTP status.
type errorCode int

func (c errorCode) with(format string, args ...any) *apiError {
	status := int(c)
	if status >= 1000 {
		status /= 100
	}
	return &apiError{status, int(c), fmt.Sprintf(format, args...)}
}

// The codes of Confluent's proxy.
const (
	errBadRequest     errorCode = 400
	errKafkaRequest   errorCode = 40002
	errAuthentication errorCode = 40101
	errAuthorization  errorCode = 40301
	errNotFound       errorCode = 404
	errNoTopic        errorCode = 40401
	errNoPartition    errorCode = 40402
	errUnknownTopic   errorCode = 40403 // of the cluster's own answers
	errNoInstance     errorCode = 40403
	errMethod         errorCode = 405
	errNotAcceptable  errorCode = 406
	errFormat         errorCode = 40601
	errDeserialize    errorCode = 40801
	errInstanceExists errorCode = 40902
	errIllegalState   errorCode = 40903
	errTooLarge       errorCode = 413
	errMediaType      errorCode = 415
	errUnprocessable  errorCode = 422
	errNoKeySchema    errorCode = 42201
	errNoValueSchema  errorCode = 42202
	errConsumerConfig errorCode = 42204
	errPayload        errorCode = 42206
	errSerialize      errorCode = 42207
	errBatch          errorCode = 42208
	errThrottled      errorCode = 42901
	errKafka          errorCode = 50002
	errKafkaPassing   errorCode = 50003
	errBusy           errorCode = 50301
	errBroker         errorCode = 50302
	errClosing        errorCode = 503
)

// badRequest is an error of the proxy's own, as it words them.
func badRequest(format string, args ...any) *apiError {
	return errBadRequest.with("Bad Request: "+format, args...)
}

func illegalState(format string, args ...any) *apiError {
	return errIllegalState.with("Illegal state: "+format, args...)
}

func busy() *apiError { return errBusy.with("The proxy has too many requests; try again soon.") }

func notFound() *apiError { return errNotFound.with("HTTP 404 Not Found") }

// kafkaCodes are the codes of errors that brokers answer. For others it counts whether they pass by themselves.
var kafkaCodes = map[*kerr.Error]errorCode{
	kerr.SaslAuthenticationFailed: errAuthentication, kerr.UnsupportedSaslMechanism: errAuthentication, kerr.IllegalSaslState: errAuthentication,
	kerr.TopicAuthorizationFailed: errAuthorization, kerr.GroupAuthorizationFailed: errAuthorization, kerr.ClusterAuthorizationFailed: errAuthorization,
	kerr.TransactionalIDAuthorizationFailed: errAuthorization, kerr.DelegationTokenAuthorizationFailed: errAuthorization,
	kerr.BrokerNotAvailable:      errBroker,
	kerr.UnknownTopicOrPartition: errUnknownTopic, kerr.UnknownTopicID: errUnknownTopic,
	kerr.MessageTooLarge:          errTooLarge,
	kerr.ThrottlingQuotaExceeded:  errThrottled,
	kerr.InvalidReplicationFactor: errKafkaRequest, kerr.SecurityDisabled: errKafkaRequest, kerr.UnsupportedVersion: errKafkaRequest,
	kerr.InvalidPartitions: errKafkaRequest, kerr.InvalidRequest: errKafkaRequest, kerr.UnknownServerError: errKafkaRequest,
	kerr.PolicyViolation: errKafkaRequest, kerr.TopicAlreadyExists: errKafkaRequest, kerr.InvalidConfig: errKafkaRequest,
	kerr.TopicDeletionDisabled: errKafkaRequest, kerr.InvalidTopicException: errKafkaRequest, kerr.InvalidReplicaAssignment: errKafkaRequest,
}

// problem turns any error into what clients see.
func problem(err error) *apiError {
	if known, ok := errors.AsType[*apiError](err); ok {
		return known
	}
	if refusal, ok := errors.AsType[*tenancy.Error](err); ok {
		return errorCode(100*refusal.Status+1).with("%s", refusal.Message)
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		text := kafkaerr.Explain(err).Error()
		if c, known := kafkaCodes[code]; known {
			return c.with("%s", text)
		}
		if code.Retriable {
			return errKafkaPassing.with("%s", text)
		}
		return errKafka.with("%s", text)
	}
	if kafkaerr.Unsupported(err) {
		return errKafkaRequest.with("The brokers are too old for this request.")
	}
	if errors.Is(err, kgo.ErrClientClosed) {
		return errClosing.with("The proxy is closing.")
	}
	if network, ok := errors.AsType[*net.OpError](err); ok {
		return errKafkaPassing.with("The cluster cannot be reached: %v", network)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrRecordTimeout) {
		return errKafkaPassing.with("The cluster did not answer in time.")
	}
	return errKafka.with("Kafka error: %v", err)
}

// writeProblem is problem for a record that was not written.
func writeProblem(topic string, partition int32, err error) *apiError {
	if overdue, is := errors.AsType[*live.Overdue](err); is {
		return errKafkaPassing.with("The cluster did not answer in time: %v", overdue)
	}
	switch code, _ := errors.AsType[*kerr.Error](err); {
	case live.NoPartition(err):
		return errNoTopic.with("Partition %d of topic %s is not present in metadata.", partition, topic)
	case code == kerr.UnknownTopicOrPartition || code == kerr.UnknownTopicID:
		return errNoTopic.with("Topic %s not present in metadata.", topic)
	}
	return problem(err)
}
