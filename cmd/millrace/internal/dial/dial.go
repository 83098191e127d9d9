// Package dial connects a command to a cluster: it loads the Kafka client properties, applies their security settings, and
// explains the failure when no broker answers.
package dial

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// DefaultBootstrap is where a command looks for a cluster that it was told nothing about.
const DefaultBootstrap = client.DefaultBootstrap

// Properties are those of a Kafka client, such as bootstrap.servers and security.protocol.
type Properties = client.Properties

// Load reads the properties file of --command-config; an empty name is no file. A bootstrap address that is
// not empty replaces the file's.
func Load(file, bootstrap string) (Properties, error) {
	p, err := LoadUnder(file, nil)
	if err == nil && bootstrap != "" {
		p["bootstrap.servers"] = bootstrap
	}
	return p, err
}

// LoadUnder is Load with properties of the command line, which replace those of the file. Both may have variables and the settings
// of their providers (KIP-421).
func LoadUnder(file string, above map[string]string) (Properties, error) {
	if file == "" {
		return client.Parse("", above)
	}
	text, err := smallfile.ReadText(file, smallfile.Properties)
	if err != nil {
		return nil, err
	}
	p, err := client.Parse(text, above)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

// reachTimeout bounds how long a command tries to reach a first broker. A refused connection is known at once;
// this is for addresses that swallow packets.
const reachTimeout = 10 * time.Second

// Open makes a client and checks that a broker answers, so that a wrong address gives an error at once instead of a long wait. The
// caller closes the client.
func Open(ctx context.Context, p Properties, more ...kgo.Opt) (*kgo.Client, error) {
	options, err := Options(ctx, p)
	if err != nil {
		return nil, err
	}
	client, err := transport.NewClient(append(options, more...)...)
	if err != nil {
		return nil, err
	}
	reach, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if err := ping(reach, p, client); err != nil {
		client.Close()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, unreachable(p, err)
	}
	return client, nil
}

// ping returns when some broker has responded, and has told the client of the others.
func ping(ctx context.Context, p Properties, client *kgo.Client) error {
	servers, err := p.Bootstrap()
	if err != nil || len(servers) == 1 {
		return client.Ping(ctx)
	}
	for range servers { // in a rolling restart, a broker can stop just after it has responded
		var first int
		if first, err = firstToRespond(ctx, client.SeedBrokers()); err != nil {
			return err
		}
		err = cmp.Or(client.UpdateSeedBrokers(servers[first]), client.Ping(ctx), client.UpdateSeedBrokers(servers...))
		if err == nil {
			break
		}
	}
	return err
}

// firstToRespond returns the index of a running broker. It sends a request to all at once, because one that is gone may drop packets
// until the timeout.
func firstToRespond(ctx context.Context, seeds []*kgo.Broker) (index int, err error) {
	type response struct {
		from int
		err  error
	}
	responses := make(chan response, len(seeds))
	for i, seed := range seeds {
		go func() {
			request := kmsg.NewPtrMetadataRequest()
			request.Topics = []kmsg.MetadataRequestTopic{} // the brokers alone
			_, err := seed.Request(ctx, request)
			responses <- response{i, err}
		}()
	}
	for range seeds {
		r := <-responses
		if r.err == nil {
			return r.from, nil
		}
		err = r.err
	}
	return 0, err
}

// Await is Open, but waits for a cluster that is about to start, as Kafka's clients do. It calls tell once, with the reason for
// the wait.
func Await(ctx context.Context, p Properties, timeout time.Duration, onWait func(error), more ...kgo.Opt) (*kgo.Client, error) {
	for deadline, notified := time.Now().Add(timeout), false; ; notified = true {
		client, err := Open(ctx, p, more...)
		away, ok := errors.AsType[*Unreachable](err)
		if !ok || !away.mayCome() || time.Now().After(deadline) {
			return client, err
		}
		if !notified {
			onWait(away)
		}
		if retry.Sleep(ctx, 100*time.Millisecond) != nil { // poll: there is no event for a broker that starts
			return nil, context.Cause(ctx)
		}
	}
}

// unreachable says that no broker answered, and what to do about it.
func unreachable(p Properties, err error) error {
	servers, _ := p.Bootstrap()
	where := strings.Join(servers, ", ")
	var refused *kerr.Error
	if errors.As(err, &refused) { // a broker did answer, and said no
		return fmt.Errorf("the broker at %s refused the client: %w", where, kafkaerr.Explain(err))
	}
	if nothing, ok := errors.AsType[*client.NoCredentials](err); ok {
		return nothing
	}
	reason := err.Error()
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Err != nil {
		reason = strings.TrimPrefix(network.Err.Error(), "connect: ")
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return &Unreachable{Servers: servers, Cause: err, sentence: fmt.Sprintf(
			"no broker answers on %s (nothing within %v): check the address (--bootstrap-server) and the firewall. A running node does not "+
				"answer while it waits for the controllers, or at its connection limit (max.connections, ulimit -n); its log says so", where, reachTimeout)}
	}
	if _, closed := errors.AsType[*kgo.ErrFirstReadEOF](err); closed {
		return &Unreachable{Servers: servers, Cause: err, sentence: fmt.Sprintf(
			"what listens on %s closes the connection at once: it may be a controller listener (--bootstrap-controller), or want TLS or SASL (security.protocol in --command-config)", where)}
	}
	if errors.Is(err, io.EOF) {
		return &Unreachable{Servers: servers, Cause: err, sentence: fmt.Sprintf(
			"no broker answers on %s (it closed the connection): check security.protocol and the broker's log. A broker that has just "+
				"lost contact with all other nodes refuses clients for about 10 s, so try again", where)}
	}
	return &Unreachable{Servers: servers, Cause: err, sentence: fmt.Sprintf(
		"no broker answers on %s (%s): is it running? start one with `millrace up`, or say where it is with --bootstrap-server", where, reason)}
}

// Unreachable is the error of Open when no broker answered.
type Unreachable struct {
	Servers  []string
	Cause    error
	sentence string
}

// mayCome reports whether waiting may help, which Kafka's clients do not believe of a name that does not exist, nor of a
// certificate that is not trusted.
func (u *Unreachable) mayCome() bool {
	if name, unknown := errors.AsType[*net.DNSError](u.Cause); unknown && name.IsNotFound {
		return false
	}
	_, distrusted := errors.AsType[*tls.CertificateVerificationError](u.Cause)
	return !distrusted
}

func (u *Unreachable) Error() string { return u.sentence }
func (u *Unreachable) Unwrap() error { return u.Cause }
