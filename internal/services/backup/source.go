package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// source is the cluster that is copied: a real one, or the model of the tests. Each call returns when all brokers have answered or
// failed. One goroutine makes all calls.
type source interface {
	// view asks one broker for the metadata, and views asks each broker of v.
	view(ctx context.Context) (*view, error)
	views(ctx context.Context, v *view) ([]*view, error)
	// hidden returns those topics that the user may not describe, whether they exist or not.
	hidden(ctx context.Context, topics []string) ([]string, error)
	// offsets asks the leaders for an offset of each partition. With an error, some offsets are -1.
	offsets(ctx context.Context, of []*partition, which offsetKind) ([]int64, error)
	// fetch fetches from the end of each copy, about this many bytes in total. The copies are of different partitions. Earlier copies are
	// served first.
	fetch(ctx context.Context, copies []*logCopy, bytes int) []fetched

	// probe fails unless all coordinators have loaded their state, and the user may describe any ids, these included.
	probe(ctx context.Context, v *view, transactionalIDs []string) error
	// hold asks the brokers to pause or resume transaction commits. It returns Unsupported if any broker does, and otherwise the worst
	// outcome. A Release follows each Hold, and goes only to the brokers that have granted it.
	hold(ctx context.Context, v *view, action backupproto.Action) backupproto.Outcome
	// committing fails unless the brokers list no transaction that may be committing.
	committing(ctx context.Context, v *view) error
	// groups reads the offsets of the listed and of the known groups. With stable, the error may be errUnstable.
	// With errDenied it returns the groups that it could read.
	groups(ctx context.Context, v *view, known []format.Group, stable bool) ([]format.Group, error)
	// oldestProducer returns the producer id of the oldest open transaction in a partition, or -1.
	oldestProducer(ctx context.Context, p *partition) int64

	// letters lists the dead letters that the cluster keeps for a group. It may run concurrently.
	letters(ctx context.Context, group string) ([]transfer.StoredLetter, error)

	// topicSettings returns a result for each topic.
	topicSettings(ctx context.Context, topics []string) map[string]described
	// clusterSettings replaces those parts of s, other than topics, that it can read. It returns warnings about the rest,
	// and an error if ACLs may exist that it has not read.
	clusterSettings(ctx context.Context, s *format.Settings, groups []format.Group) ([]string, error)
}

var (
	errDenied     = errors.New("the backup's user lacks a permission")
	errUnstable   = errors.New("a group has offsets in an open transaction")
	errCommitting = errors.New("a transaction was committing during the cut")
	errNoLists    = errors.New("the source cannot list its transactions as Apache Kafka 3.0 does")
	errOutOfRange = errors.New("the source's log does not continue the copy")
)

type offsetKind int

const (
	logStart offsetKind = iota
	lastStable
	highWatermark
)

// view is the metadata that one broker has.
type view struct {
	clusterID  string
	brokers    []int32              // sorted
	topics     map[string]topicView // those that the options select
	unselected []string
	hasLetters bool // the internal topic of dead letters exists
	// The partitions of __transaction_state and __consumer_offsets.
	txnCoordinators, groupCoordinators []leader
}

type topicView struct {
	id       kafka.TopicID
	replicas int
	leaders  []leader // by partition
}

type leader struct{ node, epoch int32 }

var noLeader = leader{-1, -1}

func (t topicView) equal(u topicView) bool { return t.id == u.id && slices.Equal(t.leaders, u.leaders) }

// fetched is the answer for one copy. The zero value means that a throttling broker left the partition out.
type fetched struct {
	responded   bool
	first       bool // of its request, so the broker has sent a batch of any size if it has one
	batches     []byte
	start, high int64
	err         error
}

type described struct {
	format.TopicSettings
	linked bool
	err    error
}
