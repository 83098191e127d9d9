package kafkatools

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func runBrokerAPIVersions(c *tool.Call) error {
	o := tool.NewOptions("Lists the API versions that each broker supports.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server(s) to use for bootstrapping",
			Help: "REQUIRED: The bootstrap brokers."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file", Help: "A client properties file."},
	)
	v, err := o.Read(c.Args, "bootstrap-server")
	if err != nil {
		return err
	}
	admin, err := c.Admin(v)
	if err != nil {
		return err
	}
	defer admin.Close()
	brokers, err := admin.ListBrokers(c)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	slices.SortFunc(brokers, func(a, b kadm.BrokerDetail) int { return cmp.Compare(a.NodeID, b.NodeID) })
	for _, b := range brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		c.Printf("%s (id: %d rack: %s isFenced: false) -> ", address, b.NodeID, command.OrNull(b.Rack))
		raw, err := admin.Raw.Broker(int(b.NodeID)).Request(c, featuresRequest())
		if err != nil {
			c.Printf("ERROR: %s\n", kafkaerr.Explain(err))
			continue
		}
		c.Printf("(\n\t%s\n)\n", strings.Join(apiLines(raw.(*kmsg.ApiVersionsResponse).ApiKeys), ",\n\t"))
	}
	return nil
}

// apiLines lists the versions of each API that a broker has, and the one that a client of this release would use. It includes
// client APIs that the broker does not support.
func apiLines(offered []kmsg.ApiVersionsResponseApiKey) []string {
	lines := map[int16]string{}
	for _, api := range wire.APIs() {
		if api.Broker {
			lines[int16(api.Key)] = fmt.Sprintf("%s(%d): UNSUPPORTED", api.Name, api.Key)
		}
	}
	for _, o := range offered {
		api, known := wire.Lookup(wire.APIKey(o.ApiKey))
		if !known {
			api.Name = "UNKNOWN"
		}
		text := fmt.Sprintf("%s(%d): %d", api.Name, o.ApiKey, o.MinVersion)
		if o.MaxVersion != o.MinVersion {
			text += fmt.Sprintf(" to %d", o.MaxVersion)
		}
		switch {
		case !known:
		case api.MaxVersion < o.MinVersion:
			text += " [unusable: node too new]"
		case o.MaxVersion < api.MinVersion:
			text += " [unusable: node too old]"
		default:
			text += fmt.Sprintf(" [usable: %d]", min(api.MaxVersion, o.MaxVersion))
		}
		lines[o.ApiKey] = text
	}
	var all []string
	for key := range 256 { // in their order
		if line, ok := lines[int16(key)]; ok {
			all = append(all, line)
		}
	}
	return all
}
