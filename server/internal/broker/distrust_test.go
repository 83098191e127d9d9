package broker

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replication"
)

func TestADistrustedBrokerRegistersAgainOnlyWithAControllerOfTheLastRelease(t *testing.T) {
	s := newScript(t).started()
	incarnation := s.l.registration.IncarnationID
	exchange := func(distrusted, known bool) (again bool) {
		beat := s.after(250 * time.Millisecond).beats()
		beat.Distrusted = distrusted
		response := &wire.BrokerHeartbeatResponse{IsFenced: beat.WantFence, KnowsDistrust: known}
		s.l.handleResponse(response, nil, s.now)
		return s.l.noteDistrust(beat, response, s.now)
	}
	for _, distrusted := range []bool{false, false, true, true} {
		if exchange(distrusted, distrusted) {
			t.Fatalf("it registers again; distrusted: %t", distrusted)
		}
		s.is(Running)
	}
	if exchange(true, false) || !exchange(true, false) {
		t.Fatal("it does not register again exactly when it has been fenced")
	}
	m, _ := s.l.next(s.now)
	r, ok := m.(*wire.BrokerRegistrationRequest)
	if !ok || r.IncarnationID == incarnation || r.PreviousBrokerEpoch != replication.UntrustedBrokerEpoch || r.Distrusted {
		t.Fatalf("the next request is %+v", m)
	}
	s.registered(20)
	if s.beats().WantFence {
		t.Error("it stays fenced")
	}
}
