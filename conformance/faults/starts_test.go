package faults_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	segmentio "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/clients"
)

// The topic of the short-lived consumers has the records below startsEnd, and each of their groups has committed startsFrom.
const (
	startsFrom = 5
	startsEnd  = 10
)

// start is the life of one consumer, as the drivers of package clients report it.
type start struct {
	kind, group string
	done        chan struct{}

	mu     sync.Mutex
	next   int64    // the offset that it must read next
	errors []string // that a program would see
	wrong  []string // offsets
}

// tell takes a line of a driver, without the group.
func (s *start) tell(verb, rest string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := map[string]int64{"committed": startsFrom, "end": startsEnd, "read": s.next}
	switch offset, _ := strconv.ParseInt(rest, 10, 64); verb {
	case "done":
		close(s.done)
	case "error":
		s.errors = append(s.errors, rest)
	default:
		if offset != want[verb] {
			s.wrong = append(s.wrong, fmt.Sprintf("%s %s, want %d", verb, rest, want[verb]))
		}
		if verb == "read" {
			s.next = offset + 1
		}
	}
}

func (s *start) offset(verb string, offset int64) { s.tell(verb, fmt.Sprint(offset)) }

// failed reports an error, and whether there is one.
func (s *start) failed(err error) bool {
	if err != nil {
		s.tell("error", err.Error())
	}
	return err != nil
}

// starter starts consumers of one library under one group protocol.
type starter struct {
	kind  string
	start func(*start)
}

// starters returns one for each library and group protocol. Their consumers end with the test.
func starters(t *testing.T, addr string) (all []starter) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	inProcess := func(consume func(*start)) func(*start) {
		return func(s *start) {
			running.Go(func() {
				consume(s)
				s.tell("done", "")
			})
		}
	}
	librdkafka, java := startDriver(t, "confluent-kafka", addr), startDriver(t, "java", addr)
	for _, protocol := range []string{"classic", "consumer"} {
		all = append(all,
			starter{"librdkafka, " + protocol, func(s *start) { librdkafka(s, protocol) }},
			starter{"Java, " + protocol, func(s *start) { java(s, protocol) }},
			starter{"franz-go, " + protocol, inProcess(func(s *start) { consumeWithFranz(t.Context(), s, addr, protocol) })})
	}
	return append(all, starter{"kafka-go, classic", inProcess(func(s *start) { consumeWithSegmentio(t.Context(), s, addr) })})
}

// startDriver runs a driver, and returns what starts a consumer in it.
func startDriver(t *testing.T, client, addr string) func(s *start, protocol string) {
	line := clients.Command(t, client, "starts", addr, topic, fmt.Sprint(startsEnd))
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	byGroup := map[string]*start{}
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			group, rest, _ := strings.Cut(lines.Text(), " ")
			mu.Lock()
			s := byGroup[group]
			mu.Unlock()
			if s == nil {
				t.Errorf("the driver of %s says %q", client, lines.Text())
				continue
			}
			verb, rest, _ := strings.Cut(rest, " ")
			s.tell(verb, rest)
		}
	})
	t.Cleanup(func() {
		cmd.Process.Kill()
		reading.Wait()
		cmd.Wait()
	})
	return func(s *start, protocol string) {
		mu.Lock()
		byGroup[s.group] = s
		mu.Unlock()
		if _, err := fmt.Fprintln(in, s.group, protocol); err != nil {
			t.Errorf("the driver of %s is gone: %v", client, err)
		}
	}
}

func consumeWithFranz(ctx context.Context, s *start, addr, protocol string) {
	options := []kgo.Opt{kgo.SeedBrokers(addr), kgo.ConsumerGroup(s.group), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(100 * time.Millisecond), kgo.ConsumeTopics(topic)}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	client, err := kgo.NewClient(options...)
	if s.failed(err) {
		return
	}
	defer client.Close()
	if offsets, err := kadm.NewClient(client).FetchOffsets(ctx, s.group); !s.failed(errors.Join(err, offsets.Error())) {
		s.offset("committed", offsets[topic][0].At)
	}
	if ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic); !s.failed(errors.Join(err, ends.Error())) {
		s.offset("end", ends[topic][0].Offset)
	}
	for next := int64(0); next < startsEnd && ctx.Err() == nil; {
		fetches := client.PollFetches(ctx)
		s.failed(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			s.offset("read", r.Offset)
			next = r.Offset + 1
		})
	}
	s.failed(client.CommitUncommittedOffsets(ctx))
}

// consumeWithSegmentio has no look-ups of its own: a Reader makes both before it reads.
func consumeWithSegmentio(ctx context.Context, s *start, addr string) {
	r := segmentio.NewReader(segmentio.ReaderConfig{Brokers: []string{addr}, GroupID: s.group, Topic: topic,
		StartOffset: segmentio.FirstOffset, MaxWait: 500 * time.Millisecond, JoinGroupBackoff: 200 * time.Millisecond})
	defer r.Close()
	for ctx.Err() == nil {
		m, err := r.FetchMessage(ctx)
		if s.failed(err) {
			continue
		}
		if s.offset("read", m.Offset); m.Offset == startsEnd-1 {
			s.failed(r.CommitMessages(ctx, m))
			return
		}
	}
}
