package reporter_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

// manner is how a broker meets a report.
type manner int

const (
	takes manner = iota
	ignores
	denies
	hangs
	lacksController
)

// cluster has two brokers that speak just enough of the protocol. It is also the log of its reporter.
type cluster struct {
	mu      sync.Mutex
	manners map[string]manner // by address
	reports []finding.ServiceReport
	log     strings.Builder
}

var hosts = []string{"one.test", "two.test"}

func (c *cluster) set(first, second manner) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.manners = map[string]manner{hosts[0] + ":1": first, hosts[1] + ":1": second}
}

func (c *cluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

// after lets time pass, and returns the reports that were taken since the last call.
func (c *cluster) after(d time.Duration) (reports []finding.ServiceReport) {
	time.Sleep(d)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	reports, c.reports = c.reports, nil
	return reports
}

func (c *cluster) dial(_ context.Context, _, address string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		for size := make([]byte, 4); ; {
			if _, err := io.ReadFull(far, size); err != nil {
				return
			}
			frame := make([]byte, binary.BigEndian.Uint32(size))
			if _, err := io.ReadFull(far, frame); err != nil {
				return
			}
			if answer := c.answer(address, frame); answer != nil {
				far.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...))
			}
		}
	}()
	return near, nil
}

func (c *cluster) answer(address string, frame []byte) []byte {
	request := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
	request.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
	header := slices.Clone(frame[4:8])
	switch response := request.ResponseKind().(type) {
	case *kmsg.ApiVersionsResponse:
		response.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Metadata.Int16(), MaxVersion: 4}, {ApiKey: kmsg.DescribeCluster.Int16()}}
		return response.AppendTo(header)
	case *kmsg.MetadataResponse:
		response.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: hosts[0], Port: 1}, {NodeID: 2, Host: hosts[1], Port: 1}}
		return response.AppendTo(header)
	}
	describe, response := request.(*kmsg.DescribeClusterRequest), kmsg.NewPtrDescribeClusterResponse()
	response.Brokers = []kmsg.DescribeClusterResponseBroker{{NodeID: 1, Host: hosts[0], Port: 1}, {NodeID: 2, Host: hosts[1], Port: 1}}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch c.manners[address] {
	case hangs:
		return nil
	case lacksController:
		response.ErrorCode = kerr.NotController.Code
	case denies:
		response.ErrorCode = kerr.ClusterAuthorizationFailed.Code
	case takes:
		_ = describe.ReadFrom(frame[10+binary.BigEndian.Uint16(frame[8:])+1:]) // behind the client id and the tags of the header
		describe.UnknownTags.Each(func(_ uint32, field []byte) {
			_, n := binary.Uvarint(field)
			if s, err := finding.ParseSubmission(field[n:]); err == nil {
				c.reports = append(c.reports, *s.Report)
				response.UnknownTags.Set(finding.SubmissionTag, []byte{1})
			}
		})
	}
	return response.AppendTo(append(header, 0))
}

func start(t *testing.T, first, second manner) (*cluster, *reporter.Reporter) {
	c := &cluster{}
	c.set(first, second)
	r := reporter.New(reporter.Config{Service: "connect/workers", Topic: "configs", Log: slog.New(slog.NewTextHandler(c, nil))})
	r.Start([]kgo.Opt{kgo.SeedBrokers(hosts[0] + ":1"), kgo.Dialer(c.dial)})
	t.Cleanup(func() { r.Stop(nil) })
	return c, r
}

func raise(r *reporter.Reporter) {
	r.Board.Event(finding.ConnectorMissedRecords, "connector/archive", "7 records")
}

func page(r *reporter.Reporter, path string) string {
	answer := httptest.NewRecorder()
	reporter.Group{r}.WithEndpoints(nil, nil).ServeHTTP(answer, httptest.NewRequest("GET", path, nil))
	return answer.Body.String()
}

func TestAReportGoesOutEveryTenSecondsAndAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := start(t, takes, takes)
		if got := c.after(32 * time.Second); len(got) != 4 || got[0].Phase != finding.OneOff || got[0].Topic != "configs" {
			t.Errorf("in 32 s: %+v", got)
		}
		r.Enrol()
		if got := c.after(time.Second); len(got) != 1 || got[0].Phase != finding.Running {
			t.Errorf("after the start: %+v", got)
		}
		raise(r)
		if got := c.after(3 * time.Second); len(got) != 1 || len(got[0].Findings) != 1 {
			t.Errorf("after a change: %+v", got)
		}
		if gauge := page(r, "/metrics"); gauge != "" || c.log.Len() > 0 {
			t.Errorf("the service exports %q, and logs %q", gauge, &c.log)
		}
	})
}

