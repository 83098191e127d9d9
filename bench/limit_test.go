package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/conformance/process"
)

// The fsync limit is a server that does only what any broker must do to acknowledge a record after fsync. It checks each batch's
// checksum, appends it to its partition's file, and acknowledges it after one synchronous write to a preallocated journal, which the
// waiting requests share. It has no indexes, producer state or recovery, and never fsyncs a partition's file, so no real broker can
// be as cheap. It serves one topic to Kafka's producer tool, and exits at the first error.

const (
	limitJournalBytes = 64 << 20
	// limitGroupBytes is more than the five requests that a producer has in flight.
	limitGroupBytes = 8 << 20
	// limitRetention is about as long as the brokers of the benchmark keep a rolled segment.
	limitRetention = 2 * time.Second
	limitBlock     = 4096
)

// limitVersions are the newest versions of the served requests. Only ApiVersions has tagged fields.
var limitVersions = map[kmsg.Key]int16{kmsg.Produce: 8, kmsg.Metadata: 8, kmsg.InitProducerID: 1, kmsg.ApiVersions: 4}

// startLimit starts the fsync limit on the volume and the cores of a broker, and pauses it.
func startLimit(b *testing.B, beside *contender) *contender {
	c := &contender{devices: beside.devices}
	c.name = fsyncLimit
	c.brokerCore, c.clientCore = beside.brokerCore, beside.clientCore
	c.addr = process.FreeAddr(b)
	dir, err := os.MkdirTemp(filepath.Dir(beside.dirs[0]), fsyncLimit)
	check(b, err)
	c.dirs = []string{dir}
	command := pinned(c.brokerCore, self(b, fsyncLimit, c.addr, dir).Args)
	// Spare threads let the server read requests while one thread waits for the disk.
	cmd := exec.Command("env", append([]string{asProgram + "=yes", "GOMAXPROCS=8"}, command...)...)
	c.nodes = []*process.Process{process.Start(b, titles[fsyncLimit], cmd)}
	c.nodes[0].AwaitPort(b, c.addr, time.Minute)
	c.pause(b)
	return c
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type limitServer struct {
	addr    netip.AddrPort
	journal *limitJournal
	mu      sync.Mutex // guards logs
	logs    []limitLog
}

func serveLimit(addr, dir string) {
	s := &limitServer{addr: netip.MustParseAddrPort(addr), journal: newLimitJournal(dir)}
	for range eightPartitions.partitions {
		s.logs = append(s.logs, limitLog{dir: dir})
	}
	listener, err := net.Listen("tcp", addr)
	exitOn(err)
	for {
		conn, err := listener.Accept()
		exitOn(err)
		go s.serve(conn)
	}
}

// limitResponse may be sent once durable is closed, or at once if that is nil.
type limitResponse struct {
	frame   []byte
	durable <-chan struct{}
}

// serve keeps reading requests while earlier ones wait for the journal.
func (s *limitServer) serve(conn net.Conn) {
	responses := make(chan limitResponse, 16)
	defer close(responses)
	go func() {
		defer conn.Close()
		for r := range responses {
			if r.durable != nil {
				<-r.durable
			}
			conn.Write(r.frame) // a lost connection also ends the reads
		}
	}()
	in := bufio.NewReader(conn)
	var frame []byte
	for {
		var size int32
		if binary.Read(in, binary.BigEndian, &size) != nil {
			return
		}
		frame = slices.Grow(frame[:0], int(size))[:size]
		if _, err := io.ReadFull(in, frame); err != nil {
			return
		}
		responses <- s.handle(frame)
	}
}

func (s *limitServer) handle(frame []byte) (r limitResponse) {
	header := kbin.Reader{Src: frame}
	request := kmsg.RequestForKey(header.Int16())
	request.SetVersion(header.Int16())
	correlationID := header.Int32()
	header.NullableString()
	if !request.IsFlexible() {
		exitOn(request.ReadFrom(header.Src))
	}
	response := request.ResponseKind()
	switch response := response.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range limitVersions {
			response.ApiKeys = append(response.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MaxVersion: version})
		}
	case *kmsg.InitProducerIDResponse:
		response.ProducerID = 1
	case *kmsg.MetadataResponse:
		s.describe(response)
	case *kmsg.ProduceResponse:
		r.durable = s.journal.add(frame)
		s.produce(request.(*kmsg.ProduceRequest), response)
	}
	body := response.AppendTo(kbin.AppendInt32(nil, correlationID))
	r.frame = kbin.AppendBytes(nil, body)
	return r
}

