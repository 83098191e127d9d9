package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/clientstats"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
	"github.com/millrace-io/millrace/server/internal/inflight"
)

// LeaderHint names the leader of a partition, with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH (KIP-951). Known is false if there is no
// hint.
type LeaderHint struct {
	Known  bool
	Leader int32 // -1: no leader
	Epoch  int32
}

// AppendRequest is one Produce request. It can be used again after Done was called, with the errors of its entries cleared.
type AppendRequest struct {
	// Acks is 0, 1 or -1.
	Acks int16
	// Timeout is how long other replicas may take. The local disk may take SyncStallTimeout.
	Timeout time.Duration
	// Version is the version of the Produce request.
	Version int16
	Entries []AppendEntry
	// Internal allows appending to internal topics. It is set for coordinators, and for clients with the admin client's id.
	Internal bool
	// Origin says whose records these are: a client's (the zero value) or a coordinator's.
	Origin commitlog.Origin
	// Client is who writes; nil for the broker itself.
	Client *clientstats.Client
	// Refused has the refused batches of the client's connection; nil for the broker itself. It is not used after Append returns.
	Refused *refused.Batches
	// Window tracks the requests in flight on the client's connection; nil for the broker itself. The Manager guards it with its own lock.
	Window *inflight.Window
	// Verified says that batches which open a transaction must have been verified: entries have their guards.
	Verified bool
	// TransactionVersion is, for markers, the transaction.version that their producer works by.
	TransactionVersion int8
	// Done is called exactly once, when every entry is answered; maybe before Append returns, maybe from
	// another goroutine. It must not block.
	Done func(*AppendRequest)
	// Context is the caller's own.
	Context any

	// led, when set, is the one leadership in which the records may be appended.
	led *LeaderLog
	// asyncDone, if set, makes Done run on a goroutine of this group after a wait. A coordinator may then write to another log and wait for its
	// disk, which must not delay the answers to others.
	asyncDone *sync.WaitGroup
	// marker says that the entries are markers which end a transaction.
	marker bool

	admission admission
	// others says that other replicas are waited for.
	others bool
	// delay is set while the request belongs to a group of the commit delay.
	delay   *commitDelay
	group   uint64
	arrived time.Time
	// pending counts what Done waits for: the entries that are parked, the call of Append, and the timer.
	pending atomic.Int32
	timer   *time.Timer
}

// AppendEntry is the records for one partition of a request, and their answer.
type AppendEntry struct {
	// Topic is the name, TopicID the id. A request by id (version 13 and above) sets both: the name that the
	// id had in the image when it was looked up. Topic "" with an id is UNKNOWN_TOPIC_ID.
	Topic     string
	TopicID   kafka.TopicID
	Partition int32
	// Records alias the request. Offsets and epochs are patched in place. Not kept after Append returns.
	Records []byte
	// Guard is what BeginVerification returned for the records.
	Guard commitlog.VerificationGuard

	// Err is nil or carries a code: kafka.CodeOf. Append skips an entry that already has an error, and leaves its answer as it is.
	Err error
	// BaseOffset is the offset of the first record, or -1.
	BaseOffset int64
	// LogAppendTime is in milliseconds, or -1 when the topic keeps the producer's timestamps.
	LogAppendTime int64
	// LogStartOffset is where the log begins, or -1.
	LogStartOffset int64
	RecordErrors   []commitlog.RecordError
	Leader         LeaderHint

	waiter ackWaiter
}

// FetchPartition is what a Fetch request asks of one partition.
type FetchPartition = fetchsession.Partition

// FetchForgotten names a partition to be dropped from a session.
type FetchForgotten = fetchsession.Forgotten

// FetchRequest is one Fetch request. It can be used again after Done was called.
type FetchRequest struct {
	Version int16
	// ReplicaID is -1 for a consumer, -2 for a debugging consumer, otherwise the follower's node.
	ReplicaID    int32
	ReplicaEpoch int64
	MaxWait      time.Duration
	MinBytes     int32
	MaxBytes     int32
	Isolation    kafka.IsolationLevel
	SessionID    int32
	SessionEpoch int32
	Partitions   []FetchPartition
	Forgotten    []FetchForgotten
	ClientID     string
	Rack         string
	// Client is who reads; it may be nil.
	Client *clientstats.Client
	// Authorize, when set, says whether Principal may read a topic. It is asked for every partition that is read, and for the idle
	// ones of a session after a change of the metadata. A follower may read all topics or none, and "" stands for all.
	Authorize func(topic string) bool
	Principal string
	// Done is called exactly once; maybe before Fetch returns, maybe from another goroutine. It must not
	// block. The ranges in Responses are then the receiver's, to release when they were sent or not.
	Done    func(*FetchRequest)
	Context any

	// Err is an error of the whole request: of its session. Responses is empty then.
	Err error
	// ResponseSessionID is the session's id, 0 for none.
	ResponseSessionID int32
	// Responses holds the partitions in the order of the answer. Fetch reuses its memory.
	Responses []FetchedPartition

	fetchState
}

