package httpserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"runtime"
	"strconv"

	"github.com/millrace-io/millrace/internal/system/work"
)

// Memory is the budget that the request bodies and responses of HTTP servers share.
type Memory struct{ *work.Pool }

// NewMemory returns a limit of maxBytes bytes. It also charges each request to from, unless from is nil.
func NewMemory(maxBytes int64, from work.Budget) *Memory {
	return &Memory{work.NewPool(maxBytes, from)}
}

// ErrMemory is the error of a body for which there is no memory now.
var ErrMemory = errors.New("no memory is left for requests; try again soon")

// copies is how many times a body is in memory: as its text, and as what a handler makes of it.
const copies = 2

// Body is a request body whose bytes are charged to a Memory until Release is called.
type Body struct {
	io.Reader
	memory *Memory
	mine   int64
}

// Body counts what is read from now on.
func (m *Memory) Body(from io.Reader) *Body { return &Body{Reader: from, memory: m} }

func (b *Body) Read(into []byte) (int, error) {
	n, err := b.Reader.Read(into)
	if n == 0 {
		return n, err
	}
	if !b.memory.TryAcquire(copies * int64(n)) {
		return 0, ErrMemory
	}
	b.mine += copies * int64(n)
	return n, err
}

// Release gives back the memory of what was read so far.
func (b *Body) Release() {
	if under, ok := b.Reader.(interface{ Release() }); ok {
		under.Release()
	}
	b.memory.Release(b.mine)
	b.mine = 0
}

// encoders is a semaphore that limits how many responses are encoded at a time, because a response's memory is not charged until it is complete.
var encoders = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))

// Encode writes an answer as JSON, with no escapes for HTML and no line feed.
func Encode(v any) ([]byte, error) {
	encoders <- struct{}{}
	defer func() { <-encoders }()
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// WriteJSON encodes an answer and sends it with its length, by which the server counts its memory. The caller sets the media type.
func WriteJSON(w http.ResponseWriter, status int, v any) error {
	text, err := Encode(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	w.Write(text)
	return nil
}
