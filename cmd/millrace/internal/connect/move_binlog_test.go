package connect

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// oneRecord is a task that writes a record and has its offset stored.
type oneRecord struct {
	host    *sdk.SourceContext
	records []sdk.SourceRecord
}

func (t *oneRecord) Poll(context.Context) (records []sdk.SourceRecord, err error) {
	records, t.records = t.records, nil
	t.host.RequestCommit()
	return records, io.EOF
}

// fakeBinlog is a source whose first task stays inside a transaction, and whose next one ends it.
func fakeBinlog(ddl *atomic.Value) sdk.Source {
	return sdk.Source{Class: "com.example.MySqlConnector", Version: "1",
		Plan: func(_ context.Context, c sdk.Config, _ int) ([]sdk.Config, error) {
			if offset, asked := c.Lookup("millrace.move.offset.shop"); asked {
				c = c.With("millrace.move.gap", "").With("millrace.move.ddl", ddl.Load().(string))
				if strings.Contains(offset, "doubts") {
					c = c.With("millrace.move.gap", "an incident", "millrace.move.risk", "A risk.")
				}
			}
			return []sdk.Config{c}, nil
		},
		Open: func(_ context.Context, _ sdk.Config, host *sdk.SourceContext) (sdk.SourceTask, error) {
			r := sdk.SourceRecord{From: host.Partition(sdk.Fields{"server": "shop"}), At: sdk.Fields{"file": "binlog.1", "pos": int64(4)}}
			if r.Topic = "shop"; r.From.Stored() == nil {
				r.At["millrace"] = `{"partial":[{}],"doubts":[{}]}`
			}
			return &oneRecord{host, []sdk.SourceRecord{r}}, nil
		}}
}

func TestACaptureGoesToDebeziumBetweenTransactions(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c, ddl := kafkatest.Start(t), new(atomic.Value)
	java, ours := startSide(t, c, "java", nil, fakeBinlog(ddl)), startSide(t, c, "ours", nil, fakeBinlog(ddl))
	java.root.Store(strings.Replace(java.get(t, "/"), `"millrace"`, `"0123abc"`, 1))
	ours.send(t, "PUT", "/connectors/n/config", `{"connector.class":"com.example.MySqlConnector","topic.prefix":"shop",
		"schema.history.internal.kafka.bootstrap.servers":"127.0.0.1:9092"}`)
	inside := func() bool { return strings.Contains(ours.get(t, "/connectors/n/offsets"), "partial") }
	testrun.Await(t, time.Minute, "an offset", inside)

	ddl.Store("an ALTER")
	ours.refuses(t, moveTo(java, "n"), "misread the rows before an ALTER")
	ddl.Store("")
	plan := ours.must(t, moveTo(java, "n")+" --dry-run table.include.list=shop.more")
	for _, warning := range []string{"without an error: an incident", "may differ", "A risk.", "table.include.list during a move"} {
		if !strings.Contains(plan, warning) {
			t.Errorf("the plan lacks %q:\n%s", warning, plan)
		}
	}
	if out := ours.must(t, moveTo(java, "n")+" --settle 200ms"); inside() {
		t.Errorf("the origin has stopped inside a transaction:\n%s", out)
	}
	if config := java.get(t, "/connectors/n/config"); !strings.Contains(config, `"recovery"`) || !strings.Contains(config, "-moved-") {
		t.Errorf("Debezium has %s", config)
	}
	java.must(t, moveTo(ours, "n"))
	if config := ours.get(t, "/connectors/n/config"); !strings.Contains(config, `"debezium.takeover":"true"`) {
		t.Errorf("Millrace has %s", config)
	}
}
