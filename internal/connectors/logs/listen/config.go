// Package listen receives lines or JSON over TCP, UDP or HTTP, as Logstash's inputs tcp, udp and http do.
package listen

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// Source listens on one port, and makes an event of each line, datagram, request or JSON object.
var Source = connect.Source{
	Class: "io.millrace.connect.logs.ListenSourceConnector", Version: "1.0",
	Doc:      "Receives lines or JSON over TCP, UDP or HTTP.",
	Config:   slices.Concat(connect.ConfigDef{protocol, port}, accept.Keys, connect.ConfigDef{user, password}, lines.EventKeys, lines.TextKeys),
	Validate: validate, Plan: lines.Plan, Open: open, InFlightBytes: lines.InFlightBytes,
}

const (
	overTCP  = "tcp"
	overUDP  = "udp"
	overHTTP = "http"
)

var (
	protocol = connect.Required[string]("protocol", "tcp, udp or http.", connect.AnyCase(overTCP, overUDP, overHTTP))
	port     = connect.Required[int]("port", "The port to listen on.", connect.AtLeast(1), connect.AtMost(65535))
	user     = connect.Optional("http.user", "", "If it is set, a request needs HTTP Basic authentication with this user name.", connect.NullDefault())
	password = connect.Optional("http.password", connect.Password(""), "The password for HTTP Basic authentication.", connect.NullDefault())
)

func validate(_ context.Context, c connect.Config) []connect.KeyError {
	over, impossible := protocol.Get(c), ""
	if over != overTCP {
		impossible = "lines are joined only with protocol=tcp. With codec=plain a datagram or a body is one event"
	}
	wrong := append(lines.CheckEvents(c), lines.CheckText(c, impossible)...)
	only := func(acts bool, where string, keys ...connect.Setting) {
		for _, key := range keys {
			name := key.Info().Name
			if value, _ := c.Lookup(name); value != "" && !acts {
				wrong = append(wrong, connect.KeyError{Key: name, Err: fmt.Errorf("%s acts only with %s", name, where)})
			}
		}
	}
	only(over != overUDP, "protocol=tcp or http", accept.Certificate, accept.MaxConnections)
	only(over == overTCP, "protocol=tcp", accept.Idle)
	only(over == overHTTP, "protocol=http", user, password)
	only(user.Get(c) != "", "http.user", password)
	only(password.Get(c) != "", "http.password", user)
	return wrong
}
