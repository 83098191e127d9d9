package s3

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

// identified gives the records of a sink the id of a topic, as a worker that knows no earlier topic does.
type identified struct {
	*sink
	id [16]byte
}

func (s identified) Put(ctx context.Context, records []connect.SinkRecord) error {
	for i := range records {
		records[i].Mark = records[i].Mark.WithTopic(&connect.MarkTopic{ID: s.id})
	}
	return s.sink.Put(ctx, records)
}

func TestAFileOfAnEarlierTopicIsNotReplaced(t *testing.T) {
	const plain, spare = "partition=0/t+0+0000000000.bin", "partition=0/t~02000000000000000000000000000000+0+0000000000.bin"
	for _, c := range []struct {
		name    string
		firstID byte     // 0: an earlier release has written the file
		long    bool     // the files go in parts
		heads   []int    // the statuses of the first lookups
		gets    []string // the codes with which the first downloads get the status 400
		want    []string
	}{
		{name: "another topic", firstID: 1, want: []string{plain, spare}},
		{name: "in parts", firstID: 1, long: true, want: []string{plain, spare}},
		{name: "the store is busy", firstID: 1, heads: []int{0, http.StatusServiceUnavailable}, want: []string{plain, spare}},
		{name: "the same topic", firstID: 2, want: []string{plain}},
		{name: "no id", want: []string{plain, spare}},
		{name: "a renewed token", firstID: 1, heads: []int{0, 400}, want: []string{plain, spare}},
		{name: "a renewed token, and no file", firstID: 2, heads: []int{400}, want: []string{plain}},
		{name: "an expired token", firstID: 2, heads: []int{0, 400}, gets: []string{"ExpiredToken"}, want: []string{plain}},
		{name: "another encryption", firstID: 1, heads: []int{0, 400}, gets: []string{"InvalidRequest"}, want: []string{plain, spare}},
		{name: "no right to list", firstID: 2, heads: []int{http.StatusForbidden, http.StatusForbidden}, want: []string{plain}},
		{name: "no right to look at another topic", firstID: 1, heads: slices.Repeat([]int{http.StatusForbidden}, 3), want: []string{plain, spare}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := s3mock.New(t)
			f.Fail = func(r *http.Request) (status int, code string) {
				if r.Method == http.MethodHead && len(c.heads) > 0 {
					status, c.heads = c.heads[0], c.heads[1:]
				} else if r.Method == http.MethodGet && len(c.gets) > 0 {
					status, code, c.gets = http.StatusBadRequest, c.gets[0], c.gets[1:]
				}
				return status, code
			}
			for i, id := range []byte{c.firstID, 2, 2} { // the last is a replay
				class, value := Sink, fmt.Sprint(min(i, 1))
				if c.firstID == id {
					value = "0"
				}
				class.Open = func(ctx context.Context, config connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
					task, err := open(ctx, config, t)
					if err != nil {
						return nil, err
					}
					return identified{task.(*sink), [16]byte{id}}, nil
				}
				if c.long {
					value = strings.Repeat(value, 5<<20+1)
				}
				props := settings(f, "flush.size", "1", "s3.part.size", "5242880", "format.class", formats+"bytearray.ByteArrayFormat")
				connecttest.NewSink(t, class, props).Put(connecttest.Records("t", value)...)
			}
			names, content := f.List()
			got := strings.ReplaceAll(fmt.Sprint(names), "topics/t/", "")
			if got != fmt.Sprint(c.want) || len(names) == 2 && content[0] != '0' {
				t.Errorf("the bucket has %s, beginning with %.1q", got, content)
			}
		})
	}
}
