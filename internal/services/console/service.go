package console

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	connectapi "github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// maxService is the maximum size in bytes of a service's response.
const maxService = 64 << 20

// service is an HTTP API that answers in JSON: the schema registry, or a Connect worker.
type service struct {
	what string // its name in messages
	// away is the error code to report when the service is unreachable.
	away           fault
	base           *url.URL
	client         *http.Client
	user, password string
	others         []*service // more addresses of the same service
	// answered is the index of the address that has answered last. Without it, each request would first wait for an address that hangs.
	answered atomic.Int32

	// administering is the permission that lets a Kafka principal do everything in the service. It is nil until the service has responded.
	administering atomic.Pointer[tenancy.Permission]
}

// openService makes a client of a service, whose URL may be a comma-separated list.
func openService(what string, away fault, s Service) (*service, error) {
	var all []*service
	for _, address := range splitURLs(s.URL) {
		s.URL = address
		o, err := openAddress(what, away, s)
		if err != nil {
			return nil, err
		}
		s.Client = o.client
		all = append(all, o)
	}
	all[0].others = all[1:]
	return all[0], nil
}

// splitURLs splits a list at each comma that a scheme follows. Any other comma may be part of a password.
func splitURLs(list string) (urls []string) {
	for part := range strings.SplitSeq(list, ",") {
		if len(urls) == 0 || strings.Contains(part, "://") {
			urls = append(urls, strings.TrimSpace(part))
		} else {
			urls[len(urls)-1] += "," + part
		}
	}
	return urls
}

func openAddress(what string, away fault, s Service) (*service, error) {
	u, err := url.Parse(strings.TrimSuffix(s.URL, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("the address of %s is %q; it is a URL such as http://127.0.0.1:8081", what,
			redact.Setting("url", s.URL, ""))
	}
	o := &service{what: what, away: away, base: u, client: s.Client, user: s.User, password: s.Password}
	if u.User != nil {
		o.user = u.User.Username()
		o.password, _ = u.User.Password()
		u.User = nil
	}
	if o.client == nil {
		o.client = &http.Client{Transport: http.DefaultTransport.(*http.Transport).Clone()}
	}
	return o, nil
}

func (s *service) close() { s.client.CloseIdleConnections() }

// pathOf joins the parts of a path, which may have any characters.
func pathOf(parts ...string) string {
	var b strings.Builder
	for _, part := range parts {
		b.WriteString("/" + url.PathEscape(part))
	}
	return b.String()
}

// anonymousKey marks the context of a call for an anonymous caller on another machine. A worker next to the console would take that caller
// for a local one, and open its files.
type anonymousKey struct{}

// warningsResponse takes the warnings of an answer in place of its body.
type warningsResponse struct {
	Warnings []string `json:"warnings,omitempty"`
}

// call sends a request, whose path may have a query, and reads the answer. Either may be nil. It tries the addresses in turn, beginning
// with the one that has answered last. A change goes to the next address only if no connection was made, because a repeated replay or
// skip would act twice.
func (s *service) call(ctx context.Context, method, path string, in, out any) (err error) {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	addresses, first := append([]*service{s}, s.others...), int(s.answered.Load())
	for tried := range addresses {
		at := (first + tried) % len(addresses)
		attempt, cancel := ctx, func() {}
		// An address that hangs leaves half of the time to the others. With equal shares, each added address would shorten the limit of a slow service.
		if deadline, bounded := ctx.Deadline(); bounded && method == http.MethodGet && tried < len(addresses)-1 {
			attempt, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		}
		err = addresses[at].callAddress(attempt, method, path, in, out)
		cancel()
		p, failed := errors.AsType[*problem](err)
		switch {
		case err == nil:
			s.administering.Store(addresses[at].administering.Load())
			fallthrough
		case failed && p.Code != s.away.code && p.Code != errTimeout.code:
			s.answered.Store(int32(at))
			return err
		case !failed, ctx.Err() != nil, connected.Load() && method != http.MethodGet:
			return err
		}
	}
	return err
}

func (s *service) callAddress(ctx context.Context, method, path string, in, out any) error {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		body = bytes.NewReader(b)
	}
	request, err := http.NewRequestWithContext(ctx, method, s.base.String()+path, body)
	if err != nil {
		return err
	}
	if in != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	request.Header.Set("Accept", "application/json")
	if ctx.Value(anonymousKey{}) != nil {
		request.Header.Set(httpserver.AnonymousHeader, "true")
	}
	if s.user != "" {
		request.SetBasicAuth(s.user, s.password)
	}
	response, err := s.client.Do(request)
	if err != nil {
		return s.unreachable(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxService+1))
	if err != nil {
		return s.unreachable(err)
	}
	if len(text) > maxService {
		return s.away.with("The answer of %s is too long.", s.what)
	}
	if response.StatusCode >= 300 {
		return s.refused(response.StatusCode, text)
	}
	s.administering.Store(new(tenancy.Administering(response.Header)))
	if w, is := out.(*warningsResponse); is {
		w.Warnings = connectapi.Warnings(response.Header)
		return nil
	}
	if out == nil || len(text) == 0 {
		return nil
	}
	if err := json.Unmarshal(text, out); err != nil {
		return s.away.with("What answers at %s is not %s: %v.", s.base.Host, s.what, err)
	}
	return nil
}

// unreachable returns the error of a request without an answer.
func (s *service) unreachable(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return errTimeout.with("No answer in time from %[2]s at %[1]s.", s.base.Host, s.what)
	case errors.Is(err, syscall.ECONNREFUSED):
		return s.away.with("No connection to %[2]s at %[1]s: the connection was refused.", s.base.Host, s.what)
	}
	return s.away.with("No connection to %[2]s at %[1]s: %[3]v.", s.base.Host, s.what, err)
}

// refused turns an error of the service into one of ours. Its complaints about a login are about the console's.
func (s *service) refused(status int, text []byte) error {
	var body struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}
	if json.Unmarshal(text, &body) != nil || body.Message == "" {
		body.Message = fmt.Sprintf("The answer of %s is %d %s.", s.what, status, http.StatusText(status))
	}
	p := &problem{status, fmt.Sprintf("%s_%d", strings.TrimSuffix(s.away.code, "_UNREACHABLE"), max(body.Code, status)), body.Message}
	switch {
	case status == http.StatusUnauthorized:
		p.status, p.Message = http.StatusBadGateway, fmt.Sprintf("The console cannot log in to %s: %s", s.what, body.Message)
	case status == http.StatusUnprocessableEntity:
		p.status = http.StatusBadRequest
	case status >= http.StatusInternalServerError, status < http.StatusBadRequest:
		p.status = http.StatusBadGateway
	}
	return p
}

// forbidden reports whether a service answered that the caller lacks a permission.
func forbidden(err error) bool {
	p, refused := errors.AsType[*problem](err)
	return refused && p.status == http.StatusForbidden
}

// missing reports whether a service answered that it does not have what it was asked for.
func missing(err error) bool {
	p, refused := errors.AsType[*problem](err)
	return refused && p.status == http.StatusNotFound
}
