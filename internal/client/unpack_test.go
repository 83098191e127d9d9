package client

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/unpack"
)

func TestTheBoundOfABatchIsAProperty(t *testing.T) {
	options, err := Properties{"fetch.batch.unpacked.max.bytes": "1000000"}.Options()
	if err != nil {
		t.Fatal(err)
	}
	c, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if limit := unpack.LimitOf(c); limit != 1_000_000 {
		t.Errorf("a batch may have %d bytes", limit)
	}
	for _, value := range []string{"0", "much", "2147483648"} {
		if _, err := (Properties{"fetch.batch.unpacked.max.bytes": value}).Options(); err == nil || !strings.Contains(err.Error(), value) {
			t.Errorf("%s is taken: %v", value, err)
		}
	}
}
