package elastic

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// bulkResponse is the response to a bulk request, as filtered by bulkPath.
type bulkResponse struct {
	Errors bool `json:"errors"`
	Items  []map[action]struct {
		Status int    `json:"status"`
		Error  *cause `json:"error"`
		// FailureStore is "used" if Elasticsearch has put a document that it refused into the failure store of the data stream.
		FailureStore string `json:"failure_store"`
	} `json:"items"`
}

const bulkPath = "/_bulk?filter_path=errors,items.*.status,items.*.error,items.*.failure_store"

// send sends a request until it is answered, and handles the result of each of its operations.
func (s *sink) send(ctx context.Context, batch []*operation) error {
	size := 0
	for _, op := range batch {
		size += len(op.lines)
	}
	body := make([]byte, 0, size)
	for _, op := range batch {
		body = append(body, op.lines...)
	}
	for failures := 0; ; {
		if s.withheld(ctx, batch) {
			return nil
		}
		var response bulkResponse
		err := s.client.do(ctx, http.MethodPost, bulkPath, body, &response)
		if err != nil {
			mayBeStored(batch)
		}
		var status *statusError
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil && len(response.Items) == len(batch):
			return s.handleResponse(batch, &response)
		case err == nil:
			return fmt.Errorf("a bulk request of %d documents was answered for %d", len(batch), len(response.Items))
		case errors.As(err, &status) && busy(status.status), isReadOnly(err):
			s.Retrying(err)
			s.settle(outcome{again: batch})
			return nil
		case errors.As(err, &status) && status.status == http.StatusRequestEntityTooLarge, causedByRecord(err):
			return s.split(ctx, batch, err)
		case errors.As(err, &status) && status.status < 500:
			return fmt.Errorf("send %d documents: %w", len(batch), err)
		}
		if failures++; failures > s.retries {
			return fmt.Errorf("send %d documents, %d times: %w", len(batch), failures, err)
		}
		pause := jitter(min(s.backoff<<min(failures-1, 16), s.maxPause))
		s.Retrying(err)
		// Verdict: harmless: The document is stored whole or refused; only the index's mapping is narrow.
		s.Log.Warn("retrying a bulk request to Elasticsearch", "documents", len(batch), "in", pause, "err", err)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
	}
}

// mayBeStored notes that the cluster may have applied operations, although it has not said so.
func mayBeStored(ops []*operation) {
	for _, op := range ops {
		op.unsent = false
	}
}

// split sends the halves of a request that the cluster refused as a whole, until it finds the documents that are too large or cannot be parsed.
func (s *sink) split(ctx context.Context, batch []*operation, err error) error {
	if len(batch) == 1 {
		failed := s.malformed(batch[0], err)
		s.settle(outcome{refused: batch})
		return failed
	}
	s.mu.Lock()
	s.flights++ // two of them now
	s.mu.Unlock()
	half := len(batch) / 2
	return errors.Join(s.send(ctx, batch[:half]), s.send(ctx, batch[half:]))
}

// malformedTypes are the errors that blame a record, in Elasticsearch 7 to 9 and OpenSearch.
var malformedTypes = []string{"strict_dynamic_mapping_exception", "mapper_parsing_exception", "illegal_argument_exception",
	"action_request_validation_exception", "document_parsing_exception", "x_content_parse_exception", "json_parse_exception",
	"invalid_index_name_exception"}

// causedByRecord reports whether the cluster refused a whole request because of a record in it.
func causedByRecord(err error) bool {
	e, ok := errors.AsType[*statusError](err)
	// illegal_argument_exception is also the answer to a wrong connection.url, which must fail the task.
	return ok && e.status == http.StatusBadRequest && slices.Contains(malformedTypes, e.kind) && e.kind != "illegal_argument_exception"
}

// outcome sorts the operations of a request by their results.
type outcome struct {
	done, refused, conflicted, again []*operation
	changed                          []*operation // are sent again at once, in another form
}

