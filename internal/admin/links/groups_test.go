package links_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/kafkatest"
)

// setOffset gives a group an offset in partition 0 of orders.
func setOffset(t *testing.T, c *kafkatest.Cluster, groupType, name string, offset int64) {
	admin, g := kadm.NewClient(c.Client()), &groups.Group{Name: name, Type: groupType}
	testrun.Await(t, time.Minute, "the offset of "+name, func() bool {
		refused, err := groups.Commit(t.Context(), admin, g, offsets.Map{{Topic: "orders"}: offset})
		return err == nil && len(refused) == 0
	})
}

// configureWorkers changes settings of the group workers. A key without a value is deleted.
func configureWorkers(t *testing.T, c *kafkatest.Cluster, settings ...string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers"}
	for _, setting := range settings {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: setting, Op: kmsg.IncrementalAlterConfigOpDelete}
		if key, value, sets := strings.Cut(setting, "="); sets {
			change = kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value}
		}
		resource.Configs = append(resource.Configs, change)
	}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = append(request.Resources, resource)
	response, err := request.RequestWith(t.Context(), c.Client())
	noError(t, err)
	noError(t, kafkaerr.Code(response.Resources[0].ErrorCode, response.Resources[0].ErrorMessage))
}

// linkGroups returns a link that copies orders and all groups.
func linkGroups(t *testing.T, source, here *kafkatest.Cluster, standby bool) *links.Link {
	settings := map[string]string{"bootstrap.servers": source.Addrs()[0], "link.topics": "orders", "link.groups": ".*",
		"link.refresh.ms": "200", linkproto.StandbyKey: fmt.Sprint(standby)}
	l, err := links.Create(t.Context(), here.Client(), "far", settings, false)
	noError(t, err)
	_, err = l.Refresh(t.Context())
	noError(t, err)
	return l
}

// awaitVerdict waits for the readiness of a standby, or the plan of another link's promotion, to have all the texts in its findings. Unless it
// is to be ready, only the findings that block count.
func awaitVerdict(t *testing.T, l *links.Link, ready bool, texts ...string) {
	t.Helper()
	verdict := func() (bool, []links.Finding, error) {
		status, err := l.Assess(t.Context())
		if err == nil && status.Standby != nil {
			return status.Standby.Ready, status.Standby.Findings, nil
		}
		plan, errPlan := l.Plan(t.Context(), links.Choice{})
		if err = cmp.Or(err, errPlan); err != nil {
			return false, nil, err
		}
		return plan.Ready, plan.Findings, nil
	}
	var last string
	testrun.Await(t, 30*time.Second, fmt.Sprintf("ready=%v with %q", ready, texts), func() bool {
		isReady, found, err := verdict()
		found = slices.DeleteFunc(found, func(f links.Finding) bool { return !ready && !f.Blocks })
		if now := fmt.Sprint(isReady, found, err); now != last {
			t.Log(now)
			last = now
		}
		matches := err == nil && isReady == ready
		for _, text := range texts {
			matches = matches && strings.Contains(last, text)
		}
		return matches
	})
}

func TestOnlyAGroupSettingThatDecidesAboutRecordsStopsAPromotion(t *testing.T) {
	t.Parallel()
	source, here := startWith(t, "orders", kafkatest.Property("group.share.max.session.timeout.ms", "90000")), kafkatest.Start(t)
	configureWorkers(t, source, "share.record.lock.duration.ms=20000", "share.session.timeout.ms=90000", "share.delivery.count.limit=3")
	configureWorkers(t, here, "share.record.lock.duration.ms=40000")
	setOffset(t, source, groups.Share, "workers", 0)
	l := linkGroups(t, source, here, false)
	awaitVerdict(t, l, true, "share.record.lock.duration.ms is 20000 there and 40000 here", "this cluster refuses")

	configureWorkers(t, source, "share.delivery.count.limit=4") // 3 was copied, although the timeout was refused
	awaitVerdict(t, l, false, "share.delivery.count.limit is 4 there and 3 here")
}

func TestAStandbyIsNotReadyWithAGroupSettingThatTheActiveClusterHasRemoved(t *testing.T) {
	t.Parallel()
	active, standby := startWith(t, "orders"), kafkatest.Start(t)
	configureWorkers(t, active, "share.delivery.count.limit=2", "share.record.lock.duration.ms=20000")
	setOffset(t, active, groups.Share, "workers", 0)
	l := linkGroups(t, active, standby, true)
	awaitVerdict(t, l, true)

	configureWorkers(t, active, "share.delivery.count.limit", "share.record.lock.duration.ms")
	awaitVerdict(t, l, false, "share.delivery.count.limit is not set there and 2 here", "config unset group")
	configureWorkers(t, standby, "share.delivery.count.limit")
	awaitVerdict(t, l, true, "share.record.lock.duration.ms is not set there and 20000 here")
	configureWorkers(t, standby, "share.auto.offset.reset=earliest")
	awaitVerdict(t, l, true, "share.auto.offset.reset is not set there and earliest here")
}

func TestAStandbyIsNotReadyWithAGroupThatHasRunOnlyInADrill(t *testing.T) {
	t.Parallel()
	active, standby := startWith(t, "orders"), kafkatest.Start(t)
	setOffset(t, active, groups.Share, "followed", 0)
	l := linkGroups(t, active, standby, true)
	setOffset(t, standby, groups.Share, "workers", 1)
	awaitVerdict(t, l, true, "the group workers has offsets in orders here") // before a drill, it may be the standby's own

	_, err := l.Promote(t.Context(), links.Choice{Force: true}, 0, nil)
	noError(t, err)
	setOffset(t, standby, groups.Classic, "reports", 1)
	l, err = links.Open(t.Context(), standby.Client(), "far")
	noError(t, err)
	_, err = l.Back(t.Context(), nil, 10)
	noError(t, err)
	if fmt.Sprint(l.OnlyHere) != "[reports workers]" {
		t.Errorf("link back names the groups %v", l.OnlyHere)
	}
	for _, name := range []string{"reports", "workers"} {
		awaitVerdict(t, l, false, "`millrace group delete "+name+"`")
		noError(t, groups.Delete(t.Context(), standby.Client(), name)[name])
	}
	awaitVerdict(t, l, true)
}
