package elastic

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/ssl"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

// client sends requests to the nodes in turn.
type client struct {
	http       *http.Client // for documents
	slowClient *http.Client // for creating indices, which is slow on a busy cluster
	nodes      []string
	next       atomic.Uint32
	user, pass string
	apiKey     string // encoded
	compress   bool
	task       *connect.TaskContext // reserves memory for the responses; nil outside a task
}

func newClient(c connect.Config) (*client, error) {
	secure, err := newTLS(c)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		DialContext: (&net.Dialer{Timeout: connectTime.Get(c)}).DialContext, TLSHandshakeTimeout: connectTime.Get(c),
		ResponseHeaderTimeout: readTime.Get(c), IdleConnTimeout: idleTime.Get(c), MaxIdleConnsPerHost: inFlight.Get(c), Proxy: nil, ForceAttemptHTTP2: true,
	}
	if host := proxyHost.Get(c); host != "" {
		proxy := &url.URL{Scheme: "http", Host: net.JoinHostPort(host, strconv.Itoa(proxyPort.Get(c)))}
		if user := proxyUser.Get(c); user != "" {
			proxy.User = url.UserPassword(user, string(proxyPass.Get(c)))
		}
		transport.Proxy = http.ProxyURL(proxy)
	}
	slow := transport.Clone()
	slow.ResponseHeaderTimeout = max(readTime.Get(c), time.Minute)
	all := &client{
		http: &http.Client{Transport: secure.Transport(transport)}, slowClient: &http.Client{Transport: secure.Transport(slow)},
		user: username.Get(c), pass: string(password.Get(c)), compress: compression.Get(c),
	}
	if all.apiKey = string(apiKey.Get(c)); strings.Contains(all.apiKey, ":") {
		all.apiKey = base64.StdEncoding.EncodeToString([]byte(all.apiKey))
	}
	for _, node := range addresses.Get(c) {
		all.nodes = append(all.nodes, address(node))
	}
	return all, nil
}

func newTLS(c connect.Config) (*keystore.Client, error) {
	if protocol.Get(c) != "SSL" {
		return nil, nil
	}
	return ssl.Client(c, sslPrefix)
}

// statusError is a response with a status of 300 or above.
type statusError struct {
	status int
	kind   string // the type of the error, as the cluster names it
	text   string
}

func (e *statusError) Error() string {
	if e.text == "" {
		return fmt.Sprintf("the cluster answered %d %s", e.status, http.StatusText(e.status))
	}
	return fmt.Sprintf("the cluster answered %d: %s: %s", e.status, e.kind, e.text)
}

// busy reports whether a status asks the client to retry later.
func busy(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
}

// isReadOnly reports whether a request was refused because of a block of the whole cluster, which lasts until an operator removes it.
func isReadOnly(err error) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.kind == "cluster_block_exception" && strings.Contains(e.text, "/cluster read-only")
}

// do sends a request and decodes the answer into out, if that is not nil.
func (c *client) do(ctx context.Context, method, path string, body []byte, out any) error {
	node := c.nodes[int(c.next.Add(1)-1)%len(c.nodes)]
	var reader io.Reader = bytes.NewReader(body)
	if c.compress && len(body) > 0 {
		var packed bytes.Buffer
		z := gzip.NewWriter(&packed)
		z.Write(body)
		z.Close()
		reader = &packed
	}
	request, err := http.NewRequestWithContext(ctx, method, node+path, reader)
	if err != nil {
		return err
	}
	if c.user != "" {
		request.SetBasicAuth(c.user, c.pass)
	} else if c.apiKey != "" {
		request.Header.Set("Authorization", "ApiKey "+c.apiKey)
	}
	if len(body) > 0 {
		request.Header.Set("Content-Type", "application/json")
		if path == bulkPath {
			request.Header.Set("Content-Type", "application/x-ndjson")
		}
		if c.compress {
			request.Header.Set("Content-Encoding", "gzip")
		}
	}
	sender := c.slowClient
	if path == bulkPath {
		sender = c.http
	}
	response, err := sender.Do(request)
	if unreached, ok := errors.AsType[*url.Error](err); ok { // the status of the task quotes it
		unreached.URL, _, _ = strings.Cut(unreached.URL, "?")
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	defer io.Copy(io.Discard, io.LimitReader(response.Body, 1<<20)) // so that the connection can be used again
	if response.StatusCode >= 300 {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
		return newStatusError(response.StatusCode, text)
	}
	if out == nil {
		return nil
	}
	return c.decode(ctx, response.Body, out)
}

func newStatusError(status int, text []byte) *statusError {
	var found struct {
		Error json.RawMessage `json:"error"`
	}
	e := &statusError{status: status}
	if json.Unmarshal(text, &found) == nil {
		var cause cause
		if json.Unmarshal(found.Error, &cause) == nil {
			e.kind, e.text = cause.Type, cause.String()
		} else {
			json.Unmarshal(found.Error, &e.text)
		}
	}
	if e.text == "" {
		e.text = strings.TrimSpace(string(text[:min(len(text), 300)]))
	}
	return e
}

// create creates an index if it does not exist.
func (c *client) create(ctx context.Context, index string) error {
	path := "/" + url.PathEscape(index)
	err := c.do(ctx, http.MethodHead, path, nil, nil)
	var status *statusError
	if errors.As(err, &status) && status.status == http.StatusNotFound {
		err = c.do(ctx, http.MethodPut, path, nil, nil)
		if errors.As(err, &status) && status.kind == "resource_already_exists_exception" { // another task was faster
			err = nil
		}
	}
	return err
}

// mapping returns the mapping of an index. Of an alias it takes the last index that has one, which is the newest after a rollover.
func (c *client) mapping(ctx context.Context, index string) (last fieldMapping, _ error) {
	var found map[string]struct {
		Mappings fieldMapping `json:"mappings"`
	}
	err := c.do(ctx, http.MethodGet, "/"+url.PathEscape(index)+"/_mapping", nil, &found)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if len(found[name].Mappings.Properties) > 0 {
			last = found[name].Mappings
		}
	}
	return last, err
}

// extend adds fields to the mapping of an index.
func (c *client) extend(ctx context.Context, index string, mapping map[string]any) error {
	text, err := json.Marshal(mapping)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPut, "/"+url.PathEscape(index)+"/_mapping", text, nil)
}

// cause is an error of the cluster, with what caused it.
type cause struct {
	Type   string `json:"type"`
	Reason string `json:"reason"`
	Cause  *cause `json:"caused_by"`
}

func (c *cause) String() string {
	if c.Cause == nil || c.Cause.Reason == "" {
		return c.Reason
	}
	return c.Reason + ": " + c.Cause.String()
}

// error returns the error of an item with a status. c may be nil.
func (c *cause) error(status int) error {
	if c == nil {
		return errors.New(http.StatusText(status))
	}
	return errors.New(c.Type + ": " + c.String())
}

// has reports whether the error or one of its causes is of one of these types.
func (c *cause) has(types []string) bool {
	for ; c != nil; c = c.Cause {
		for _, name := range types {
			if c.Type == name || strings.Contains(c.Reason, name) {
				return true
			}
		}
	}
	return false
}
