package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

const (
	fullDiskTopic      = "full"
	fullDiskPartitions = 9
	// fullDiskRecords are written to each partition before the disk is full, and as many afterwards. Each needs a new page of the disk.
	fullDiskRecords     = 200
	fullDiskRecordBytes = 5000
)

// BenchmarkFullDisk has another program fill the disk of one node of three, which leads a third of the partitions and follows the rest. It
// measures the longest wait of an acks=all write, and fails if an acknowledged record is lost. Both systems have their default timeouts. It
// mounts a tmpfs, so run it under `unshare --map-root-user --mount`.
func BenchmarkFullDisk(b *testing.B) {
	programs, names := map[string]program{"millrace": millraceNode, "kafka": kafkaNode}, []string{"millrace"}
	if os.Getenv("KAFKA") != "no" {
		names = append(names, "kafka")
	}
	pauses := map[string][]float64{}
	for round := range number(b, "ROUNDS", replicas) {
		for _, name := range names {
			b.Run(name, func(b *testing.B) {
				pause := pauseByFullDisk(b, name, programs[name], 1+round%replicas).Seconds()
				pauses[name] = append(pauses[name], pause)
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(pause, "s/pause")
			})
		}
	}
	for _, name := range names {
		if all := pauses[name]; len(all) > 0 {
			fmt.Printf("%s: writes resume after %.2f s (%.2f to %.2f)\n", name, middle(all), slices.Min(all), slices.Max(all))
		}
	}
	if len(pauses) == 2 {
		fmt.Printf("Millrace takes %.2f of Kafka's time.\n", middle(pauses["millrace"])/middle(pauses["kafka"]))
	}
}

func pauseByFullDisk(b *testing.B, name string, p program, victim int) time.Duration {
	base := b.TempDir()
	disk := filepath.Join(base, fmt.Sprint("data", victim))
	if err := errors.Join(os.Mkdir(disk, 0o755), syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=256m")); err != nil {
		b.Fatalf("mount a tmpfs, which needs `unshare --map-root-user --mount`: %v", err)
	}
	b.Cleanup(func() { syscall.Unmount(disk, syscall.MNT_DETACH) })
	c := system{name: name, program: p, dirs: dataDirs(base, replicas)}.start(b)
	const backoff = 100 * time.Millisecond // as in Kafka's Java client
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.addr, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(backoff), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return backoff }))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, fullDiskPartitions, replicas, nil, fullDiskTopic); err != nil {
		b.Fatal(err)
	}

	var full atomic.Bool
	var writers errgroup.Group
	var acknowledged [fullDiskPartitions]map[int64]string
	var longest [fullDiskPartitions]time.Duration
	warm := make(chan struct{}, fullDiskPartitions)
	for partition := range int32(fullDiskPartitions) {
		acknowledged[partition] = map[int64]string{}
		writers.Go(func() error {
			for n, left := 0, fullDiskRecords; left > 0; n++ {
				r := &kgo.Record{Topic: fullDiskTopic, Partition: partition, Key: fmt.Append(nil, n), Value: make([]byte, fullDiskRecordBytes)}
				began := time.Now()
				if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
					cancel()
					return err
				}
				acknowledged[partition][r.Offset] = string(r.Key)
				if n == fullDiskRecords {
					warm <- struct{}{}
				}
				if full.Load() {
					longest[partition] = max(longest[partition], time.Since(began))
					left--
				}
			}
			return nil
		})
	}
	for range fullDiskPartitions {
		select {
		case <-warm:
		case <-ctx.Done():
		}
	}
	err = fillDisk(disk)
	full.Store(true)
	if err := errors.Join(err, writers.Wait()); err != nil {
		b.Fatal(err)
	}
	findAll(ctx, b, client, acknowledged[:])
	return slices.Max(longest[:])
}

// fillDisk writes a file until no space is left.
func fillDisk(dir string) error {
	f, err := os.Create(filepath.Join(dir, "another-program.log"))
	if err != nil {
		return err
	}
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if errors.Is(err, syscall.ENOSPC) {
		err = nil
	}
	return errors.Join(err, f.Close())
}

// findAll reads the topic until it has seen each key at its offset. keys has a map for each partition, which it empties.
func findAll(ctx context.Context, b *testing.B, client *kgo.Client, keys []map[int64]string) {
	client.AddConsumeTopics(fullDiskTopic)
	for slices.ContainsFunc(keys, func(left map[int64]string) bool { return len(left) > 0 }) {
		if ctx.Err() != nil {
			b.Fatalf("acknowledged records are lost: %v", keys)
		}
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if keys[r.Partition][r.Offset] == string(r.Key) {
				delete(keys[r.Partition], r.Offset)
			}
		})
	}
}