func TestAServiceWithoutATopicNeedsOnlyTheRightToOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("allow.everyone.if.no.acl.found", "true"),
			kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
		admin := kadm.NewClient(c.Client())
		topic := kadm.NewACLs().Topics("_millrace-services").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts("*")
		cluster := kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts("*")
		allow := func(entry *kadm.ACLBuilder, op kadm.ACLOperation) {
			if _, err := admin.CreateACLs(t.Context(), entry.Operations(op)); err != nil {
				t.Fatal(err)
			}
		}
		allow(topic, kadm.OpDescribe)
		allow(cluster, kadm.OpAlter) // for the next entry
		r := reporter.New(reporter.Config{Service: "rest-proxy/shop"})
		r.Start(c.KafkaOpts())
		defer r.Stop(nil)
		if time.Sleep(15 * time.Second); page(r, "/metrics") == "" {
			t.Error("the cluster takes reports without the right")
		}
		allow(topic, kadm.OpWrite)
		if time.Sleep(15 * time.Second); page(r, "/metrics") != "" {
			t.Error("the cluster takes no reports with the right")
		}
	})
}

func TestTheLastReportSaysHowAServiceHasEnded(t *testing.T) {
	for name, row := range map[string]struct {
		enrols   bool
		failure  error
		phase    finding.Phase
		findings int
	}{
		"a clean stop":   {true, nil, finding.Stopping, 0},
		"a failure":      {true, errors.New("broken"), finding.Running, 1},
		"a failed start": {false, errors.New("broken"), finding.OneOff, 0},
		"a one-off run":  {false, nil, finding.OneOff, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, r := start(t, takes, takes)
			if raise(r); row.enrols {
				r.Enrol()
			}
			c.after(5 * time.Second)
			r.Stop(row.failure)
			if got := c.after(time.Minute); len(got) != 1 || got[0].Phase != row.phase || len(got[0].Findings) != row.findings {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}

func TestACleanStopIsReportedAlsoAfterAReportHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := start(t, takes, takes)
		r.Enrol()
		c.after(5 * time.Second)
		c.set(lacksController, lacksController)
		c.after(10 * time.Second)
		c.set(takes, takes)
		r.Stop(nil)
		if got := c.after(time.Minute); len(got) != 1 || got[0].Phase != finding.Stopping {
			t.Errorf("the cluster gets %+v", got)
		}
	})
}

func TestAServiceExportsWhatNoClusterTakes(t *testing.T) {
	const sample = `millrace_findings{code="connector.missed_records",muted="false",severity="warning"} 1`
	for name, m := range map[string]manner{"Apache Kafka": ignores, "no right": denies, "no answer": hangs} {
		synctest.Test(t, func(t *testing.T) {
			c, r := start(t, m, m)
			raise(r)
			c.after(5 * time.Minute)
			if gauge, list := page(r, "/metrics"), page(r, "/findings"); !strings.Contains(gauge, sample) || !strings.Contains(list, "7 records") {
				t.Errorf("%s: the service has %s and\n%s", name, list, gauge)
			}
			if log := c.log.String(); strings.Count(log, "\n") != 1 {
				t.Errorf("%s: the log has\n%s", name, log)
			}
			c.set(takes, takes)
			if got := c.after(time.Minute); len(got) == 0 || page(r, "/metrics") != "" {
				t.Errorf("%s: the cluster takes reports again, and gets %d", name, len(got))
			}
		})
	}
}

func TestReportsFindTheBrokerThatTakesThem(t *testing.T) {
	for name, first := range map[string]manner{"an earlier release": ignores, "a broker that hangs": hangs} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := start(t, takes, takes)
			c.after(time.Second)
			c.set(first, takes)
			if got := c.after(time.Minute); len(got) < 5 || c.log.Len() > 0 {
				t.Errorf("beside %s, %d reports arrive in a minute: %s", name, len(got), &c.log)
			}
		})
	}
}

func TestNeitherTheClusterNorACheckHoldsUpAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, r := start(t, takes, takes)
		disk := make(chan struct{})
		defer close(disk)
		r.Board.Add(finding.Source{Name: "the disk", Check: func(context.Context, *finding.Round) error { <-disk; return nil }})
		c.after(6 * time.Second)
		c.set(hangs, hangs)
		began := time.Now()
		if r.Stop(nil); time.Since(began) > 2*time.Second {
			t.Errorf("the stop takes %v", time.Since(began))
		}
	})
}
