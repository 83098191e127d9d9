package nodetest_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
)

// oldSource says how a relay makes a broker look to a link. Other clients see the broker as it is.
type oldSource struct {
	versions *kversion.Versions
	without  wire.APIKey // a request that it lacks; 0 for none
	metadata func(*wire.MetadataResponseTopics)
	sasl     bool
	login    func(message []byte) *wire.SaslAuthenticateResponse // nil: every login is accepted
}

// start returns a source with the topic orders, and the settings of a link to it.
func (o oldSource) start(t *testing.T) (*site, []string) {
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	t.Cleanup(func() { relay.Close(); served.Wait() })
	source := newSite(t, 1, kafkatest.Property("advertised.listeners", "PLAINTEXT://"+relay.Addr().String()))
	served.Go(func() {
		for c, err := relay.Accept(); err == nil; c, err = relay.Accept() {
			served.Go(func() { o.serve(c, source.Addrs()[0]) })
		}
	})
	source.client = source.Client(append(impatient[:len(impatient):len(impatient)], kgo.Dialer(new(net.Dialer).DialContext))...)
	source.admin = kadm.NewClient(source.client)
	if _, err := source.admin.CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	settings := []string{"bootstrap.servers=" + relay.Addr().String(), "link.topics=orders", "link.groups=one,two", "link.refresh.ms=100"}
	if o.sasl {
		settings = append(settings, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
			`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="link" password="secret";`)
	}
	return source, settings
}

func readFrame(from net.Conn) []byte {
	head := make([]byte, wire.FrameHead)
	if _, err := io.ReadFull(from, head); err != nil {
		return nil
	}
	size, _ := wire.FrameSize(head, wire.MaxFrameDefault)
	whole := append(head, make([]byte, size)...)
	if _, err := io.ReadFull(from, whole[wire.FrameHead:]); err != nil {
		return nil
	}
	return whole
}

// serve passes requests on. As Kafka does, it closes the connection after one in a version that it has not offered.
func (o oldSource) serve(client net.Conn, address string) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer broker.Close()
	offered := &wire.ApiVersionsResponse{}
	o.versions.EachMaxKeyVersion(func(key, limit int16) {
		if o.without == 0 || wire.APIKey(key) != o.without {
			offered.ApiKeys = append(offered.ApiKeys, wire.ApiVersionsResponseApiKeys{ApiKey: key, MaxVersion: limit})
		}
	})
	for request := readFrame(client); request != nil; request = readFrame(client) {
		h, body, _ := wire.ParseRequestHeader(request[wire.FrameHead:])
		encode := func(version int16, m wire.Message) []byte {
			return wire.MessageResponse(h.Key, version, h.CorrelationID, m).Parts[0].Bytes
		}
		pass := func() []byte {
			broker.Write(request)
			return readFrame(broker)
		}
		var response []byte
		switch limit, _ := o.versions.LookupMaxKeyVersion(int16(h.Key)); {
		case h.ClientID == "kgo":
			response = pass()
		case h.Key == wire.KeyApiVersions && h.Version > limit:
			response = encode(0, &wire.ApiVersionsResponse{ErrorCode: kafka.UnsupportedVersion})
		case h.Version > limit || h.Key == o.without:
		case h.Key == wire.KeyApiVersions:
			response = encode(h.Version, offered)
		case h.Key == wire.KeySaslAuthenticate && o.login != nil:
			var m wire.SaslAuthenticateRequest
			wire.Decode(&m, h.Version, body)
			response = encode(h.Version, o.login(m.AuthBytes))
		case h.Key == wire.KeySaslHandshake, h.Key == wire.KeySaslAuthenticate:
			response = encode(h.Version, wire.NewResponse(h.Key))
		case h.Key == wire.KeyMetadata && o.metadata != nil:
			if response = pass(); response == nil {
				return
			}
			_, body, _ := wire.ParseResponseHeader(response[wire.FrameHead:], h.Key, h.Version)
			var m wire.MetadataResponse
			wire.Decode(&m, h.Version, body)
			for i := range m.Topics {
				o.metadata(&m.Topics[i])
			}
			response = encode(h.Version, &m)
		default:
			response = pass()
		}
		if _, err := client.Write(response); err != nil || response == nil {
			return
		}
	}
}

