package restproxy_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

func (l *ledger) startWithRights(t *testing.T) {
	l.start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	_, err := l.admin.CreateACLs(t.Context(),
		kadm.NewACLs().Topics("t").Groups("g").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").Operations(kadm.OpAll))
	l.must(err)
}

func deny(operation kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").DenyHosts("*").Operations(operation)
}

func TestARevokedRightIsReportedAndCostsNoRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, rule := range map[string]*kadm.ACLBuilder{
		"read": deny(kadm.OpRead).Topics("t"), "topic": deny(kadm.OpAll).Topics("t"), "group": deny(kadm.OpAll).Groups("g"),
	} {
		for n := range 4 {
			l := &ledger{reset: "latest", member: n&1 != 0, auto: n&2 != 0}
			t.Run(fmt.Sprintf("%s member=%t auto=%t", name, l.member, l.auto), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l.startWithRights(t)
					l.begin()
					l.write()
					l.read()
					l.do("POST", ledgerInstance+"/offsets", "")
					_, err := l.admin.CreateACLs(t.Context(), rule)
					l.must(err)
					for round := range 3 {
						if round == 1 && l.member { // a rebalance without the right
							l.do("POST", "", `{"name":"b"}`)
							l.do("POST", "/instances/b/subscription", `{"topics":["other"]}`)
						}
						time.Sleep(20 * time.Second)
						_, err := l.send("GET", ledgerInstance+"/records", "")
						if (l.member || name != "group") && !strings.Contains(fmt.Sprint(err), "40301") {
							t.Errorf("request %d without the right returned %v", round, err)
						}
					}
					_, err = l.admin.DeleteACLs(t.Context(), rule)
					l.must(err)
					l.changed()
					time.Sleep(time.Minute)
					for range 2 { // errors from before the grant
						l.send("GET", ledgerInstance+"/records?max_bytes=1", "")
					}
					l.read()
				})
			})
		}
	}
}

// hider denies the topic to the first OffsetFetch of its connections, and to no other request.
type hider struct {
	*ledger
	turn   chan struct{} // held during each write; a mutex would stop the bubble's clock
	hidden bool
}

func (h *hider) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := h.cluster.Dialer()(ctx, network, address)
	return hidingConn{conn, h}, err
}

type hidingConn struct {
	net.Conn
	hider *hider
}

func (c hidingConn) Write(request []byte) (int, error) {
	h := c.hider
	h.turn <- struct{}{}
	defer func() { <-h.turn }()
	if h.hidden || kmsg.Key(binary.BigEndian.Uint16(request[4:])) != kmsg.OffsetFetch {
		return c.Conn.Write(request)
	}
	h.hidden = true
	rule := deny(kadm.OpAll).Topics("t")
	synctest.Wait() // until the broker has authorized the earlier requests
	_, createErr := h.admin.CreateACLs(h.Context(), rule)
	synctest.Wait()
	n, writeErr := c.Conn.Write(request)
	synctest.Wait()
	_, deleteErr := h.admin.DeleteACLs(h.Context(), rule)
	synctest.Wait()
	if err := errors.Join(createErr, deleteErr); err != nil {
		h.Error(err)
	}
	return n, writeErr
}

// Brokers learn of a granted right one after the other. Here the coordinator is the last.
func TestAnOffsetThatTheCoordinatorHidesIsNotReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{reset: "latest", auto: true}
		l.startWithRights(t)
		l.begin()
		l.do("DELETE", ledgerInstance, "")
		l.commitIf(true)
		l.write()
		h := &hider{ledger: l, turn: make(chan struct{}, 1)}
		p, err := restproxy.New(restproxy.Config{Kafka: append(l.cluster.KafkaOpts(), kgo.Dialer(h.dial))})
		l.must(err)
		defer p.Close()
		l.proxy = p.Handler()
		l.begin()
		l.read()
	})
}