// handleResponse handles the response for each operation of a request.
func (s *sink) handleResponse(batch []*operation, response *bulkResponse) error {
	var o outcome
	var failed, delayed error
	existing := 0
	for i, op := range batch {
		status, problem := 0, (*cause)(nil)
		for _, item := range response.Items[i] {
			if status, problem = item.Status, item.Error; item.FailureStore == "used" {
				status, problem = http.StatusBadRequest, &cause{Type: "failure_store", Reason: "the reason is in " + op.index + "::failures"}
			}
		}
		switch {
		case op.byOffset && status == http.StatusBadRequest && problem.ofTimeSeries():
			s.timeSeries.Store(op.index, true)
			op.dropID()
			o.changed = append(o.changed, op)
		case status == http.StatusConflict && op.offsetAt > 0:
			o.conflicted = append(o.conflicted, op)
		case status == http.StatusConflict && op.action == doCreate:
			if !op.unique || op.unsent { // a copy of a data directory has the ids of its topics, and goes on at the same offsets
				existing++
			}
			if op.unsent && !s.byHeaders { // not a replay, nor a pipeline that removes duplicates by their ids
				// Verdict: setting key.ignore: By default, each record of a data stream has an id of its own.
				s.ReportLoss(connect.Loss{Subject: op.mark.TopicPartition().Topic, Cause: "existing id", Text: "New records were skipped, " +
					"because " + op.index + " has other documents with their ids. Set key.ignore=true unless the keys are unique."})
			}
			fallthrough
		case status < 300 && problem == nil,
			status == http.StatusNotFound && op.action == doDelete,
			status == http.StatusConflict && op.version >= 0: // external.version.header says that the document is newer
			failed = errors.Join(failed, s.stored(op))
			o.done = append(o.done, op)
		case s.refuses(op, status, problem):
			failed = errors.Join(failed, s.malformed(op, problem.error(status)))
			o.refused = append(o.refused, op)
		case busy(status), status == http.StatusConflict, problem.blocksIndex(op):
			o.again = append(o.again, op)
			if delayed == nil && status != http.StatusConflict {
				delayed = fmt.Errorf("index %s answers %d: %w", op.index, status, problem.error(status))
			}
		case status >= http.StatusInternalServerError && op.failures < s.retries:
			op.failures++
			o.again = append(o.again, op)
			delayed = fmt.Errorf("index %s answers %d: %w", op.index, status, problem.error(status))
		default:
			if failed == nil { // the other documents of the request mostly have the same error
				const text = "the cluster refused document %q of %s with %d: %w; " +
					"refused.status.codes=%[3]d hands such records to errors.tolerance"
				failed = fmt.Errorf(text, op.id, op.index, status, problem.error(status))
			}
			o.done = append(o.done, op)
		}
	}
	if existing > 0 {
		s.Event("skipped records whose ids the data stream has already: they are replayed, or their keys are not unique", "records", existing)
		// Verdict: setting key.ignore: By default, each record of a data stream has an id of its own.
		s.Ignored(existing, "whose ids the data stream has already")
	}
	mayBeStored(o.again)
	s.Retrying(delayed)
	s.settle(o)
	return failed
}

// ofTimeSeries reports whether an index makes its ids of dimensions and time, and takes no others. A replay is harmless there, too.
// Only the end of a reason counts, since other errors quote the document.
func (c *cause) ofTimeSeries() bool {
	return c != nil && (strings.HasSuffix(c.Reason, "] is in time_series mode") ||
		strings.HasSuffix(c.Reason, "] is in time series mode") || c.Cause.ofTimeSeries())
}

// blocksIndex reports whether an index takes no documents until an operator acts. Most of these errors have the status and the type of
// a malformed document. Only the start of a reason counts, since other errors quote the document.
func (c *cause) blocksIndex(op *operation) bool {
	return c != nil && (c.Type == "cluster_block_exception" ||
		strings.HasPrefix(c.Reason, "Validation Failed: 1: this action would add") || // cluster.max_shards_per_node
		strings.HasPrefix(c.Reason, "no write index is defined") ||
		strings.HasPrefix(c.Reason, "pipeline with id [") && !op.diverted) // the index names it, and not the record
}

