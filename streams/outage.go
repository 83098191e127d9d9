package streams

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// ErrRetry marks an error that is not the fault of the record, such as the outage of a database. If the error of a codec or function
// wraps it, OnError is not called, and the record is processed again after a pause. Errors of the network or the schema registry
// in a codec need no mark.
var ErrRetry = errors.New("a service is unavailable")

// codecError marks the error of a codec with ErrRetry if it says nothing about the record.
func codecError(err error) error {
	if err == nil || errors.Is(err, ErrRetry) {
		return err
	}
	request, failed := errors.AsType[*url.Error](err)
	// Package sr has no type for an answer that is cut short or is a proxy's page, and its causes are those of a corrupt record too.
	garbled := strings.Contains(err.Error(), " response body from ")
	outage := garbled || failed && request.Op != "parse" || isNetworkError(err) || errors.Is(err, context.Canceled)
	if answer, answered := errors.AsType[*sr.ResponseError](err); answered {
		switch answer.StatusCode {
		case http.StatusConflict, http.StatusUnprocessableEntity:
		case http.StatusNotFound: // the registry's own codes have five digits; a proxy without a backend has none
			outage = answer.ErrorCode/100 != http.StatusNotFound
		default:
			outage = true
		}
	}
	if outage {
		return fmt.Errorf("%w: %w", ErrRetry, err)
	}
	return err
}

// isNetworkError does not test for net.Error, which the errors of files implement too.
func isNetworkError(err error) bool {
	_, connection := errors.AsType[*net.OpError](err)
	_, lookup := errors.AsType[*net.DNSError](err)
	return connection || lookup || errors.Is(err, net.ErrClosed) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// outagePauses are the pauses between the attempts at a record.
var outagePauses = retry.Between(100*time.Millisecond, 5*time.Second)

// outage is a series of attempts at one record that have failed with ErrRetry.
type outage struct {
	failures int
	retryAt  time.Time
}

// extend notes one more failure.
func (o *outage) extend(a *App, err error) {
	o.failures++
	o.retryAt = time.Now().Add(outagePauses.After(o.failures))
	a.counts.retries.Add(1)
	// Verdict: harmless.
	a.warn("", "streams: processing a record failed with a retriable error (ErrRetry), as when the schema registry is unavailable. The "+
		"task waits, and retries the record", "cause", err)
}

// errAgain asks for a restart from the committed offsets.
var errAgain = errors.New("the group rebalanced while results were written")

// restartable reports whether a restart will fix an error sooner or later: a service is unavailable, or the cluster has fenced this member
// and discarded its uncommitted work.
func restartable(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	transient := isNetworkError(err) || kafkaerr.BrokerGone(err) || kerr.IsRetriable(err) && !live.Refused(err) || slices.ContainsFunc([]error{
		errAgain, errTopicChanged, errIsolate, errNoMatch, io.EOF, io.ErrUnexpectedEOF, kgo.ErrRecordTimeout, kgo.ErrRecordRetries,
		kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.UnknownProducerID, kerr.InvalidProducerIDMapping, kerr.InvalidTxnState,
		kerr.TransactionAbortable, kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.FencedMemberEpoch, kerr.RebalanceInProgress,
	}, is)
	return is(ErrRetry) || transient && !isFinal(err) // the io.EOF of a codec is no outage of the cluster
}

// mayPass reports whether an error of the operating system is worth a minute of restarts, as when the last process still locks the
// state directory.
func mayPass(err error) bool {
	_, is := errors.AsType[net.Error](err)
	return is
}
