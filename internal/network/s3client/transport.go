package s3client

import (
	"bytes"
	"context"
	"encoding/xml"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/millrace-io/millrace/internal/system/redact"
)

// stall is how long a request may go without a byte in either direction.
const stall = 30 * time.Second

func newTransport(proxy *url.URL) *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	dialer := &net.Dialer{Timeout: 10 * time.Second}
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &watched{c}, nil
	}
	if proxy != nil {
		t.Proxy = http.ProxyURL(proxy)
	}
	t.MaxIdleConnsPerHost = 64  // a restore reads this many objects at once
	t.DisableCompression = true // objects are returned as they are stored
	return t
}

// watched is a connection that fails after stall. A write extends the deadline of reads too, because the transport already waits for
// the response while it sends a large body.
type watched struct{ net.Conn }

func (w *watched) Read(p []byte) (int, error) {
	w.SetDeadline(time.Now().Add(stall))
	return w.Conn.Read(p)
}

func (w *watched) Write(p []byte) (int, error) {
	w.SetDeadline(time.Now().Add(stall))
	return w.Conn.Write(p)
}

// pinned sends requests to the configured host. minio-go replaces a host of Amazon with one from its own table: the dual-stack host, or
// that of us-east-1 for a region that it does not know. VPC endpoints and firewalls do not let those pass.
type pinned struct {
	next         http.RoundTripper
	host, region string
	keys         *credentials.Credentials
}

func (p *pinned) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == p.host {
		return p.next.RoundTrip(r)
	}
	key, err := p.keys.GetWithContext(nil) // cached: the library has just signed with it
	if err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, err
	}
	r = r.Clone(r.Context())
	r.URL.Host, r.Host = p.host, p.host
	return p.next.RoundTrip(signer.SignV4(*r, key.AccessKeyID, key.SecretAccessKey, key.SessionToken, p.region)) // the signature covers the host
}

// maxError is how much of a refusal is read.
const maxError = 1 << 20

// redactingTransport removes the session token from a refusal that repeats it. The token of a role is in no configuration, so the callers cannot
// hide it, and the library cuts a long answer, which may leave a part of the token.
type redactingTransport struct{ next http.RoundTripper }

func (h redactingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	token := r.Header.Get("X-Amz-Security-Token")
	response, err := h.next.RoundTrip(r)
	if err != nil || token == "" {
		return response, err
	}
	// S3 sends the status 200 before it completes an upload or a copy, and an error may follow. The answer to a GET is an object.
	refused := response.StatusCode >= http.StatusMultipleChoices
	if !refused && r.Method != http.MethodPost && r.Header.Get("X-Amz-Copy-Source") == "" {
		return response, nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxError))
	if err == nil && !refused && isResult(body) {
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(body), response.Body), response.Body}
		return response, nil
	}
	response.Body.Close()
	if err != nil {
		return nil, err
	}
	var known []redact.Secret
	for _, form := range redact.Forms(token) {
		known = append(known, redact.Secret{Value: form, Shown: redact.Hidden})
	}
	for _, values := range response.Header { // MinIO has its message in a header too
		for i, value := range values {
			values[i] = redact.Replace(value, known)
		}
	}
	text := redact.Replace(string(body), known)
	response.Body, response.ContentLength = io.NopCloser(strings.NewReader(text)), int64(len(text))
	return response, nil
}

// isResult reports whether a body begins as XML that is not an error. Such a body must stay as it is, since it has ids.
func isResult(body []byte) bool {
	for decoder := xml.NewDecoder(bytes.NewReader(body)); ; {
		token, err := decoder.Token()
		if root, is := token.(xml.StartElement); is || err != nil {
			return is && root.Name.Local != "Error"
		}
	}
}
