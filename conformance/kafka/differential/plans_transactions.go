package differential

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// held is what a side told the holder of a transactional id last, and the sequences that the holder has come to since.
type held struct {
	producer int64
	epoch    int16
	next     map[int32]int32 // by partition
}

// transaction is a transactional id on its walk. What the sides chose (producer ids, epochs) they keep themselves.
type transaction struct {
	w     *world
	id    string
	topic *topic
	group string
	// modern producers work by transaction.version 2: they add partitions by writing, and their epoch rises at each end.
	modern bool
}

// newTransaction begins a walk: the coordinator is there, and the id has a holder.
func (w *world) newTransaction(mark string) *transaction {
	x := &transaction{w: w, id: "x-" + w.name(), topic: w.makeNamed(w.name()+mark, 2, nil), group: "xg-" + w.name(), modern: w.IntN(3) > 0}
	w.seq.Transactions = append(w.seq.Transactions, x.id)
	w.seq.Groups = append(w.seq.Groups, x.group)
	for kind, key := range []string{x.group, x.id} {
		w.add(Step{What: "await the coordinator", Settle: func(s *Side) (bool, error) {
			r := wire.NewFindCoordinatorRequest()
			r.KeyType, r.CoordinatorKeys = int8(kind), []string{key}
			m, err := s.call(r, wire.KeyFindCoordinator, 4)
			return err == nil && m.(*wire.FindCoordinatorResponse).Coordinators[0].ErrorCode == kafka.None, err
		}})
	}
	x.settled()
	x.init(nil)
	return x
}

// settled waits until no markers of the transaction are on their way.
func (x *transaction) settled() {
	x.w.add(Step{What: "await the markers", Settle: func(s *Side) (bool, error) {
		m, err := s.call(&wire.DescribeTransactionsRequest{TransactionalIDs: []string{x.id}}, wire.KeyDescribeTransactions, 0)
		if err != nil {
			return false, err
		}
		one := m.(*wire.DescribeTransactionsResponse).TransactionStates[0]
		busy := []kafka.ErrorCode{kafka.NotCoordinator, kafka.CoordinatorNotAvailable, kafka.CoordinatorLoadInProgress}
		return !slices.Contains(busy, one.ErrorCode) && one.TransactionState != "PrepareCommit" && one.TransactionState != "PrepareAbort", nil
	}})
}

// at is a version of an API that the producer would speak, unless the sequence is about that API.
func (x *transaction) at(key wire.APIKey, modernFrom, highest int16) int16 {
	switch {
	case key == x.w.seq.API:
		return x.w.seq.Version
	case x.modern:
		return modernFrom + int16(x.w.IntN(int(highest-modernFrom)+1))
	}
	info, _ := wire.Lookup(key)
	return info.Key.Baseline() + int16(x.w.IntN(int(modernFrom-info.Key.Baseline())))
}

// hold remembers the producer that a side names as the holder of the id.
func (x *transaction) hold(s *Side, producer int64, epoch int16) {
	if producer < 0 {
		return
	}
	if was := s.held[x.id]; was.next != nil && was.producer == producer && was.epoch == epoch {
		return
	}
	s.held[x.id] = held{producer, epoch, map[int32]int32{}}
	if !slices.Contains(s.producers, producer) {
		s.producers = append(s.producers, producer)
	}
}

// init asks for the id: as another producer, or as the holder, some epochs back.
func (x *transaction) init(back *int16) {
	x.w.producers++ // plans count them; a side has as many at most
	x.w.add(Step{What: "init " + x.id, Key: wire.KeyInitProducerId, Version: max(x.w.at(wire.KeyInitProducerId), map[bool]int16{true: 3}[back != nil]), Make: func(s *Side) wire.Message {
		r := wire.NewInitProducerIdRequest()
		r.TransactionalID, r.TransactionTimeoutMs = &x.id, 60_000
		if back != nil {
			r.ProducerID, r.ProducerEpoch = s.held[x.id].producer, s.held[x.id].epoch-*back
		}
		return r
	}, After: func(s *Side, m wire.Message) {
		if r := m.(*wire.InitProducerIdResponse); r.ErrorCode == kafka.None {
			x.hold(s, r.ProducerID, r.ProducerEpoch)
		}
	}})
	x.settled()
}

