package convert

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/serde"
)

// responseCopies is the number of copies of a registry's response that are in memory while it is read and decoded.
const responseCopies = 4

// responseMemory is the pool for the registry responses that all converters are reading. It is separate from the memory of records, because
// records wait for these responses.
var responseMemory = work.NewPool(32<<20, nil)

// chargeResponses makes a registry's client charge what it reads.
func chargeResponses(r *serde.Registry) {
	client := r.Client().OptValue(sr.HTTPClient).(*http.Client)
	client.Transport = chargedTransport{client.Transport}
}

type chargedTransport struct{ http.RoundTripper }

func (t chargedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err == nil {
		response.Body = newChargedBody(request.Context(), response.Body)
	}
	return response, err
}

type chargedBody struct {
	io.ReadCloser
	account work.Account
}

func newChargedBody(ctx context.Context, body io.ReadCloser) *chargedBody {
	return &chargedBody{body, work.Account{Bytes: footprint.RecordBytes, Pool: responseMemory, Free: footprint.FreeBytes, Context: ctx}}
}

func (b *chargedBody) Read(into []byte) (int, error) {
	n, err := b.ReadCloser.Read(into)
	if !b.account.Take(responseCopies * n) {
		return 0, fmt.Errorf("the answer of the registry costs too much: %w", b.account.Err())
	}
	return n, err
}

func (b *chargedBody) Close() error {
	b.account.Reset()
	return b.ReadCloser.Close()
}

// schemaKeepers counts the converters that keep schemas of a registry. A converter has no Close, so it counts until it is collected.
var schemaKeepers atomic.Int64

// cacheShare returns the maximum memory for the schemas of this converter. In a process that also runs a broker, all converters together
// get the size of the Pipelines memory pool.
func (r *registered[T]) cacheShare() int64 {
	pool := work.Process().Pipelines
	if pool == nil {
		return cacheBytes
	}
	r.counted.Do(func() {
		schemaKeepers.Add(1)
		runtime.AddCleanup(r, func(count *atomic.Int64) { count.Add(-1) }, &schemaKeepers)
	})
	return min(max(pool.Size()/schemaKeepers.Load(), footprint.FreeBytes), cacheBytes)
}