func (s *limitServer) describe(response *kmsg.MetadataResponse) {
	response.Brokers = []kmsg.MetadataResponseBroker{{Host: s.addr.Addr().String(), Port: int32(s.addr.Port())}}
	topic := kmsg.MetadataResponseTopic{Topic: new(fsyncLimit)}
	for p := range eightPartitions.partitions {
		topic.Partitions = append(topic.Partitions, kmsg.MetadataResponseTopicPartition{Partition: p, Replicas: []int32{0}, ISR: []int32{0}})
	}
	response.Topics = []kmsg.MetadataResponseTopic{topic}
}

func (s *limitServer) produce(request *kmsg.ProduceRequest, response *kmsg.ProduceResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range request.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			offset := s.logs[p.Partition].append(p.Records)
			appended := kmsg.ProduceResponseTopicPartition{Partition: p.Partition, BaseOffset: offset, LogAppendTime: -1}
			topic.Partitions = append(topic.Partitions, appended)
		}
		response.Topics = append(response.Topics, topic)
	}
}

// limitLog is one partition. It leaves the writeback of its segments to the kernel.
type limitLog struct {
	dir       string
	segment   *os.File
	size      int
	endOffset int64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// append returns the base offset of the batch.
func (l *limitLog) append(data []byte) int64 {
	const checksumEnd = 21
	var batch kmsg.RecordBatch
	exitOn(batch.ReadFrom(data))
	if crc32.Checksum(data[checksumEnd:], castagnoli) != uint32(batch.CRC) {
		exitOn(errors.New("a batch has a wrong checksum"))
	}
	if l.segment == nil || l.size+len(data) > eightPartitions.segmentBytes {
		l.roll()
	}
	_, err := l.segment.Write(data)
	exitOn(err)
	l.size += len(data)
	l.endOffset += int64(batch.NumRecords)
	return l.endOffset - int64(batch.NumRecords)
}

func (l *limitLog) roll() {
	if rolled := l.segment; rolled != nil {
		exitOn(rolled.Close())
		time.AfterFunc(limitRetention, func() { exitOn(os.Remove(rolled.Name())) })
	}
	var err error
	l.segment, err = os.CreateTemp(l.dir, fmt.Sprint(l.endOffset, "-*.log"))
	exitOn(err)
	l.size = 0
}

// limitJournal is group commit with one write at a time.
type limitJournal struct {
	mu sync.Mutex
	// next has the requests of the next write, which closes durable. due has a token while next is not empty.
	next    []byte
	durable chan struct{}
	due     chan struct{}
}

func pageAligned() []byte {
	buffer, err := unix.Mmap(-1, 0, limitGroupBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	exitOn(err)
	return buffer
}

func newLimitJournal(dir string) *limitJournal {
	file, err := os.OpenFile(filepath.Join(dir, "journal"), os.O_WRONLY|os.O_CREATE|unix.O_DIRECT|unix.O_DSYNC, 0o644)
	exitOn(err)
	zeros := pageAligned()
	for range limitJournalBytes/limitGroupBytes + 1 {
		_, err := file.Write(zeros)
		exitOn(err)
	}
	j := &limitJournal{next: zeros[:0], due: make(chan struct{}, 1)}
	go j.commit(file)
	return j
}

func (j *limitJournal) add(request []byte) (durable <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.next) == 0 {
		j.durable = make(chan struct{})
		j.due <- struct{}{}
	}
	j.next = append(j.next, request...)
	return j.durable
}

func (j *limitJournal) commit(file *os.File) {
	group, position := pageAligned(), int64(0)
	for range j.due {
		j.mu.Lock()
		group, j.next = j.next, group[:0]
		durable := j.durable
		j.mu.Unlock()
		written, err := file.WriteAt(group[:(len(group)+limitBlock-1)/limitBlock*limitBlock], position)
		exitOn(err)
		close(durable)
		if position += int64(written); position > limitJournalBytes {
			position = 0
		}
	}
}