// add puts partitions into the transaction before they are written to.
func (x *transaction) add(back int16, topics ...wire.AddPartitionsToTxnRequestTopics) {
	version := x.w.at(wire.KeyAddPartitionsToTxn)
	verify := version >= 4 && x.w.IntN(2) == 0
	x.w.add(Step{What: fmt.Sprintf("add partitions to %s, verify only: %v", x.id, verify), Key: wire.KeyAddPartitionsToTxn, Version: version, Make: func(s *Side) wire.Message {
		h, r := s.held[x.id], wire.NewAddPartitionsToTxnRequest()
		if version >= 4 {
			r.Transactions = []wire.AddPartitionsToTxnRequestTransactions{{TransactionalID: x.id, ProducerID: h.producer, ProducerEpoch: h.epoch - back, VerifyOnly: verify, Topics: topics}}
			return r
		}
		r.V3AndBelowTransactionalID, r.V3AndBelowProducerID, r.V3AndBelowProducerEpoch = x.id, h.producer, h.epoch-back
		for _, t := range topics {
			r.V3AndBelowTopics = append(r.V3AndBelowTopics, wire.AddPartitionsToTxnRequestV3AndBelowTopics(t))
		}
		return r
	}})
}

func (x *transaction) of(partitions ...int32) wire.AddPartitionsToTxnRequestTopics {
	return wire.AddPartitionsToTxnRequestTopics{Name: x.topic.name, Partitions: partitions}
}

// write produces a batch, some epochs back, and skips some sequences.
func (x *transaction) write(p int32, back int16, skip int32) {
	b := x.w.batch(1 + x.w.IntN(3))
	b.codec, b.attributes = 0, 0x10
	version := x.at(wire.KeyProduce, 12, 13)
	x.w.add(Step{What: fmt.Sprintf("write to %s-%d as %s", x.topic.name, p, x.id), Key: wire.KeyProduce, Version: version, Make: func(s *Side) wire.Message {
		h, r, one := s.held[x.id], wire.NewProduceRequest(), *b
		one.epoch, one.producer, one.sequence = h.epoch-back, slices.Index(s.producers, h.producer), h.next[p]+skip
		r.TransactionalID, r.Acks, r.TimeoutMs = &x.id, -1, 5000
		r.TopicData = []wire.ProduceRequestTopicData{{Name: x.topic.name, TopicID: s.TopicIDs[x.topic.name], PartitionData: []wire.ProduceRequestPartitionData{{Index: p, Records: one.bytes(s)}}}}
		return r
	}, After: func(s *Side, m wire.Message) {
		if r := m.(*wire.ProduceResponse); back == 0 && r.Responses[0].PartitionResponses[0].ErrorCode == kafka.None {
			s.held[x.id].next[p] += skip + int32(len(b.records))
		}
	}})
}

// end commits or aborts, some epochs back.
func (x *transaction) end(commit bool, back int16) {
	version := x.at(wire.KeyEndTxn, 5, 5)
	x.w.add(Step{What: fmt.Sprintf("end %s, commit: %v, %d epochs back", x.id, commit, back), Key: wire.KeyEndTxn, Version: version, Make: func(s *Side) wire.Message {
		h := s.held[x.id]
		// A walk whose writes were refused aborts. After a commit of nothing, all that follows would differ (commitLateAndEmpty).
		commit := commit && (version < 5 || !x.isEmptyIn(s, h.epoch-back))
		return &wire.EndTxnRequest{TransactionalID: x.id, ProducerID: h.producer, ProducerEpoch: h.epoch - back, Committed: commit}
	}, After: func(s *Side, m wire.Message) {
		if r := m.(*wire.EndTxnResponse); r.ErrorCode == kafka.None {
			x.hold(s, r.ProducerID, r.ProducerEpoch)
		}
	}})
	x.settled()
}

