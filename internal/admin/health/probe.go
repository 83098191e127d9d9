package health

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// probe is a client that connects to one address only. A client of the whole cluster would not work, because it takes its list of brokers from
// whichever broker answers, and on another machine an advertised localhost can be a broker of any cluster.
type probe struct {
	client *kgo.Client
	chain  atomic.Pointer[[]*x509.Certificate] // of the last connection; nil without TLS
}

// newProbe returns a probe with the dialer and the credentials of another client.
func newProbe(like *kgo.Client, address string) (*probe, error) {
	p := new(probe)
	client, err := transport.NewClient(slices.Concat(like.Opts(), []kgo.Opt{kgo.SeedBrokers(address), kgo.DisableClientMetrics(), kgo.WithHooks(p)})...)
	p.client = client
	return p, err
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (p *probe) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if secure := transport.TLS(conn); secure != nil && err == nil {
		p.chain.Store(new(secure.ConnectionState().PeerCertificates))
	}
}

// Request implements kmsg.Requestor. It tries twice, because the connection of an earlier snapshot may have been closed since.
func (p *probe) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	seed := p.client.SeedBrokers()[0]
	response, err := seed.Request(ctx, request)
	if err != nil && ctx.Err() == nil {
		return seed.Request(ctx, request)
	}
	return response, err
}

// reach checks that a broker of a cluster answers. Its error continues the sentence "broker 1 advertises the address A, ".
func (p *probe) reach(ctx context.Context, cluster string) error {
	response, err := brokersRequest().RequestWith(ctx, p)
	if name, is := errors.AsType[*net.DNSError](err); is {
		return fmt.Errorf("and that name is not known here: %s", name.Err)
	}
	if network, is := errors.AsType[*net.OpError](err); is && network.Op == "dial" && network.Err != nil {
		return fmt.Errorf("where nothing answers: %s", strings.TrimPrefix(network.Err.Error(), "connect: "))
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return errors.New("where nothing answers in time")
	case err != nil:
		return fmt.Errorf("and does not serve clients there: %w", kafkaerr.Explain(err))
	case cluster != "" && response.ClusterID != nil && *response.ClusterID != cluster:
		return fmt.Errorf("where another cluster answers, %s", *response.ClusterID)
	}
	return nil
}

// The reasons for which a broker that answers has no findings for the caller.
var (
	errNoFindings = errors.New("the broker reports no findings")
	errDenied     = errors.New("the caller lacks Describe on the cluster")
)

// requestFindings asks a broker of a cluster for its findings.
func requestFindings(ctx context.Context, broker kmsg.Requestor, cluster string, question finding.Question) (finding.Response, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(finding.QuestionTag, question.Field())
	response, err := request.RequestWith(ctx, broker)
	if kafkaerr.Unsupported(err) {
		return finding.Response{}, errNoFindings
	}
	if err == nil {
		err = kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return finding.Response{}, err
	}
	field, has := tagOf(&response.UnknownTags, finding.QuestionTag)
	if !has {
		return finding.Response{}, errNoFindings
	}
	if response.ClusterID != cluster {
		return finding.Response{}, fmt.Errorf("another cluster answers, %s", response.ClusterID)
	}
	parsed, err := finding.ResponseOfField(field)
	if parsed.Denied {
		return finding.Response{}, errDenied
	}
	return parsed, err
}

func tagOf(tags *kmsg.Tags, number uint32) (field []byte, has bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == number {
			field, has = value, true
		}
	})
	return field, has
}
