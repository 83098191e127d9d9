package server

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestADirectoryOfTheReleasedBuildGoesOn opens what the first release left behind when it was killed: a snapshot of the metadata,
// the log behind it, and three records of topic t1.
func TestADirectoryOfTheReleasedBuildGoesOn(t *testing.T) {
	disk := vfs.NewMem()
	unpack(t, disk, "testdata/released.tar.gz", "/a")
	want := []string{"t1 cge9vHcOQC6H4CTKtIPeZg", "t2 CwP_ZiHgQ-azyd8nyhipSg", "t4 1wqNYGvPSbCysVVh_L0ovg"}
	for start := range 3 {
		s := started(t, on(t, disk, "log.dirs", "/a"))
		image := s.node.loader.Image()
		var topics []string
		for topic := range image.Topics() {
			topics = append(topics, fmt.Sprintf("%s %s", topic.Name, topic.ID))
		}
		slices.Sort(topics)
		if !slices.Equal(topics, want) {
			t.Fatalf("start %d: topics %q, want %q", start, topics, want)
		}
		if got := image.Config(kafka.ResourceTopic, "t2"); len(got) != 1 || got["retention.ms"] != "86400000" {
			t.Errorf("start %d: the configs of t2 are %v", start, got)
		}
		if mode, set := image.Config(kafka.ResourceBroker, "")["balance.mode"]; set {
			t.Errorf("start %d: an upgrade has set balance.mode=%s", start, mode)
		}
		if s.ClusterID() != "zEHNZq8rSvqzW20EkiZ6aQ" {
			t.Errorf("start %d: the cluster is %s", start, s.ClusterID())
		}
		client := clientOf(t, s)
		client.AddConsumePartitions(map[string]map[int32]kgo.Offset{"t1": {0: kgo.NewOffset().AtStart()}})
		var values string
		for len(values) < 3+start {
			fetches := client.PollFetches(t.Context())
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				values += string(r.Value)
			}
		}
		if values != "12345"[:3+start] {
			t.Errorf("start %d: t1 has %q", start, values)
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t1", Value: []byte(fmt.Sprint(4 + start))}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		b := (&bench{node: s, disk: disk, client: client}).on(t)
		name := fmt.Sprintf("u%d", start)
		if err := b.tryTopic(name, 1); err != nil {
			t.Fatal(err)
		}
		want = append(want, fmt.Sprintf("%s %s", name, s.node.loader.Image().Topic(name).ID))
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// The first release with links stored no generations. In the archive are a paused copy and a promoted one, which has its
// opened record at offset 2.
func TestReleasedCopiesKeepTheirRecords(t *testing.T) {
	disk := vfs.NewMem()
	unpack(t, disk, "testdata/released/linked.tar.gz", "/a")
	for start := range 2 {
		s := started(t, on(t, disk, "log.dirs", "/a", "log.retention.ms", "-1")) // the records of the archive grow old
		for topic, want := range map[string]string{"running": "12", "promoted": "1234"[:3+start]} {
			if image := s.node.loader.Image(); image.Topic(topic).Linked() != (topic == "running") {
				t.Errorf("%s has the partition %+v", topic, image.Topic(topic).Partitions[0])
			}
			reader, values := newClient(t, s, kgo.ConsumeTopics(topic), kgo.KeepControlRecords()), ""
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			for len(values) < len(want) && ctx.Err() == nil {
				reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					if values += string(r.Value); r.Attrs.IsControl() {
						t.Errorf("a consumer of %s gets a control record at offset %d", topic, r.Offset)
					}
				})
			}
			cancel()
			if reader.Close(); values != want {
				t.Errorf("%s has %q, want %q", topic, values, want)
			}
		}
		r := &kgo.Record{Topic: "promoted", Key: fmt.Append(nil, "new", start), Value: fmt.Append(nil, 4+start)}
		if err := newClient(t, s).ProduceSync(t.Context(), r).FirstErr(); err != nil || r.Offset != int64(4+start) || r.ProducerID < 1<<40 {
			t.Errorf("start %d: the producer %d writes to the promoted topic at offset %d: %v", start, r.ProducerID, r.Offset, err)
		}
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// The first release with links wrote both archives. Its copy had the records 1 and 2 when it was killed, and the source got 3
// afterwards. The link has the address 127.0.0.1:1, which the test replaces.
func TestARunningLinkOfTheReleasedBuildGoesOn(t *testing.T) {
	open := func(archive string) *instance {
		disk := vfs.NewMem()
		unpack(t, disk, "testdata/released/"+archive, "/a")
		return started(t, on(t, disk, "log.dirs", "/a", "log.retention.ms", "-1"))
	}
	source, here := open("running-source.tar.gz"), open("running-copy.tar.gz")
	reader := newClient(t, here, kgo.ConsumeTopics("running"))
	reads := func(want string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		got := ""
		for len(got) < len(want) {
			if ctx.Err() != nil {
				testrun.TimedOut(t, "the copy has %q of %q", got, want)
			}
			reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got += fmt.Sprintf("%d:%s ", r.Offset, r.Value) })
		}
		if got != want {
			t.Fatalf("the copy has %q, want %q", got, want)
		}
	}
	reads("0:1 1:2 ")
	address := kafka.LinkServers + "=" + source.Addr("PLAINTEXT").String()
	if err := setLinkKeys(t, newClient(t, here), kafka.ResourceLink, "eu", address); err != nil {
		t.Fatal(err)
	}
	reads("2:3 ")
	if err := newClient(t, source).ProduceSync(t.Context(), &kgo.Record{Topic: "running", Value: []byte("4")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reads("3:4 ")
}

// unpack puts the files of an archive into a directory of a disk.
func unpack(t *testing.T, disk vfs.FS, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for files := tar.NewReader(zipped); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		name := path.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = disk.MkdirAll(name, 0o755)
		} else {
			var b []byte
			if b, err = io.ReadAll(files); err == nil {
				err = vfs.WriteFile(disk, name, b)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
