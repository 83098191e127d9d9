package node_test

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The peers in these tests advertise what release 0.9.0 does.
const (
	oldFeature, oldLevel = "millrace.version", 7
	upgradeAdvice        = "Upgrade all nodes to 0.10.0 first, or stop all nodes"
)

func TestUpgradeRefusesAnOldBroker(t *testing.T) {
	t.Parallel()
	f := startRelease(t, node.Binary(t), 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(f.members[0].ControllerAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	response, err := client.SeedBrokers()[0].RetriableRequest(t.Context(), &kmsg.BrokerRegistrationRequest{BrokerID: 2,
		Features: []kmsg.BrokerRegistrationRequestFeature{{Name: oldFeature, MaxSupportedVersion: oldLevel}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := kerr.ErrorForCode(response.(*kmsg.BrokerRegistrationResponse).ErrorCode); err != kerr.UnsupportedVersion {
		t.Errorf("the registration ends with %v", err)
	}
	f.running[0].AwaitOutput(t, upgradeAdvice, time.Minute)
}

func TestUpgradeRefusesAnOldController(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { // after the broker has been killed
		listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { serveOldVersions(t, conn) })
		}
	})

	s, addr := newSite(t, node.Binary(t), thisCommit), process.FreeAddr(t)
	file := s.writeFile("broker.properties", oracle.Properties(addr, "", "data", map[string]string{
		"process.roles": "broker", "listeners": "PLAINTEXT://" + addr, "controller.quorum.voters": "9@" + listener.Addr().String(),
	}))
	s.run("", "storage format -t 4L6g3nShT-eMCtK--X86sw -c", file)
	s.start("server", file).AwaitOutput(t, upgradeAdvice, time.Minute)
}

// serveOldVersions responds to ApiVersions, which is all that a node may send to an old controller.
func serveOldVersions(t *testing.T, conn net.Conn) {
	defer conn.Close()
	for head := make([]byte, wire.FrameHead); ; {
		if _, err := io.ReadFull(conn, head); err != nil {
			return
		}
		size, _ := wire.FrameSize(head, 1<<20)
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		header, _, err := wire.ParseRequestHeader(frame)
		if err != nil || header.Key != wire.KeyApiVersions {
			t.Errorf("the old controller gets the request %+v (%v)", header, err)
			return
		}
		versions := &wire.ApiVersionsResponse{SupportedFeatures: []wire.ApiVersionsResponseSupportedFeatures{{Name: oldFeature, MaxVersion: oldLevel}}}
		if _, err := conn.Write(wire.MessageResponse(header.Key, header.Version, header.CorrelationID, versions).Parts[0].Bytes); err != nil {
			return
		}
	}
}