// isEmptyIn reports whether the id is held in an epoch, and has no open transaction.
func (x *transaction) isEmptyIn(s *Side, epoch int16) bool {
	m, err := s.call(&wire.DescribeTransactionsRequest{TransactionalIDs: []string{x.id}}, wire.KeyDescribeTransactions, 0)
	if err != nil {
		return false // the request of the step fails too
	}
	one := m.(*wire.DescribeTransactionsResponse).TransactionStates[0]
	return one.ErrorCode == kafka.None && one.ProducerEpoch == epoch && one.TransactionState != "Ongoing"
}

// commitLateAndEmpty sends the two commits that Apache Kafka 4.4 refuses as invalid, and its later fixes do not: one that arrives after an
// abort, and one of nothing. The epochs then differ, so the stored records of the id are not compared.
func commitLateAndEmpty(w *world) {
	x := w.newTransaction("")
	w.seq.Transactions = slices.DeleteFunc(w.seq.Transactions, func(id string) bool { return id == x.id })
	end := func(commit bool, later int16) {
		w.add(Step{What: fmt.Sprintf("end %s, commit: %v, %d epochs later", x.id, commit, later), Key: wire.KeyEndTxn, Version: 5, Make: func(s *Side) wire.Message {
			h := s.held[x.id]
			return &wire.EndTxnRequest{TransactionalID: x.id, ProducerID: h.producer, ProducerEpoch: h.epoch + later, Committed: commit}
		}})
		x.settled()
	}
	end(false, 0)
	end(true, 0)
	w.add(Step{What: "add a partition to " + x.id, Key: wire.KeyAddPartitionsToTxn, Version: 3, Make: func(s *Side) wire.Message {
		h := s.held[x.id]
		return &wire.AddPartitionsToTxnRequest{V3AndBelowTransactionalID: x.id, V3AndBelowProducerID: h.producer, V3AndBelowProducerEpoch: h.epoch + 1,
			V3AndBelowTopics: []wire.AddPartitionsToTxnRequestV3AndBelowTopics{{Name: x.topic.name, Partitions: []int32{0}}}}
	}})
	end(true, 1)
	end(true, 2)
}

func (x *transaction) offsets(back int16) {
	if !x.modern || x.w.seq.API == wire.KeyAddOffsetsToTxn {
		x.w.add(Step{What: "add offsets to " + x.id, Key: wire.KeyAddOffsetsToTxn, Version: x.w.at(wire.KeyAddOffsetsToTxn), Make: func(s *Side) wire.Message {
			h := s.held[x.id]
			return &wire.AddOffsetsToTxnRequest{TransactionalID: x.id, ProducerID: h.producer, ProducerEpoch: h.epoch - back, GroupID: x.group}
		}})
	}
	x.commitOffsets(back, x.topic.name, int32(x.w.IntN(2)), -1)
}

func (x *transaction) commitOffsets(back int16, name string, p, generation int32) {
	x.commitOffsetsAs("", back, name, p, generation)
}

// commitStale commits offsets for a member of a consumer group, with another epoch than the member has.
func (x *transaction) commitStale() {
	x.offsets(0)
	x.w.readable(x.topic)
	m := x.w.consumerOf(x.group, "a", x.topic)
	x.w.consume(m, nil)
	x.commitOffsetsAs(m.id, 0, x.topic.name, 0, 99)
	x.w.goes(m, -1)
}

