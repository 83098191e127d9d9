package http

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/parts"
	"github.com/millrace-io/millrace/internal/connect/ssl"
	"github.com/millrace-io/millrace/internal/connect/unordered"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/invalidtext"
)

type sink struct {
	t        *connect.SinkContext
	client   *http.Client
	template template
	method   string
	header   http.Header
	login    login
	size     int

	retryOn         statuses
	retries         int
	backoff         time.Duration
	onNull, onError string
	order           unordered.Guard
	values          digits.Watch

	prefix, separator, suffix string
}

func open(_ context.Context, c connect.Config, t *connect.SinkContext) (_ connect.SinkTask, err error) {
	s := &sink{
		t: t, method: method.Get(c), size: batchSize.Get(c), retries: retries.Get(c), backoff: backoff.Get(c),
		onNull: onNull.Get(c), onError: onError.Get(c), separator: batchSeparator.Get(c),
		template: template{url: apiURL.Get(c), json: bodyFormat.Get(c) == "json"},
		order:    unordered.Guard{Task: t, Behavior: onUnordered.Get(c)},
		values:   digits.Watch{Task: t},
	}
	s.template.rawDecimals = decimalFormat.Get(c) == "BASE64"
	s.template.hasKey = strings.Contains(apiURL.Get(c), "${key}") || strings.Contains(replacements.Get(c), "${key}")
	if s.size > 1 {
		s.prefix, s.suffix = batchPrefix.Get(c), batchSuffix.Get(c)
	}
	if jsonArray.Get(c) {
		s.prefix, s.suffix = "[", "]"
	}
	// Validation rejects invalid patterns, so only a configuration that was stored earlier can have them.
	if s.template.rewrites, err = newRewrites(c, patterns.Get(c)); err != nil {
		// Verdict: setting regex.patterns: The validation refuses an invalid value, so only a stored connector has one.
		t.Log.Warn("ignoring regex.patterns, which is invalid; correct the connector's configuration", "err", err)
	}
	if s.retryOn, err = parseStatuses(retryCodes.Get(c)); err != nil {
		return nil, err
	}
	if s.header, err = parseHeaders(c, headers, separator); err != nil {
		return nil, err
	}
	if s.template.json && s.header.Get("Content-Type") == "" {
		s.header.Set("Content-Type", "application/json")
	}
	if s.client, err = newClient(c); err != nil {
		return nil, err
	}
	s.login, err = newLogin(c, s.client)
	return s, err
}

func parseHeaders(c connect.Config, list, separator *connect.Key[string]) (http.Header, error) {
	header := http.Header{}
	for i, h := range strings.Split(list.Get(c), separator.Get(c)) {
		if strings.TrimSpace(h) == "" {
			continue
		}
		name, value, found := strings.Cut(h, ":")
		if !found { // h may be the rest of a token that has the separator, so the error must not quote it
			return nil, fmt.Errorf("%s: entry %d is not name:value; if a value contains %q, set %s",
				list.Info().Name, i+1, separator.Get(c), separator.Info().Name)
		}
		header.Add(strings.TrimSpace(name), strings.TrimSpace(value))
	}
	return header, nil
}

func newClient(c connect.Config) (_ *http.Client, err error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DialContext = (&net.Dialer{Timeout: connectTime.Get(c)}).DialContext
	if host := proxyHost.Get(c); host != "" {
		proxy := &url.URL{Scheme: "http", Host: net.JoinHostPort(host, strconv.Itoa(cmp.Or(proxyPort.Get(c), 80)))}
		if user := proxyUser.Get(c); user != "" {
			proxy.User = url.UserPassword(user, string(proxyPass.Get(c)))
		}
		transport.Proxy = http.ProxyURL(proxy)
	}
	var secure *keystore.Client
	if strings.HasPrefix(apiURL.Get(c), "https:") || strings.HasPrefix(tokenURL.Get(c), "https:") {
		secure, err = ssl.Client(c, sslPrefix)
	}
	return &http.Client{Timeout: timeout.Get(c), Transport: secure.Transport(transport), CheckRedirect: sameMethod}, err
}

// sameMethod refuses redirects that turn a request into a GET without its body, because the success of that GET would acknowledge the records.
func sameMethod(next *http.Request, before []*http.Request) error {
	if next.Method != before[0].Method {
		return http.ErrUseLastResponse
	}
	if len(before) >= 10 {
		return errors.New("stopped after 10 redirections")
	}
	return nil
}

func (s *sink) Close() error {
	s.client.CloseIdleConnections()
	return nil
}

// WritesUnsigned implements task.UnsignedWriter.
func (*sink) WritesUnsigned() {}

// batch is the records of one request. They have the same method and URL.
type batch struct {
	method, url string
	body        []byte
	members     []member
}

// member is a record in a batch, or a part of one.
type member struct {
	mark  connect.Mark
	tally *parts.Tally
}

// Put sends the records in order. It reports the records of each request when that is answered, so that only the others come again after an error.
func (s *sink) Put(ctx context.Context, records []connect.SinkRecord) error {
	var b batch
	s.values.Reset()
	for i := range records {
		r := &records[i]
		tally := parts.NewTally(len(r.Parts))
		for part := range r.Each {
			if err := s.add(ctx, &b, part, tally); err != nil {
				return err
			}
		}
	}
	return s.send(ctx, &b)
}

