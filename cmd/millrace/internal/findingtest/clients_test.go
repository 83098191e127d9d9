package findingtest_test

import (
	"io"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

func init() {
	add(scenario{
		code: finding.NodeClientRefused, waits: 10 * time.Minute,
		play: func(s *scene) {
			conn, err := s.dialTCP(s.Context(), s.cluster.Addrs()[0])
			s.must(err)
			defer conn.Close()
			frame := wire.AppendRequestHeader(wire.BeginFrame(nil), wire.RequestHeader{Key: wire.KeyProduce, Version: 99, ClientID: "tracker"})
			wire.EndFrame(frame, 0)
			_, err = conn.Write(frame)
			s.must(err)
			_, err = io.ReadAll(conn)
			s.must(err)
			s.seeSaying("node/1/client/tracker", "Produce has versions 0 to 13, not 99")
			s.byHand("correct the protocol version", func() {})
		},
	})
}
