package node_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A ledger stores numbered entries in each kind of state that a cluster keeps, and checks that all of them are still there.
type ledger struct {
	t        *testing.T
	options  []kgo.Opt
	client   *kgo.Client
	admin    *kadm.Client
	producer *kgo.Client // its transaction with the next entry is always open, so it spans each restart
	entries  int
}

const (
	ledgerTopic   = "ledger"
	ledgerTimeout = time.Minute
)

// ledgerKinds are the kinds of state. write is repeated after an error. verify returns an error unless the entry is as it was written.
var ledgerKinds = []struct {
	name          string
	write, verify func(l *ledger, ctx context.Context, e entry) error
}{
	{"topic", (*ledger).writeTopic, (*ledger).verifyTopic},
	{"user", (*ledger).writeUser, (*ledger).verifyUser},
	{"ACL", (*ledger).writeACL, (*ledger).verifyACL},
	{"quota", (*ledger).writeQuota, (*ledger).verifyQuota},
	{"offset", (*ledger).writeOffset, (*ledger).verifyOffset},
	{"member", (*ledger).writeMember, (*ledger).verifyMember},
}

// An entry has a name for a topic, user or group, and a value that is valid as a retention, an offset and a quota.
type entry int

func (e entry) name() string { return fmt.Sprint("entry-", int(e)) }
func (e entry) value() int64 { return 1e9 + int64(e) }

func newLedger(t *testing.T, brokers []string) *ledger { return openLedger(t, brokers, 0) }

// openLedger continues a ledger that has some entries. It aborts the transaction that the previous producer has left open.
func openLedger(t *testing.T, brokers []string, entries int) *ledger {
	l := &ledger{t: t, entries: entries, options: []kgo.Opt{
		kgo.SeedBrokers(brokers...), kgo.MetadataMinAge(20 * time.Millisecond), kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(1e6), kgo.RetryTimeout(ledgerTimeout),
	}}
	l.client = l.newClient()
	l.admin = kadm.NewClient(l.client)
	l.producer = l.newClient(kgo.TransactionalID("ledger"), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(ledgerTopic))
	node.Await(t, "the topic of the ledger is created", func() error {
		return l.createTopic(t.Context(), ledgerTopic, map[string]*string{"segment.ms": new("1")}) // transactions span segments
	})
	l.transact(l.begin)
	return l
}

func (l *ledger) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(l.options, options)...)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(client.Close)
	return client
}

// extend adds an entry of each kind.
func (l *ledger) extend() {
	e := entry(l.entries)
	for _, kind := range ledgerKinds {
		node.Await(l.t, fmt.Sprintf("the %s %s is written", kind.name, e.name()), func() error { return kind.write(l, l.t.Context(), e) })
	}
	l.transact(func(ctx context.Context) error { return l.producer.EndTransaction(ctx, kgo.TryCommit) })
	l.entries++
	l.transact(l.begin)
}

// check fails the test if an entry is lost or changed. It waits for a broker whose metadata is behind.
func (l *ledger) check(exceptKinds ...string) {
	ctx, cancel := context.WithTimeout(l.t.Context(), ledgerTimeout)
	defer cancel()
	for e := range entry(l.entries) {
		for _, kind := range ledgerKinds {
			if slices.Contains(exceptKinds, kind.name) {
				continue
			}
			var last error
			for err := kind.verify(l, ctx, e); err != nil; err = kind.verify(l, ctx, e) {
				if ctx.Err() != nil {
					l.t.Fatalf("with %d entries, the %s %s is lost: %v", l.entries, kind.name, e.name(), cmp.Or(last, err))
				}
				last = err
				time.Sleep(50 * time.Millisecond)
			}
		}
	}
	l.checkTransactions(ctx)
}

// transact runs a step of the producer, which cannot be repeated.
func (l *ledger) transact(step func(context.Context) error) {
	ctx, cancel := context.WithTimeout(l.t.Context(), ledgerTimeout)
	defer cancel()
	err := step(ctx)
	if err != nil && ctx.Err() != nil {
		testrun.TimedOut(l.t, "the transaction of entry %d: %v", l.entries, err)
	}
	if err != nil {
		l.t.Fatalf("the transaction of entry %d: %v", l.entries, err)
	}
}

// begin aborts a transaction, and opens the one with the next entry.
func (l *ledger) begin(ctx context.Context) error {
	open := func(value string) error {
		if err := l.producer.BeginTransaction(); err != nil {
			return err
		}
		return l.producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr()
	}
	if err := open("aborted"); err != nil {
		return err
	}
	if err := l.producer.EndTransaction(ctx, kgo.TryAbort); err != nil {
		return err
	}
	return open(entry(l.entries).name())
}