func (x *transaction) commitOffsetsAs(member string, back int16, name string, p, generation int32) {
	offset := int64(x.w.IntN(1000))
	x.w.add(Step{What: "commit offsets in " + x.id, Key: wire.KeyTxnOffsetCommit, Version: x.at(wire.KeyTxnOffsetCommit, 5, 6), Make: func(s *Side) wire.Message {
		h, r := s.held[x.id], wire.NewTxnOffsetCommitRequest()
		r.TransactionalID, r.GroupID, r.ProducerID, r.ProducerEpoch, r.GenerationIDOrMemberEpoch = x.id, x.group, h.producer, h.epoch-back, generation
		r.MemberID = member
		one := wire.TxnOffsetCommitRequestPartitions{PartitionIndex: p, CommittedOffset: offset, CommittedLeaderEpoch: -1, CommittedMetadata: ptr("m")}
		r.Topics = []wire.TxnOffsetCommitRequestTopics{{Name: name, TopicID: s.TopicIDs[name], Partitions: []wire.TxnOffsetCommitRequestPartitions{one}}}
		return r
	}})
}

// look asks what is known of the transaction.
func (x *transaction) look() {
	switch w := x.w; w.IntN(6) {
	case 0:
		w.describeTransactions(x.id)
	case 1:
		w.describeProducers(x.topic.name, int32(w.IntN(2)))
	case 2:
		w.fetch(x.topic, int32(w.IntN(2)), 0, func(f *wire.FetchRequest, _ *wire.FetchRequestPartitions) { f.IsolationLevel, f.MaxWaitMs = 1, 0 })
	case 3:
		w.listOffsets(x.topic, int32(w.IntN(2)), kafka.TimestampLatest, -1)
	case 4:
		w.add(Step{What: "fetch the offsets of " + x.group, Key: wire.KeyOffsetFetch, Version: 9, Make: func(*Side) wire.Message {
			r := wire.NewOffsetFetchRequest()
			one := wire.OffsetFetchRequestGroups{GroupID: x.group, MemberEpoch: -1, Topics: []wire.OffsetFetchRequestGroupsTopics{{Name: x.topic.name, PartitionIndexes: []int32{0, 1}}}}
			r.RequireStable, r.Groups = true, []wire.OffsetFetchRequestGroups{one}
			return r
		}})
	case 5:
		states := [][]string{nil, {"Ongoing"}, {"CompleteCommit", "CompleteAbort"}}[w.IntN(3)]
		w.listTransactions(x.id, func(r *wire.ListTransactionsRequest) {
			r.TransactionalIDPattern, r.StateFilters = ptr(x.id+".*"), states
		})
	}
}

// marker writes a marker into partitions, as a coordinator does, or a tool that ends a hanging transaction. One of a later epoch
// is for producers whose epoch rises at the end anyway: others are stuck in Apache Kafka, since the partition then refuses
// their own marker for ever.
func (x *transaction) marker(more int16, coordinator int32, version int8, name string, partitions ...int32) {
	if !x.modern || x.w.seq.API == wire.KeyEndTxn && x.w.seq.Version < 5 {
		more = min(more, 0)
	}
	commit := x.w.IntN(2) == 0
	x.w.add(Step{What: "write a marker for " + x.id, Key: wire.KeyWriteTxnMarkers, Version: x.w.at(wire.KeyWriteTxnMarkers), Make: func(s *Side) wire.Message {
		h := s.held[x.id]
		return &wire.WriteTxnMarkersRequest{Markers: []wire.WriteTxnMarkersRequestMarkers{{ProducerID: h.producer, ProducerEpoch: h.epoch + more, TransactionResult: commit,
			CoordinatorEpoch: coordinator, TransactionVersion: version, Topics: []wire.WriteTxnMarkersRequestTopics{{Name: name, PartitionIndexes: partitions}}}}}
	}})
}

// walked makes a move of a walk: some whole transactions, with more between.
func walked(more func(x *transaction)) move { return walk("", more) }

// marked is walked with markers that a partition may refuse; known.txt tells its topics by their names.
func marked(more func(x *transaction)) move { return walk("-marked", more) }

