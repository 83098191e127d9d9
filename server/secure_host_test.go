package server

import (
	"testing"

	"github.com/millrace-io/millrace/config"
)

func TestACertificateMustNameTheHostThatOthersDial(t *testing.T) {
	for _, bound := range []string{"", "0.0.0.0", "127.0.0.1"} {
		c, err := NewConfig(config.PropertiesOf("process.roles", "broker,controller", "node.id", "2", "log.dirs", t.TempDir(),
			"listeners", "PLAINTEXT://:9092,CONTROLLER://"+bound+":9093", "advertised.listeners", "PLAINTEXT://broker.test:9092",
			"controller.listener.names", "CONTROLLER", "controller.quorum.voters", "1@one.test:9093,2@two.test:9093,3@three.test:9093"))
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []string{"broker.test", "two.test"} {
			if got := c.dialedHost(c.Listeners[i]); got != want {
				t.Errorf("%s is dialed as %q, want %q", c.Listeners[i], got, want)
			}
		}
	}
}
