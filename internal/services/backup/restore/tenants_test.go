package restore_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules/copycases"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/kafkatest"
)

const deliveryLimit = "share.delivery.count.limit"

func (s *site) allowReading(user, prefix string) {
	must(s.admin.CreateACLs(s.ctx, kadm.NewACLs().Allow(user).Topics(prefix).ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead)))
}

func TestARestoreLeavesTheTargetItsOwnAccessAndSettings(t *testing.T) {
	t.Parallel()
	source, target := furnished(t), start(t, secured...)
	source.set(configs.Group, "jobs", deliveryLimit, "9")
	b := source.backUp(t.TempDir())
	target.CreateTopic("ordnance", 1)
	target.allowReading("User:intern", "o")
	target.set(configs.Group, "jobs", deliveryLimit, "3")
	check(access.AlterQuotas(target.ctx, target.client, kadm.ClientQuotaEntity{{Type: "user", Name: new("app")}, {Type: "client-id"}},
		[]kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 777}}, false))

	q := restore.Request{Without: []restore.Part{restore.Defaults}}
	target.refuses(b, q, "own ordnance: allow User:app .*deny User:guest")
	check(access.AddRules(target.ctx, target.client, must(access.Rules(source.ctx, source.client, nil))))
	says(t, target.restore(b, q).Notes, "give access to orders.*User:intern", "keep their values: producer_byte_rate", "jobs keeps "+deliveryLimit+"=3")
	says(t, must(access.Quotas(target.ctx, target.client)), "777")
	says(t, target.setting(configs.Group, "jobs", deliveryLimit), "^3$")
}

func TestARestoreOfSomeTopicsNamesTheSchemasAndSettingsThatStayBehind(t *testing.T) {
	t.Parallel()
	source, target := furnished(t), start(t)
	source.set(configs.Group, "jobs", deliveryLimit, "9")
	source.CreateTopic("_schemas", 1)
	b, q := source.backUp(t.TempDir()), restore.Request{Topics: []string{"orders"}, Without: []restore.Part{restore.ACLs}}
	says(t, target.restore(b, q).Notes, "the wrong schema", "group jobs are not restored.*"+deliveryLimit+"=9")
	q.As = "orders-before"
	if notes := fmt.Sprint(source.restore(b, q).Notes); strings.Contains(notes, "schema") {
		t.Errorf("a restore into the source has the notes %s", notes)
	}
}

func TestARestoreGivesNoAccessToTheTargetsOwnGroups(t *testing.T) {
	t.Parallel()
	source, target := sourceOfCases(t), start(t, secured...)
	rule := access.RuleOf(copycases.Allow("User:app", acl.Read, "bill*"))
	rule.Kind = kmsg.ACLResourceTypeGroup
	check(access.AddRules(source.ctx, source.client, []access.Rule{rule}))
	target.CreateTopic("invoices", 1)
	target.commit("billing", "invoices", 0)
	target.refuses(source.backUp(t.TempDir()), restore.Request{}, "own group billing: allow User:app")
}

func TestARestoreGivesNoAccessToTheTargetsOwnTransactionalIDs(t *testing.T) {
	t.Parallel()
	source, target := sourceOfCases(t), start(t, secured...)
	rule := access.RuleOf(copycases.Allow("User:app", acl.Write, "bill*"))
	rule.Kind = kmsg.ACLResourceTypeTransactionalId
	check(access.AddRules(source.ctx, source.client, []access.Rule{rule}))
	target.CreateTopic("invoices", 1)
	check(target.producer(kgo.TransactionalID("billing")).BeginTransaction())
	b := source.backUp(t.TempDir())
	target.refuses(b, restore.Request{}, "own transactional id billing: allow User:app")
	check(access.AddRules(target.ctx, target.client, []access.Rule{rule}))
	target.restore(b, restore.Request{})
}

func TestAnAuditLogDoesNotBlockTheRestoreOfACluster(t *testing.T) {
	t.Parallel()
	source, target := sourceOfCases(t), start(t, append(slices.Clip(secured), kafkatest.Property("audit.topic", "audit"))...)
	source.CreateTopic("audit", 1)
	source.write(source.client, "audit", "old")
	source.allowReading("User:auditor", "audit")
	source.set(configs.Broker, "", "log.retention.ms", "999999999")
	testrun.Await(t, time.Minute, "the audit log", func() bool {
		must(access.Rules(target.ctx, target.client, nil)) // a decision to log
		return must(target.admin.ListTopics(target.ctx)).Has("audit")
	})
	b := source.backUp(t.TempDir())
	says(t, target.restore(b, restore.Request{}).Notes, "audit is not restored.*--as audit-restored", "log.retention.ms")
	target.has(copycases.Topic, "0:a")
	target.restore(b, restore.Request{Topics: []string{"audit"}, As: "audit-restored"})
	target.has("audit-restored", "0:old")
}

func TestARestoreActivatesOnlyTheAllowsThatWereActive(t *testing.T) {
	t.Parallel()
	source, target := sourceOfCases(t), start(t, secured...)
	active := access.RuleOf(copycases.From("10.0.0.0/8", copycases.Allow("User:ann", acl.Read, copycases.Topic)))
	inactive, invalid := active, active
	inactive.Principal, inactive.Inactive = "User:bob", true
	invalid.Host, invalid.Inactive = "10.0.0.0/33", true
	check(access.AddRules(source.ctx, source.client, []access.Rule{active, inactive, invalid}))
	target.restore(source.backUp(t.TempDir()), restore.Request{})
	restored := must(access.Rules(target.ctx, target.client, nil))
	for _, want := range []access.Rule{active, inactive, invalid} {
		if !slices.Contains(restored, want) {
			t.Errorf("%#v lack %#v", restored, want)
		}
	}
}