func walk(mark string, more func(x *transaction)) move {
	return func(w *world) {
		x := w.newTransaction(mark)
		for range 1 + w.IntN(2) {
			if !x.modern {
				x.add(0, x.of(0, 1))
			}
			x.write(0, 0, 0)
			x.look()
			if w.IntN(2) == 0 {
				x.offsets(0)
			}
			more(x)
			x.write(int32(w.IntN(2)), 0, 0)
			x.look()
			x.end(w.IntN(3) > 0, 0)
			x.look()
		}
	}
}

var transactionsValid = []move{
	walked(func(x *transaction) { x.add(0, x.of(0)) }),
	walked(func(x *transaction) { x.offsets(0) }),
	walked(func(x *transaction) { x.end(true, 0) }),
	walked(func(x *transaction) { x.end(false, 0); x.end(false, 1) }), // the answer was lost
	walked(func(x *transaction) { x.end(true, 0); x.end(true, 1) }),
	walked(func(x *transaction) { x.init(nil); x.init(nil) }), // another takes it over
	walked(func(x *transaction) { x.end(false, 0); x.init(new(int16)) }),
	walked(func(x *transaction) { x.end(false, 0); x.end(false, 0) }), // an abort of nothing
	marked(func(x *transaction) { x.marker(1, 0, 2, x.topic.name, 0, 1) }),
	marked(func(x *transaction) { x.marker(0, 0, 0, x.topic.name, 0) }),
	walked(func(x *transaction) { one := int16(1); x.end(true, 0); x.init(&one) }),
}

var transactionsBad = []move{
	walked(func(x *transaction) {
		x.add(0, x.of(0, 7), wire.AddPartitionsToTxnRequestTopics{Name: "nowhere", Partitions: []int32{0}})
	}),
	walked(func(x *transaction) { x.add(1, x.of(0)) }),
	walked(func(x *transaction) { x.add(-1, x.of(1)) }),
	walked(func(x *transaction) {
		x.add(0, x.of(0), wire.AddPartitionsToTxnRequestTopics{Name: "__consumer_offsets", Partitions: []int32{0}})
	}),
	walked(func(x *transaction) { x.write(0, 1, 0); x.write(1, 1, 0) }),
	walked(func(x *transaction) { x.write(0, 0, 3) }),
	walked(func(x *transaction) { x.end(true, 1) }),
	walked(func(x *transaction) { x.end(true, 0); x.end(false, 1) }),
	walked(func(x *transaction) { x.end(false, 0); x.end(true, 1) }),
	walked(func(x *transaction) { x.end(true, 0); x.end(true, 0) }), // a commit of nothing
	commitLateAndEmpty,
	walked(func(x *transaction) { x.end(true, -1) }),
	walked(func(x *transaction) { two := int16(2); x.end(true, 0); x.init(&two) }),
	walked(func(x *transaction) { x.offsets(1) }),
	walked(func(x *transaction) { x.commitOffsets(0, x.topic.name, 9, -1) }),
	walked(func(x *transaction) { x.commitOffsets(0, "nowhere", 0, -1) }),
	walked(func(x *transaction) { x.commitOffsets(0, x.topic.name, 0, 5) }),
	walked((*transaction).commitStale),
	marked(func(x *transaction) { x.marker(-1, 0, 0, x.topic.name, 0) }),
	marked(func(x *transaction) { x.marker(0, 0, 2, x.topic.name, 0) }),
	marked(func(x *transaction) { x.marker(1, -1, 2, x.topic.name, 0, 9) }),
	marked(func(x *transaction) { x.marker(1, 0, 2, "nowhere", 0) }),
	func(w *world) { // unknown ids
		x := &transaction{w: w, id: "", topic: w.topic(), group: "g"}
		x.add(0, x.of(0))
		x.end(true, 0)
		x.id = "nobody"
		x.add(0, x.of(0))
		x.end(false, 0)
		x.offsets(0)
	},
}
