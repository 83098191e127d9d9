// Package syslog receives messages of syslog and copies them into Kafka.
package syslog

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// Source listens for syslog messages over UDP, TCP or TLS, in the formats of RFC 3164 and RFC 5424.
var Source = connect.Source{
	Class: "io.confluent.connect.syslog.SyslogSourceConnector", Version: "1.0", Aliases: []string{"SyslogSourceConnector"},
	Doc:    "Receives syslog messages over UDP, TCP or TLS.",
	Config: definition, Validate: validate, Open: open,
}

const (
	udp    = "UDP"
	tcp    = "TCP"
	tcpSSL = "TCPSSL"
)

var (
	topic    = connect.Optional("topic", "syslog", "The topic for the messages.", connect.NotEmpty(), connect.Formerly("topic.prefix"))
	listener = connect.Optional("syslog.listener", udp, "The transport: UDP, TCP, or TCPSSL (TLS).", connect.AnyCase(udp, tcp, tcpSSL))
	port     = connect.Required[int]("syslog.port", "The port to listen on.", connect.AtLeast(1), connect.AtMost(65535))
	host     = connect.Optional("syslog.host", "", "The address to listen on. By default it is every address of the machine.",
		connect.NullDefault(), connect.Formerly("syslog.listen.address"))
	certificate = connect.Optional("syslog.ssl.certificate.location", "", "For TCPSSL: a PEM file with the certificate of this server.",
		connect.NullDefault(), connect.Formerly("syslog.ssl.cert.chain.path"))
	key = connect.Optional("syslog.ssl.key.location", "", "A PEM file with its key. By default the file of the certificate has it.",
		connect.NullDefault(), connect.Formerly("syslog.ssl.key.path"))
	keyPassword = connect.Optional("syslog.ssl.key.password", connect.Password(""), "The password of that key, if it is encrypted.", connect.NullDefault())
	authorities = connect.Optional("syslog.ssl.client.ca.location", "",
		"A PEM file of CA certificates. If it is set, a sender needs a certificate signed by one of them (mTLS).", connect.NullDefault())
	largest = connect.Optional("syslog.max.message.bytes", 64<<10,
		"The largest message. A longer one is truncated, and its record has the header syslog.cut.", connect.AtLeast(480), connect.AtMost(16<<20))
	waiting = connect.Optional("syslog.queue.size", 10_000,
		"How many messages may wait for Kafka. Beyond that TCP senders wait, and UDP messages are dropped and counted in the log.",
		connect.AtLeast(1), connect.Formerly("syslog.queue.max.size"))
	batchSize = connect.Optional("syslog.queue.batch.size", 2000, "How many messages the worker takes from the queue at once.", connect.AtLeast(1),
		connect.Lenient())
	reverse = connect.Optional("syslog.reverse.dns.remote.ip", false, "Whether remoteAddress has the DNS name of the sender, once it is known.")
	zone    = connect.Optional("syslog.timezone", "",
		"The time zone of messages that name none, such as Europe/Berlin. By default it is that of the machine.", connect.NullDefault(),
		connect.Check(func(name string) error { _, err := locationOf(name); return err }))

	built = connect.ConfigDef{topic, listener, host, port, certificate, key, keyPassword, authorities, largest, waiting, batchSize, reverse, zone}

	definition = slices.Concat(built, lines.JoinKeys, connect.ConfigDef{
		connect.Refused("syslog.ssl.self.signed.certificate.enable",
			"Create a certificate that the senders can trust, and set syslog.ssl.certificate.location.", "false").
			When(func(c connect.Config) bool { return listener.Get(c) == tcpSSL }),
		connect.Ignored("syslog.ssl.provider", "It selects an implementation of TLS in Java."),
		connect.Ignored("syslog.backoff.millis", "The task is woken by the next message, and does not poll."),
		connect.Ignored("syslog.write.timeout.millis", "While the queue is full, TCP senders wait without a limit, and UDP messages are dropped at once."),
	})
)

func locationOf(name string) (*time.Location, error) {
	if name == "" {
		return time.Local, nil
	}
	return time.LoadLocation(name)
}

func validate(_ context.Context, c connect.Config) []connect.KeyError {
	if listener.Get(c) == tcpSSL && certificate.Get(c) == "" {
		return []connect.KeyError{{Key: certificate.Info().Name, Err: errors.New("TCPSSL needs a certificate")}}
	}
	if listener.Get(c) == udp {
		return lines.CheckJoining(c, "over UDP each datagram is one message")
	}
	return lines.CheckJoining(c, "")
}
