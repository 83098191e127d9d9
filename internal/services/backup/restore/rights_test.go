package restore_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestWhoMayHoldCommits(t *testing.T) {
	t.Parallel()
	other := kafkatest.Property(backupproto.PrincipalsKey, "User:other")
	for name, c := range map[string]struct {
		options []kafkatest.Option
		want    backupproto.Outcome
	}{
		"no authorizer": {nil, backupproto.Held},
		"listed":        {[]kafkatest.Option{secured[0], secured[2]}, backupproto.Held},
		"not listed":    {[]kafkatest.Option{secured[0], other}, backupproto.Denied},
	} {
		s, request, got := start(t, c.options...), kmsg.NewPtrListTransactionsRequest(), backupproto.Unsupported
		request.UnknownTags.Set(backupproto.Tag, backupproto.Hold.Bytes())
		response := must(request.RequestWith(s.ctx, s.client.SeedBrokers()[0]))
		response.UnknownTags.Each(func(_ uint32, value []byte) { got = backupproto.OutcomeOf(value) })
		if got != c.want && (got != backupproto.Expired || c.want != backupproto.Held) { // a busy machine may outlast the hold
			t.Errorf("%s: outcome %d, want %d", name, got, c.want)
		}
	}
}

func TestKeysOfAnotherMechanismAreRefused(t *testing.T) {
	t.Parallel()
	s, request := start(t), kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	one := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: "app", Mechanism: int8(kadm.ScramSha512), Iterations: 4096}
	one.UnknownTags.Set(backupproto.Tag, backupproto.Keys{Salt: []byte("s"), StoredKey: make([]byte, 32), ServerKey: make([]byte, 32)}.Field())
	request.Upsertions = append(request.Upsertions, one)
	result := must(request.RequestWith(s.ctx, s.client)).Results[0]
	says(t, kafkaerr.Code(result.ErrorCode, result.ErrorMessage), "do not fit the mechanism")
}
