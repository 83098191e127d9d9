package convert

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/system/work"
)

func TestAResponseOfARegistryIsBounded(t *testing.T) {
	c := withSchema(t, Avro, `{"type":"int","doc":"`+strings.Repeat("a", footprint.RecordBytes/responseCopies)+`"}`, nil)
	_, err := c.Decode("t", nil, []byte{0, 0, 0, 0, 1, 0})
	if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted || errors.Is(err, connect.ErrRetriable) || responseMemory.Used() != 0 {
		t.Errorf("%.200v; %d bytes are not returned", err, responseMemory.Used())
	}
}

func TestBesideABrokerConvertersShareTheMemoryForSchemas(t *testing.T) {
	testrun.Sequential(t)
	pools := work.Process()
	pools.Pipelines = work.NewPool(8<<20, nil)
	defer work.SetProcess(pools)()
	var all []connect.Converter
	for range 8 {
		c := withSchema(t, Avro, `{"type":"int","connect.doc":"`+strings.Repeat("a", 400_000)+`"}`, nil)
		for id := range byte(3) {
			if _, err := c.Decode("t", nil, []byte{0, 0, 0, 0, id + 1, 0}); err != nil {
				t.Fatalf("%.200v", err)
			}
		}
		all = append(all, c)
	}
	if !keepsFirst(all[0].(avroConverter).schemas) || keepsFirst(all[7].(avroConverter).schemas) {
		t.Error("only the first converter has room for three schemas")
	}
	runtime.KeepAlive(all)
}
