package load

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// consumeRaw reads the partitions with one fetch request in flight for each client and leader, and looks only at the headers of
// batches.
func consumeRaw(ctx context.Context, o options, t topic, m *meter) error {
	var clients errgroup.Group
	for i := range o.clients {
		for leader, partitions := range t.byLeader(func(p int) bool { return p%o.clients == i }) {
			clients.Go(func() error {
				conn, err := o.connect(ctx, leader)
				if err != nil {
					return ending(ctx, err)
				}
				defer conn.Close()
				pass, err := readToEnd(ctx, conn, o, t, m, partitions)
				if err == nil && o.repeat {
					err = repeat(ctx, conn, o, m, pass)
				}
				if err != nil {
					return ending(ctx, fmt.Errorf("fetch: %w", err))
				}
				return nil
			})
		}
	}
	return clients.Wait()
}

// fetched is a fetch request and what it returned.
type fetched struct {
	frame                              []byte
	responseBytes, records, batchBytes int
}

// readToEnd reads partitions at their share of the rate. With -repeat it returns the requests.
func readToEnd(ctx context.Context, conn *connection, o options, t topic, m *meter, partitions []int32) (pass []fetched, err error) {
	at := map[int32]int64{}
	for _, p := range partitions {
		at[p] = t.first[p]
		if o.follow {
			at[p] = t.end[p]
		}
	}
	rate := o.rate * float64(len(partitions)) / float64(len(t.leaders))
	for due := time.Now(); ctx.Err() == nil && len(partitions) > 0; {
		f, err := fetch(conn, o, t, m, partitions, at)
		if err != nil {
			return nil, err
		}
		if o.repeat {
			pass = append(pass, f)
		}
		if rate > 0 {
			due = due.Add(time.Duration(float64(f.records) / rate * float64(time.Second)))
			time.Sleep(time.Until(due))
		}
		partitions = append(partitions[1:], partitions[0]) // in turns, so that a full response passes over none for long
		partitions = slices.DeleteFunc(partitions, func(p int32) bool { return !o.follow && at[p] >= t.end[p] })
	}
	return pass, nil
}

// repeat sends the requests of the first pass again and again, and checks only the size of each response. A client that copied the
// responses would need more CPU time than a broker that uses sendfile.
func repeat(ctx context.Context, conn *connection, o options, m *meter, pass []fetched) error {
	for i := 0; ctx.Err() == nil; i++ {
		f, began := pass[i%len(pass)], time.Now()
		if _, err := conn.Write(f.frame); err != nil {
			return err
		}
		size, err := conn.readSize()
		if err != nil {
			return err
		}
		if size != f.responseBytes {
			return fmt.Errorf("a response has %d bytes, but had %d in the first pass", size, f.responseBytes)
		}
		if err := conn.discard(size); err != nil {
			return err
		}
		m.done(f.records, f.records*o.recordSize, f.batchBytes, time.Since(began))
	}
	return nil
}

// fetch asks for the partitions once and moves at behind the batches that came.
func fetch(conn *connection, o options, t topic, m *meter, partitions []int32, at map[int32]int64) (fetched, error) {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.SessionEpoch = t.version(r), 500, 1, int32(o.fetchMax), -1
	wanted := kmsg.NewFetchRequestTopic()
	wanted.Topic, wanted.TopicID = t.name, t.id
	for _, p := range partitions {
		wp := kmsg.NewFetchRequestTopicPartition()
		wp.Partition, wp.FetchOffset, wp.PartitionMaxBytes = p, at[p], int32(max(1<<20, o.fetchMax/8))
		wanted.Partitions = append(wanted.Partitions, wp)
	}
	r.Topics = append(r.Topics, wanted)
	frame, began := frameOf(r), time.Now()
	if _, err := conn.Write(frame); err != nil {
		return fetched{}, err
	}
	answer := kmsg.NewPtrFetchResponse()
	answer.Version = r.Version
	if err := conn.read(answer); err != nil {
		return fetched{}, err
	}
	problems := kerr.ErrorForCode(answer.ErrorCode)
	records, size := 0, 0
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			problems = errors.Join(problems, kerr.ErrorForCode(p.ErrorCode))
			for rest := p.RecordBatches; len(rest) >= 61; {
				length := 12 + int(binary.BigEndian.Uint32(rest[8:]))
				if length > len(rest) {
					break // cut at the limit of the response
				}
				at[p.Partition] = int64(binary.BigEndian.Uint64(rest)) + int64(binary.BigEndian.Uint32(rest[23:])) + 1
				records += int(binary.BigEndian.Uint32(rest[57:]))
				size += length
				rest = rest[length:]
			}
		}
	}
	m.done(records, records*o.recordSize, size, time.Since(began))
	return fetched{frame, len(conn.buffer), records, size}, problems
}
