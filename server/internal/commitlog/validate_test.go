package commitlog

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestRebuiltBatchesOfADirectoryAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testConfig(func(c *Config) { c.Recompress, c.Codec, c.MaxMessageBytes = true, record.CodecNone, 1000 })
		l, elsewhere := newTestLog(t, vfs.NewMem(), c), newTestLog(t, vfs.NewMem(), c)
		small, large := plain(t0.UnixMilli(), "x"), plain(t0.UnixMilli(), strings.Repeat("x", 2000))
		small.codec, large.codec = record.CodecSnappy, record.CodecSnappy
		a := AppendOptions{ProduceVersion: 12}
		unwritten := make([]validatedAppend, 2*codecs.Limit())
		for i := range unwritten {
			if _, err := l.Append(large.batch(), a, t0); kafka.CodeOf(err) != kafka.MessageTooLarge { // a refusal keeps no place
				t.Fatal(err)
			}
			mustDo(t, l.validate(small.batch(), &a, &c, t0, &unwritten[i]))
		}
		go l.Append(small.batch(), a, t0)
		mustAppend(t, elsewhere, small, 0, t0)
		for want := range int64(2) {
			synctest.Wait()
			if l.EndOffset() != want {
				t.Errorf("%d batches were appended after %d places became free", l.EndOffset(), want)
			}
			unwritten[want].release()
		}
	})
}

func TestALargeBatchIsRecompressed(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.Recompress, c.Codec, c.Level = true, record.CodecZstd, 1 }))
	s := plain(t0.UnixMilli(), strings.Repeat("x", 16<<20))
	s.codec = record.CodecLz4
	mustAppend(t, l, s, 0, t0)
	if got := readAll(t, l, 0); len(got) != 1 || got[0].value != s.values[0] {
		t.Error("the record has changed")
	}
}

func TestRecompressionIsWithinTheBudget(t *testing.T) {
	c := testConfig(func(c *Config) { c.Recompress, c.Codec, c.Level = true, record.CodecZstd, 1 })
	l, memory := newTestLog(t, vfs.NewMem(), c), budget.New(16<<20)
	l.handles.EnableAppendBuffering(segment.AppendBufferConfig{Budget: memory})
	for _, size := range []int{1 << 20, 33 << 20} {
		s := plain(t0.UnixMilli(), strings.Repeat("x", size))
		s.codec = record.CodecLz4
		var v validatedAppend
		err := l.validate(s.batch(), &AppendOptions{ProduceVersion: 12}, &c, t0, &v)
		waiting := memory.InUse()
		v.release()
		if err != nil || waiting == 0 || memory.InUse() != 0 {
			t.Errorf("%d bytes: %v; %d bytes are counted before the write, and %d after it", size, err, waiting, memory.InUse())
		}
	}
}
