package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The rows of BenchmarkPartitions.
const (
	writeAlone      = "one write"
	writeBesideIdle = "one write beside idle partitions"
	pacedFew        = "10 MB/s, 6 partitions"
	pacedMany       = "10 MB/s, 1,000 partitions"
	pacedTraced     = "10 MB/s, 1,000 partitions, under perf"
	fullHundred     = "full speed, 100 partitions"
	fullThousand    = "full speed, 1,000 partitions"

	idlePartitions = 1500
)

func partitionRows(disk, apache system) []row {
	const single = "-mode produce -raw -acks all -batch-bytes 1 -inflight 1"
	const client = "-acks all -idempotent -clients 2 -record-size 1000 "
	const paced = client + "-mode e2e -rate 10000 -warmup 10s"
	ours, both := []system{disk}, []system{disk, apache}
	return []row{
		{name: writeAlone, partitions: 1, load: single, systems: ours},
		{name: writeBesideIdle, partitions: 1, load: single, systems: ours},
		{name: pacedFew, partitions: 6, load: paced, systems: ours},
		{name: pacedMany, partitions: 1000, load: paced, systems: ours},
		{name: pacedTraced, partitions: 1000, load: paced + " -file-calls", systems: ours},
		{name: fullHundred, partitions: 100, load: client + "-warmup 5s", systems: both},
		{name: fullThousand, partitions: 1000, load: client + "-warmup 10s", systems: both},
	}
}

// BenchmarkPartitions measures what the number of partitions costs three nodes with three replicas and acks=all, and prints the ratios.
// It obeys ROWS, ROUNDS, SECONDS and KAFKA=no. The row under perf needs root. Apache Kafka takes all its rounds at the end, so that it
// starts and warms up only once.
func BenchmarkPartitions(b *testing.B) {
	disk, apache := trio("disk", millraceNode, map[string]string{"log.durability": "disk"}), trio("kafka", kafkaNode, nil)
	rows, rounds, r := chosen(b, partitionRows(disk, apache)), number(b, "ROUNDS", 5), results{}
	for i := range rows {
		rows[i].replicas = replicas
		r[rows[i].name] = map[string][]figures{}
	}
	var limits []float64
	for range rounds {
		limits = append(limits, oneLog.rate(b, time.Duration(number(b, "SECONDS", 3))*time.Second))
		for _, w := range rows {
			b.Run(disk.name, func(b *testing.B) { // new nodes: the deletion of a large topic would count for the next row
				r[w.name][disk.name] = append(r[w.name][disk.name], w.runFresh(b, disk.start(b)))
			})
		}
	}
	compared := slices.DeleteFunc(slices.Clone(rows), func(w row) bool { return len(w.systems) == 1 })
	if os.Getenv("KAFKA") != "no" && len(compared) > 0 {
		b.Run(apache.name, func(b *testing.B) { apache.takeWarm(b, compared, rounds, r) })
	}
	for _, w := range rows {
		fmt.Print(w.table(r))
		for who, all := range r[w.name] {
			if slices.ContainsFunc(all, func(f figures) bool { return f.MBps == 0 }) {
				b.Errorf("%s, %s: no record came in one round, so the medians are too low; raise SECONDS", w.name, who)
			}
		}
	}
	limit := middle(limits)
	fmt.Printf("\nThe limit of the disk is %.0f MB/s (%.0f to %.0f).\n", limit, slices.Min(limits), slices.Max(limits))
	fmt.Print(r.partitionRatios(limit))
}

// takeWarm starts the system once. It takes each row to warm up, and then for all rounds.
func (s system) takeWarm(b *testing.B, rows []row, rounds int, into results) {
	c := s.start(b)
	for n, w := range rows {
		w.run(b, c, fmt.Sprint("warm", n), 2*w.warm())
		for round := range rounds {
			into[w.name][s.name] = append(into[w.name][s.name], w.run(b, c, fmt.Sprintf("row%d-%d", n, round), w.seconds))
		}
	}
}

// runFresh runs a row on nodes without topics. Of single writes it measures only the leader.
func (w *row) runFresh(b *testing.B, c cluster) figures {
	if w.partitions > 1 {
		return w.run(b, c, "load", w.seconds)
	}
	c.createOnFirstNode(b, "load", 1)
	if w.name == writeBesideIdle {
		c.createOnFirstNode(b, "idle", idlePartitions)
	}
	c.nodes = c.nodes[:1]
	rest(b, c.nodes[0].Pid())
	return w.measure(b, c, "load", w.load, w.seconds)
}

// createOnFirstNode creates a topic whose partitions node 1 leads, and the other two follow.
func (c cluster) createOnFirstNode(b *testing.B, name string, partitions int32) {
	client, err := c.client()
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		assigned := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1, 2, 3}}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assigned)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err == nil {
		err = awaitLeaders(ctx, kadm.NewClient(client), name, partitions)
	}
	if err != nil {
		b.Fatalf("create %s: %v", name, err)
	}
}

// partitionRatios renders the table for docs/reference/performance.md. limit is that of the disk, in MB/s.
func (r results) partitionRatios(limit float64) string {
	between := func(row, against string, figure func(figures) float64) float64 {
		return r.median(row, "disk", figure) / r.median(against, "disk", figure)
	}
	fileCalls := func(f figures) float64 { return f.FileCalls }
	text := "\n| three nodes, `disk`, three replicas | measured | goal |\n|---|---|---|\n"
	for _, line := range []struct {
		what  string
		value float64
		goal  string
	}{
		{"CPU of one write beside 1,500 idle partitions, against none", between(writeBesideIdle, writeAlone, figures.perRequest), "≤ 1.3"},
		{"reads and writes of files for each batch, at 10 MB/s to 1,000 partitions", r.median(pacedTraced, "disk", fileCalls), "≤ 1"},
		{"p50 from writer to reader at that load: 1,000 partitions against 6", between(pacedMany, pacedFew, p50), "≤ 5"},
		{"CPU a GB at full speed: 1,000 partitions against 100", between(fullThousand, fullHundred, cpu), "≤ 2"},
		{"CPU a GB against Kafka's page cache, at 100", of(fullHundred, "disk", "kafka", cpu)(r), "≤ 0.4"},
		{"the same at 1,000", of(fullThousand, "disk", "kafka", cpu)(r), "≤ 0.25"},
		{"MB/s at 100, of the disk's limit", r.median(fullHundred, "disk", mbps) / limit, "≥ 0.8"},
		{"MB/s at 1,000, against Kafka's page cache", of(fullThousand, "disk", "kafka", mbps)(r), "≥ 2"},
	} {
		cell := "not measured"
		if line.value > 0 && !math.IsInf(line.value, 0) {
			cell = fmt.Sprintf("%.2f", line.value)
		}
		text += fmt.Sprintf("| %s | %s | %s |\n", line.what, cell, line.goal)
	}
	return text
}