func TestALinkToAnOldSource(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for name, old := range map[string]oldSource{
		"Kafka 2.1 with SASL":          {versions: kversion.V2_1_0(), sasl: true},
		"without OffsetForLeaderEpoch": {versions: kversion.V2_1_0(), without: wire.KeyOffsetForLeaderEpoch},
		"Kafka 2.3 with wrong epochs": {versions: kversion.V2_3_0(), metadata: func(t *wire.MetadataResponseTopics) {
			for i := range t.Partitions {
				t.Partitions[i].LeaderEpoch += 5
			}
		}},
		"Kafka 3.9 without topic ids": {versions: kversion.V3_9_0(), metadata: func(t *wire.MetadataResponseTopics) { t.TopicID = kafka.TopicID{} }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, settings := old.start(t)
			here := newSite(t, 1)
			write := func(value string) {
				if err := source.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			write("a")
			source.commit("one", "orders", 1, 0)
			source.commit("two", "orders", 0, 0)
			here.must(ofLink, "far", settings...)
			here.hasCommitted("one", "orders", 0, "1m")
			here.hasCommitted("two", "orders", 0, "0m")
			here.must(ofLink, "far", "link.paused=true")
			write("b")
			here.must(ofLink, "far", "link.paused")
			here.reads("orders", 0, "0=a 1=b")
			state := here.state(wire.DescribeConfigsRequestLink{Source: true})
			if view := state.Source; view.SourceTopics[0].SourcePartitions[0].EndOffset != 2 || view.SourceGroups[1].State != "Empty" {
				t.Errorf("the source: %+v", view)
			}
			state = here.state(wire.DescribeConfigsRequestLink{Reads: []wire.DescribeConfigsRequestReads{{Topic: "orders", Epoch: -1}}})
			if read := state.ReadResults[0]; read.ErrorCode != kafka.None || len(read.Records) == 0 {
				t.Errorf("a read of the source: %+v", read)
			}
		})
	}
}

// The copy has an id of its own. The link resumes it after a promotion, unless it has got records here. It first doubts the
// source's lower leader epoch for ten seconds.
func TestTheWayBackToASourceWithoutIDs(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, settings := oldSource{versions: kversion.V2_4_0()}.start(t)
	here := newSite(t, 1)
	write := func(value string) {
		r := &kgo.Record{Topic: "orders", Value: []byte(value)}
		if err := source.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	back := func() error {
		link, err := links.Open(t.Context(), here.client, "far")
		if err == nil {
			_, err = link.Back(t.Context(), nil, 0)
		}
		return err
	}
	write("a")
	source.commit("one", "orders", 1, 0)
	here.must(ofLink, "far", settings...)
	here.hasCommitted("one", "orders", 0, "1m")
	here.promote("orders")
	write("b")
	if err := back(); err != nil {
		t.Fatal(err)
	}
	source.commit("one", "orders", 2, 0)
	here.hasCommitted("one", "orders", 0, "2m")
	here.reads("orders", 0, "0=a 1=b")
	here.promote("orders")
	here.write("orders", 0, "c")
	if err := back(); !strings.Contains(fmt.Sprint(err), "that the source of far lacks") {
		t.Errorf("after a write here: %v", err)
	}
}

// Before Kafka 2.6, only DescribeGroups says whether a group has members.
func TestAGroupThatAnOldSourceDoesNotDescribeMayHaveMembers(t *testing.T) {
	t.Parallel()
	source, settings := oldSource{versions: kversion.V2_1_0(), without: wire.KeyDescribeGroups}.start(t)
	source.commit("one", "orders", 0, 0)
	here := newSite(t, 1)
	here.must(ofLink, "far", settings...)
	here.hasCommitted("one", "orders", 0, "0m")
	here.plans(links.Choice{}, false, "whether the group one has members")
	here.plans(links.Choice{IgnoreMembers: true}, true, "whether the group one has members")
}

func TestALinkRefusesASourceThatLacksARequest(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	here := newSite(t, 1)
	for _, key := range []wire.APIKey{wire.KeyFetch, wire.KeyListOffsets, wire.KeyDescribeConfigs, wire.KeyListGroups, wire.KeyOffsetFetch} {
		_, settings := oldSource{versions: kversion.V2_1_0(), without: key}.start(t)
		here.refuses(fmt.Sprint("the source lacks requests that a link needs: ", key), ofLink, "far", settings...)
	}
}
