package tool

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/java/javaregex"
)

// Included reads the --include of a consumer; it returns nil where the option is not given. Call it before the properties
// become options.
func Included(given bool, text string, p dial.Properties) (*javaregex.Expression, error) {
	if !given {
		return nil, nil
	}
	pattern, err := javaregex.Parse(text)
	if err != nil {
		return nil, Terse("--include: %s", err)
	}
	p["allow.auto.create.topics"] = "false" // a pattern names no topic to create
	return pattern, nil
}

// Follow keeps a consumer's topics in step with its --include, if it has one.
func (c *Call) Follow(cl *kgo.Client, pattern *javaregex.Expression) (stop func()) {
	if pattern == nil {
		return func() {}
	}
	return client.Follow(cl, pattern, func(err error) { fmt.Fprintf(c.Stderr, "WARN %s\n", err) })
}
