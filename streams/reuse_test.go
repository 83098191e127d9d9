package streams

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams/codec"
)

// TestEncode: a result stays as it is while later ones are encoded, whatever its length, also if its owner appends to it.
func TestEncode(t *testing.T) {
	var e encoder
	var all [][]byte
	text := func(n int) string { return strings.Repeat(string(rune('a'+n%26)), n%300) }
	for n := range 700 {
		bytes, err := encode(&e, codec.String(), text(n))
		if bytes == nil || err != nil {
			t.Fatalf("%d bytes are %v, %v", n%300, bytes, err)
		}
		all = append(all, bytes)
	}
	for n, bytes := range all {
		if string(append(bytes, '.')) != text(n)+"." {
			t.Fatalf("result %d is %q", n, bytes)
		}
	}
}

type fetchHook struct{}

func (fetchHook) OnFetchRecordUnbuffered(*kgo.Record, bool) {}

type clientHook struct{}

func (clientHook) OnNewClient(*kgo.Client) {}

func TestMayRecycle(t *testing.T) {
	for n, option := range []kgo.Opt{kgo.WithHooks(clientHook{}), kgo.WithHooks(yieldingHook{}), kgo.WithHooks([]kgo.Hook{fetchHook{}}),
		kgo.WithPools(new(batchPool))} {
		client, err := kgo.NewClient(option)
		if err != nil {
			t.Fatal(err)
		}
		if got := mayRecycle(client); got != (n == 0) {
			t.Errorf("option %d: %v", n, got)
		}
		client.Close()
	}
}