// add adds a record to the batch. It sends the batch first if the record does not belong to it.
func (s *sink) add(ctx context.Context, b *batch, r *connect.SinkRecord, tally *parts.Tally) error {
	m, tombstone := member{r.Mark, tally}, r.Value.IsNull()
	if tombstone && (s.onNull == "ignore" || s.onNull == "log") {
		if s.onNull == "log" {
			s.t.Log.Info("skipping a tombstone", "record", r.Mark)
		}
		return s.finish(m, nil)
	}
	if s.method != http.MethodPost {
		if err := s.order.Check(r); err != nil {
			return err
		}
	}
	if s.template.hasKey {
		if err := (digits.Format{}).CheckKey(r); err != nil {
			return err
		}
	}
	s.values.CheckValue(r)
	address, text, refused := s.template.fill(r)
	if err := invalidtext.Check(s.t, r, []byte(text), s.template.hasKey); err != nil {
		return err
	}
	if tombstone && s.onNull == "fail" {
		refused = errors.New("the record has no value, and behavior.on.null.values is fail")
	}
	if refused != nil || tombstone || len(b.members) >= s.size || b.url != address {
		if err := s.send(ctx, b); err != nil {
			return err
		}
	}
	if refused != nil {
		return s.finish(m, refused)
	}
	b.method, b.url, b.members = s.method, address, append(b.members, m)
	switch {
	case tombstone:
		b.method = http.MethodDelete
		return s.send(ctx, b)
	case len(b.members) == 1:
		b.body = append(b.body, s.prefix...)
	default:
		b.body = append(b.body, s.separator...)
	}
	b.body = append(b.body, text...)
	return nil
}

// finish notes that a member was sent or refused, and reports its record if that is complete.
func (s *sink) finish(m member, refusal error) error {
	switch complete, refusal := m.tally.Finish(refusal); {
	case complete && refusal != nil:
		return s.reject(m.mark, refusal)
	case complete:
		s.t.Done(m.mark)
	}
	return nil
}

// reject hands a record to the worker's error handling. Where that would fail the task, behavior.on.error may skip the record.
func (s *sink) reject(m connect.Mark, cause error) error {
	if s.onError == "log" {
		// Verdict: setting behavior.on.error: The default fails the task.
		s.t.Log.Warn("skipping a record that could not be sent, because behavior.on.error=log", "record", m, "err", cause)
	}
	err := s.t.Reject(m, cause)
	if err == nil || s.onError == "fail" {
		return err
	}
	// Verdict: setting behavior.on.error: The default fails the task.
	s.t.Skipped(1, "as behavior.on.error says")
	s.t.Done(m)
	return nil
}

// send sends a batch, with retries, and empties it.
func (s *sink) send(ctx context.Context, b *batch) error {
	if len(b.members) == 0 {
		return nil
	}
	if len(b.body) > 0 {
		b.body = append(b.body, s.suffix...)
	}
	refused, err := s.deliver(ctx, b)
	if err != nil && (ctx.Err() != nil || errors.Is(err, connect.ErrRetriable) || !refused && s.onError == "fail") {
		return err
	}
	for _, m := range b.members {
		if err := s.finish(m, err); err != nil {
			return err
		}
	}
	*b = batch{members: b.members[:0]} // the body is not reused, because the transport may still read it after an early response
	return nil
}

// deliver repeats a request until it succeeds, the service refuses it, or the retries are used up. refused blames the records.
func (s *sink) deliver(ctx context.Context, b *batch) (refused bool, err error) {
	const longest = 5 * time.Minute
	pauses := retry.Between(min(s.backoff, longest), longest)
	defer s.t.Retrying(nil)
	for failures := 0; ; failures++ {
		if err := s.t.Confirm(ctx); err != nil { // a Put can outlast a rebalance, and the next owner sends newer values
			return false, err
		}
		status, wait, err := s.request(ctx, b)
		if err == nil && status < 300 {
			return false, nil
		}
		if err == nil {
			err = redact.Error(fmt.Errorf("%s %s was answered with %d", b.method, b.url, status))
			if stale := status == http.StatusUnauthorized && s.login.forget(); !stale && !s.retryOn.has(status) {
				return !ofAccess(status), err
			}
		}
		if failures >= s.retries {
			return false, fmt.Errorf("sent %d times: %w", failures+1, err)
		}
		s.t.Retrying(err)
		s.t.Event("retrying a request", "error", err, "try", failures+2)
		if err := retry.Sleep(ctx, max(pauses.Next(), min(wait, longest))); err != nil {
			return false, err
		}
	}
}

// ofAccess reports whether a status is about the login or its rights. All records would get it, so errors.tolerance must not skip them.
func ofAccess(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusProxyAuthRequired
}

// request sends a request once. wait is the Retry-After of the response.
func (s *sink) request(ctx context.Context, b *batch) (status int, wait time.Duration, err error) {
	r, err := http.NewRequestWithContext(ctx, b.method, b.url, bytes.NewReader(b.body))
	if err != nil {
		return 0, 0, err
	}
	r.Header = s.header.Clone()
	if err := s.login.sign(ctx, r); err != nil {
		return 0, 0, redact.Error(err)
	}
	response, err := s.client.Do(r)
	if err != nil {
		return 0, 0, redact.Error(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 1<<20)) // so that the connection is used again
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	return response.StatusCode, time.Duration(max(0, min(seconds, 3600))) * time.Second, nil
}
