package differential

import (
	_ "embed"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

//go:embed extensions.txt
var extensionList string

var extensions = strings.Fields(extensionList[strings.IndexByte(extensionList, '\n'):]) // the first line is a comment

func isExtension(setting string) bool { return slices.Contains(extensions, setting) }

// dropExtensions removes the settings that Apache Kafka lacks from a response of Millrace, so that a new one needs no row in known.txt.
func dropExtensions(response wire.Message) {
	switch r := response.(type) {
	case *wire.CreateTopicsResponse:
		for i := range r.Topics {
			t := &r.Topics[i]
			t.Configs = slices.DeleteFunc(t.Configs, func(c wire.CreateTopicsResponseConfigs) bool { return isExtension(c.Name) })
		}
	case *wire.DescribeConfigsResponse:
		for i := range r.Results {
			result := &r.Results[i]
			result.Configs = slices.DeleteFunc(result.Configs, func(c wire.DescribeConfigsResponseConfigs) bool { return isExtension(c.Name) })
		}
	}
}
