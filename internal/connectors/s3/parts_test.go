package s3

import (
	"testing"

	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

func TestThePartsOfARecordShareAFile(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "flush.size", "1"))
	records := connecttest.Records("a", "the array")
	for _, part := range connecttest.Records("a", "x", "y", "z") {
		records[0].Parts = append(records[0].Parts, part.Record)
	}
	k.Put(records...)
	k.Flush()
	if names, content := f.List(); len(names) != 1 || content != "\"x\"\n\"y\"\n\"z\"\n" {
		t.Errorf("the files %q have %q", names, content)
	}
}