// refuses reports whether the response for a document is final, and blames that document alone.
func (s *sink) refuses(op *operation, status int, problem *cause) bool {
	switch {
	case slices.Contains(s.refusedCodes, strconv.Itoa(status)), problem.has(s.refusedTypes):
		return true
	case problem == nil, busy(status), status == http.StatusConflict, problem.blocksIndex(op):
		return false
	}
	return problem.has(malformedTypes) || status == http.StatusBadRequest && problem.Type != "index_closed_exception" ||
		status == http.StatusNotFound && s.byHeaders // the record names an index or a document that does not exist
}

// stored reports the records of an operation. Those of an earlier assignment stay open: the worker would leave them out of its replay,
// and the document would keep an older value.
func (s *sink) stored(op *operation) (err error) {
	var rejections []func() error // of split records with a refused part. They may wait, so they run after the unlock.
	s.mu.Lock()
	for ; op != nil; op = op.replaced {
		if s.queue.isRevoked(op) {
			continue
		}
		if complete, refusal := op.tally.Finish(nil); complete && refusal == nil {
			s.Done(op.mark)
		} else if mark := op.mark; complete {
			rejections = append(rejections, func() error { return s.reject(mark, refusal) })
		}
	}
	s.mu.Unlock()
	for _, reject := range rejections {
		err = errors.Join(err, reject())
	}
	return err
}

// malformed handles a document that its index refuses.
func (s *sink) malformed(op *operation, err error) error {
	complete, refusal := op.tally.Finish(fmt.Errorf("index %s refuses the document: %w", op.index, err))
	if !complete {
		return nil
	}
	return s.reject(op.mark, refusal)
}

// reject hands a record with a refused document to errors.tolerance, and then to behavior.on.malformed.documents.
func (s *sink) reject(m connect.Mark, refusal error) error {
	err := s.Reject(m, refusal)
	if err == nil || s.onMalformed == "fail" {
		return err
	}
	if s.onMalformed == "warn" {
		// Verdict: setting behavior.on.malformed.documents drop.invalid.message: The defaults fail the task.
		s.Log.Warn("skipping a document that the index refused", "record", m, "err", err)
	}
	// Verdict: setting behavior.on.malformed.documents drop.invalid.message: The defaults fail the task.
	s.Skipped(1, "as behavior.on.malformed.documents says")
	s.Done(m)
	return nil
}

// settle returns the operations of a request to the queue. A busy cluster halves the number of concurrent requests; each 20 good
// answers raise it by one.
func (s *sink) settle(o outcome) {
	now := time.Now()
	s.mu.Lock()
	s.flights--
	for _, op := range o.done {
		s.queue.finished(op, now)
	}
	for _, op := range o.conflicted {
		s.queue.conflicted(op, now)
	}
	s.queue.refused(o.refused, now)
	if len(o.changed) > 0 {
		s.queue.again(o.changed)
	}
	if len(o.again) > 0 {
		s.queue.again(o.again)
		s.senders, s.good = max(s.senders/2, 1), 0
		if s.busy++; len(o.done) > 0 { // the pause grows only while the cluster takes nothing
			s.busy = 1
		}
		s.pause = now.Add(jitter(min(max(s.backoff, time.Millisecond)<<min(s.busy, 10), 30*time.Second, s.maxPause)))
	} else if s.busy = 0; s.senders < s.allowed {
		if s.good++; s.good == 20 {
			s.senders, s.good = s.senders+1, 0
		}
	}
	s.mu.Unlock()
	signal(s.wake)
	signal(s.capacityFreed)
}

func jitter(limit time.Duration) time.Duration { return rand.N(max(limit, 1)) }