// checkTransactions reads each committed entry once. The aborted records and the open transaction must not show.
func (l *ledger) checkTransactions(ctx context.Context) {
	consumer := l.newClient(kgo.ConsumeTopics(ledgerTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	var got, want []string
	for e := range entry(l.entries) {
		want = append(want, e.name())
	}
	for len(got) < len(want) && ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		l.t.Fatalf("the committed records are %q, want %q", got, want)
	}
}

func equal[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func (l *ledger) createTopic(ctx context.Context, name string, configs map[string]*string) error {
	_, err := l.admin.CreateTopic(ctx, 1, -1, configs, name)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

func (l *ledger) writeTopic(ctx context.Context, e entry) error {
	return l.createTopic(ctx, e.name(), map[string]*string{"retention.ms": new(fmt.Sprint(e.value()))})
}

func (l *ledger) verifyTopic(ctx context.Context, e entry) error {
	topics, err := l.admin.DescribeTopicConfigs(ctx, e.name())
	for _, topic := range topics {
		for _, config := range topic.Configs {
			if config.Key == "retention.ms" {
				return equal(config.MaybeValue(), fmt.Sprint(e.value()))
			}
		}
	}
	return cmp.Or(err, errors.New("the topic is unknown"))
}

func iterations(e entry) int32 { return 4096 + int32(e) }

func (l *ledger) writeUser(ctx context.Context, e entry) error {
	user := kadm.UpsertSCRAM{User: e.name(), Mechanism: kadm.ScramSha256, Iterations: iterations(e), Password: e.name()}
	users, err := l.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user})
	return cmp.Or(err, users.Error())
}

func (l *ledger) verifyUser(ctx context.Context, e entry) error {
	users, err := l.admin.DescribeUserSCRAMs(ctx, e.name())
	if credentials := users[e.name()].CredInfos; len(credentials) == 1 {
		return equal(credentials[0], kadm.CredInfo{Mechanism: kadm.ScramSha256, Iterations: iterations(e)})
	}
	return cmp.Or(err, errors.New("the user is unknown"))
}

func acl(e entry) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + e.name()).AllowHosts("*").Topics(e.name()).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
}

func (l *ledger) writeACL(ctx context.Context, e entry) error {
	results, err := l.admin.CreateACLs(ctx, acl(e))
	if err != nil {
		return err
	}
	return results[0].Err
}

func (l *ledger) verifyACL(ctx context.Context, e entry) error {
	results, err := l.admin.DescribeACLs(ctx, acl(e))
	if err != nil {
		return err
	}
	return cmp.Or(results[0].Err, equal(len(results[0].Described), 1))
}

func (l *ledger) writeQuota(ctx context.Context, e entry) error {
	results, err := l.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new(e.name())}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: float64(e.value())}},
	}})
	if err != nil {
		return err
	}
	return results[0].Err
}

func (l *ledger) verifyQuota(ctx context.Context, e entry) error {
	user := kadm.DescribeClientQuotaComponent{Type: "user", MatchName: new(e.name()), MatchType: kmsg.QuotasMatchTypeExact}
	quotas, err := l.admin.DescribeClientQuotas(ctx, true, []kadm.DescribeClientQuotaComponent{user})
	if len(quotas) == 1 && len(quotas[0].Values) == 1 {
		return equal(quotas[0].Values[0], kadm.ClientQuotaValue{Key: "producer_byte_rate", Value: float64(e.value())})
	}
	return cmp.Or(err, errors.New("the user has no quota"))
}

func offset(e entry) kadm.Offset {
	return kadm.Offset{Topic: ledgerTopic, At: e.value(), LeaderEpoch: int32(e), Metadata: e.name()}
}

func (l *ledger) writeOffset(ctx context.Context, e entry) error {
	return l.admin.CommitAllOffsets(ctx, "offset-"+e.name(), kadm.OffsetsList{offset(e)}.Offsets())
}

func (l *ledger) verifyOffset(ctx context.Context, e entry) error {
	offsets, err := l.admin.FetchOffsets(ctx, "offset-"+e.name())
	committed, _ := offsets.Lookup(ledgerTopic, 0)
	committed.TopicID = kadm.TopicID{} // the broker has added it
	return cmp.Or(err, equal(committed.Offset, offset(e)))
}

// writeMember has a static member join a group of its own. Its session outlasts the test, so it sends no heartbeat.
func (l *ledger) writeMember(ctx context.Context, e entry) error {
	const sessionMs = 30 * 60 * 1000
	join := kmsg.JoinGroupRequest{Group: "member-" + e.name(), InstanceID: new(e.name()), SessionTimeoutMillis: sessionMs,
		RebalanceTimeoutMillis: sessionMs, ProtocolType: "ledger", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "ledger"}}}
	joined, err := join.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	assign := kmsg.SyncGroupRequest{Group: join.Group, InstanceID: join.InstanceID, Generation: joined.Generation, MemberID: joined.MemberID,
		ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: []byte(e.name())}}}
	assigned, err := assign.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(assigned.ErrorCode)
}

func (l *ledger) verifyMember(ctx context.Context, e entry) error {
	describe := kmsg.DescribeGroupsRequest{Groups: []string{"member-" + e.name()}}
	described, err := describe.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	group := described.Groups[0]
	if len(group.Members) != 1 {
		return cmp.Or(kerr.ErrorForCode(group.ErrorCode), fmt.Errorf("the group has %d members", len(group.Members)))
	}
	return equal(string(group.Members[0].MemberAssignment), e.name())
}