// FetchedPartition is the answer for one partition.
type FetchedPartition struct {
	Topic            string
	TopicID          kafka.TopicID
	Partition        int32
	Err              error
	Unread           bool  // the error is one that is known before the partition is read
	HighWatermark    int64 // -1 with an error
	LastStableOffset int64
	LogStartOffset   int64
	// Aborted lists the aborted transactions that overlap the slice; nil unless read_committed.
	Aborted []commitlog.AbortedTxn
	// Slice is the batches: Range is nil when there are none.
	Slice commitlog.Slice
	// Diverging is set when the reader's last epoch ended elsewhere here (KIP-595): Epoch -1 otherwise.
	Diverging EpochEnd
	Leader    LeaderHint
	// Nearest is the follower that the reader should go to instead, -1 for none (KIP-392).
	Nearest int32
	// FlushAwaited tells a follower that only its flushed position counts. It cannot know: log.durability may differ between brokers.
	FlushAwaited bool
	// Basis tells a follower what compaction has removed around the batches (replication.CompactionBasis); zero if nothing.
	Basis wire.FetchResponseBasis
	// DivergenceHint is the replication.DivergenceHint that comes with Diverging for a follower.
	DivergenceHint int8

	held        time.Duration  // for how long a throttle of the leader holds the records back
	urgent      bool           // the commit delay must not hold the records back (commitDelay.shouldPark)
	coming      bool           // the records are on their way from object storage
	tiered      bool           // the records are from there
	unconfirmed bool           // something was withheld because the leadership is not confirmed
	item        int            // its place among what is read
	before      changeSnapshot // of counts
	counts      *Partition     // has the figures of what is sent; nil when nothing was read
}

// EpochEnd says where a leader epoch ended: Offset is the first offset after it. Both are -1 if that is unknown.
type EpochEnd struct {
	Epoch  int32
	Offset int64
}

// OffsetQuery is one partition of a ListOffsets request.
type OffsetQuery struct {
	Topic              string
	TopicID            kafka.TopicID
	Partition          int32
	CurrentLeaderEpoch int32
	// Timestamp is in milliseconds, or one of kafka.TimestampLatest and its siblings.
	Timestamp int64
	// ReplicaID is -1 for consumers, which see what is committed. A node sees everything, and -2 may also ask a follower.
	ReplicaID int32
	Isolation kafka.IsolationLevel
	// Context limits a search in object storage. With nil, the limit of SearchContext applies.
	Context context.Context
}

// OffsetResult is its answer; all three are -1 when there is no such record.
type OffsetResult struct {
	Offset      int64
	Timestamp   int64
	LeaderEpoch int32
}

// DirInfo describes one log directory (DescribeLogDirs).
type DirInfo struct {
	Dir Dir
	// Err carries KAFKA_STORAGE_ERROR when the directory is offline.
	Err         error
	TotalBytes  int64 // -1: not known
	UsableBytes int64
	Cordoned    bool
	Replicas    []DirReplica
}

// DirReplica is one replica in a directory.
type DirReplica struct {
	Topic     string
	Partition int32
	Size      int64
	// OffsetLag is how far the replica's end lies behind the high watermark: 0 on a leader.
	OffsetLag int64
	Future    bool
	Traffic
	// Compaction is nil for topics that are not compacted.
	Compaction *Compaction
	// Link is nil unless the replica leads a linked partition.
	Link *LinkStatus
}

// Compaction says how far a log of a compacted topic is.
type Compaction struct {
	Uncompacted int64 // bytes
	For         int64 // the value of compaction.requested.ms that was satisfied last
	Percent     int8  // of a compaction under way; -1 when there is none
	Failed      bool
}

// PartitionStats is a partition as metrics see it.
type PartitionStats struct {
	Topic         string
	Partition     int32
	Dir           string
	Leader        bool
	LeaderEpoch   int32
	Replicas, ISR int
	// UnderReplicated does not count the replicas that a reassignment adds, as in Kafka.
	UnderReplicated bool
	UnderMinISR     bool
	AtMinISR        bool
	Online          bool
	Start, End      int64
	Flushed         int64
	HighWatermark   int64
	Size            int64
	Segments        int
	ProducerIDs     int   // 0 while the log is cold
	SpillBytes      int64 // of disk, for the producer ids that do not fit in memory
	Uncompacted     int64 // bytes; -1: the topic is not compacted
	// Link is nil unless the replica leads a linked partition.
	Link *LinkStatus
}

// TopicStats counts what passed through the partitions of one topic on this node, since it was created here.
type TopicStats struct {
	Topic                          string
	MessagesIn, BytesIn, BytesOut  int64
	ProduceRequests, FetchRequests int64
	FailedProduce, FailedFetch     int64
}
